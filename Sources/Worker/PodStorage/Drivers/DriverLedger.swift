// Tracks which pods use each CSI volume on this node. It decides when a volume may be unstaged, and produces the list
// of volumes for the Node's status. No I/O.

package struct DriverLedger: Sendable, Equatable {
    /// The UIDs of the pods that use each volume. Here and below, a volume is identified by its name in the Node's
    /// status, `kubernetes.io/csi/<driver>^<handle>`.
    private var users: [String: Set<String>] = [:]
    private var staged: Set<String> = []
    /// The volumes that need an attachment, and that are staged or used by a pod.
    private var attached: Set<String> = []

    package init() {}

    /// Records that a pod uses the volume. `isAttached` says that its driver requires an attachment.
    package mutating func addUser(_ volume: String, by pod: String, isAttached: Bool) {
        users[volume, default: []].insert(pod)
        // The driver may have stopped requiring attachments while the pod waited for one.
        if !isAttached && users[volume] == [pod] && !staged.contains(volume) { attached.remove(volume) }
        if isAttached { attached.insert(volume) }
    }

    package mutating func removeUser(_ volume: String, _ pod: String) {
        users[volume]?.remove(pod)
        if users[volume]?.isEmpty == true { users[volume] = nil }
        dropAttachmentIfUnused(volume)
    }

    /// Records that the pod no longer uses any volume.
    package mutating func removeUser(all pod: String) { for volume in users.keys.sorted() { removeUser(volume, pod) } }

    package mutating func stage(_ volume: String, isAttached: Bool) {
        staged.insert(volume)
        if isAttached { attached.insert(volume) }
    }

    package mutating func unstage(_ volume: String) {
        staged.remove(volume)
        dropAttachmentIfUnused(volume)
    }

    func hasUser(_ pod: String) -> Bool { users.values.contains { $0.contains(pod) } }

    var hasUnusedStaged: Bool { staged.contains { !isUsed($0) } }

    package func isUsed(_ volume: String) -> Bool { users[volume] != nil }

    private mutating func dropAttachmentIfUnused(_ volume: String) {
        if users[volume] == nil && !staged.contains(volume) { attached.remove(volume) }
    }

    /// The sorted names of the volumes that must not be detached (`status.volumesInUse`).
    package var inUse: [String] { attached.sorted() }
}
