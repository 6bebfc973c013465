// Lets a peer take part in Raft before its state machine is loaded: votes and acknowledgements need only the log.
// Loading a large state takes seconds, and the other peers may lack a majority meanwhile.

extension RaftCore {
    /// At startup: the state is still being read. Nothing is handed out to apply, and this peer leads only while no
    /// other can; then it brings the others up to date and hands over to one that has its state.
    package mutating func awaitState() {
        isAwaitingState = true
        isApplyingSuspended = true
    }

    /// The state was read; it includes all entries up to `metadata.index`. If the log lacks that entry, the last
    /// process ended after installing a snapshot and before resetting the log: the next save makes the log begin after
    /// the state.
    package mutating func stateRead(_ metadata: SnapshotMetadata) {
        precondition(
            isAwaitingState && installing == nil && metadata.index >= log.base.index,
            "state at \(metadata.id), log \(log.base)-\(log.last)")
        // The state may be durable before the save that contains its term.
        if metadata.term > term { becomeFollower(term: metadata.term, leader: nil) }
        guard log.holds(metadata.id) else { return beginLog(behind: metadata) }
        if isLeader {
            let known = log.cost(after: commitIndex, through: metadata.index)
            leading.uncommittedBytes = max(0, leading.uncommittedBytes - known)
        }
        raiseCommit(to: metadata.index)
        configurations =
            [(metadata.index, metadata.configuration)] + configurations.filter { $0.index > metadata.index }
        beginApplying(after: metadata)
    }

    private mutating func beginLog(behind metadata: SnapshotMetadata) {
        guard !isLeader else {
            return fault = "this peer leads without entry \(metadata.index), which its own state has applied"
        }
        log.reset(to: metadata.id)
        for position in saves.indices { saves[position].through = nil }
        configurations = [(metadata.index, metadata.configuration)]
        guard knowsItsRole() else { return }
        installing = metadata
        commitIndex = metadata.index
        recallAmnesia()
    }

    /// The state machine has the state after `metadata.index`.
    mutating func beginApplying(after metadata: SnapshotMetadata) {
        // The target of the transfer may have been unable to take over, because it has no state either.
        if isAwaitingState, isLeader { leading.transfer = nil }
        isApplyingSuspended = false
        isAwaitingState = false
        campaignsSkipped = 0
        snapshot = metadata
        appliedIndex = metadata.index
        handedToApply = metadata.index
    }
}
