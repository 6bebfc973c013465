// The UIDs of owners that are known to be deleted. The garbage collector cannot look up an owner whose kind is no
// longer served, as after the deletion of a CustomResourceDefinition, and then consults this record. It must never
// contain an object that only went out of sight. No I/O.

struct DeletedOwners: Sendable {
    /// At least this many of the latest UIDs are kept. A dependent of an older one stays until its kind is served.
    static let recentMax = 50_000

    private var recent: Set<UIDHash> = []
    private var earlier: Set<UIDHash> = []

    mutating func insert(_ uid: UIDHash) {
        if recent.count >= Self.recentMax { (earlier, recent) = (recent, []) }
        recent.insert(uid)
    }

    func contains(_ uid: UIDHash) -> Bool { recent.contains(uid) || earlier.contains(uid) }
}
