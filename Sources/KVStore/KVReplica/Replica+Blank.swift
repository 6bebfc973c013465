// Tells a replica that has never taken part in a cluster from one that has data.

extension Replica {
    /// Whether the directory had no term, no log and no state when it was opened.
    package var isBlank: Bool { loop.wasBlank }
}
