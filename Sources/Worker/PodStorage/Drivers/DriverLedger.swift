// Tracks which pods use each CSI volume on this node. It decides when a volume may be unstaged, and produces the list
// of volumes for the Node's status. No I/O.

package struct DriverLedger: Sendable, Equatable {
    private var users: [String: Set<String>] = [:]
    private var staged: Set<String> = []
    /// Volumes that were attached for this node.
    private var attached: Set<String> = []

    package init() {}

    /// A pod needs the volume from now on.
    package mutating func use(_ volume: String, by pod: String, isAttached: Bool) {
        users[volume, default: []].insert(pod)
        if isAttached { attached.insert(volume) }
    }

    package mutating func leave(_ volume: String, _ pod: String) {
        users[volume]?.remove(pod)
        if users[volume]?.isEmpty == true { users[volume] = nil }
        forget(volume)
    }

    /// The pod needs no volume any more.
    package mutating func leave(all pod: String) { for volume in users.keys.sorted() { leave(volume, pod) } }

    package mutating func stage(_ volume: String, isAttached: Bool) {
        staged.insert(volume)
        if isAttached { attached.insert(volume) }
    }

    package mutating func unstage(_ volume: String) {
        staged.remove(volume)
        forget(volume)
    }

    package func isUsed(_ volume: String) -> Bool { users[volume] != nil }

    private mutating func forget(_ volume: String) {
        if users[volume] == nil && !staged.contains(volume) { attached.remove(volume) }
    }

    /// Attached volumes that must not be detached, in order.
    package var inUse: [String] { attached.sorted() }
}
