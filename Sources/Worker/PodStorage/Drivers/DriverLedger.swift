// Tracks which pods use each CSI volume on this node. It decides when a volume may be unstaged, and produces the list
// of volumes for the Node's status. No I/O.

package struct DriverLedger: Sendable, Equatable {
    private var users: [String: Set<String>] = [:]
    private var staged: Set<String> = []
    /// The volumes that need an attachment, and that are staged or used by a pod.
    private var attached: Set<String> = []

    package init() {}

    /// Records that a pod uses the volume.
    package mutating func use(_ volume: String, by pod: String, isAttached: Bool) {
        users[volume, default: []].insert(pod)
        if isAttached { attached.insert(volume) }
    }

    package mutating func leave(_ volume: String, _ pod: String) {
        users[volume]?.remove(pod)
        if users[volume]?.isEmpty == true { users[volume] = nil }
        forget(volume)
    }

    /// Records that the pod no longer uses any volume.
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

    /// The sorted names of the volumes that must not be detached (`status.volumesInUse`).
    package var inUse: [String] { attached.sorted() }
}
