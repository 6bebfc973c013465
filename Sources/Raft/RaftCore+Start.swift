// Lets a peer take part in Raft before its state machine is loaded: votes and acknowledgements need only the log.
// Loading a large state takes seconds, and the other peers may lack a majority meanwhile.

extension RaftCore {
    /// Reports at startup that the state is still being loaded. Until `stateLoaded`, no entries are handed out to
    /// apply, and this peer leads only if no other can. In that case it brings the others up to date and transfers
    /// leadership to a peer that has its state.
    package mutating func beginLoadingState() {
        isLoadingState = true
        isApplyingSuspended = true
    }

    /// Reports that the state is loaded and includes all entries up to `metadata.index`. If the log lacks that entry,
    /// the previous process ended between installing a snapshot and resetting the log. The next save then resets the
    /// log.
    package mutating func stateLoaded(_ metadata: SnapshotMetadata) {
        precondition(
            isLoadingState && installingSnapshot == nil && metadata.index >= log.base.index,
            "state at \(metadata.id), log \(log.base)-\(log.last)")
        // The state may be durable before the save that contains its term.
        if metadata.term > term { becomeFollower(term: metadata.term, leader: nil) }
        guard log.contains(metadata.id) else { return beginLog(behind: metadata) }
        if isLeader {
            let committedBytes = log.cost(after: commitIndex, through: metadata.index)
            leaderState.uncommittedBytes = max(0, leaderState.uncommittedBytes - committedBytes)
        }
        raiseCommit(to: metadata.index)
        configurations =
            [(metadata.index, metadata.configuration)] + configurations.filter { $0.index > metadata.index }
        beginApplying(after: metadata)
    }

    /// Resets the log, so that it continues after the loaded state.
    private mutating func beginLog(behind metadata: SnapshotMetadata) {
        guard !isLeader else {
            return fault = "this peer leads without entry \(metadata.index), which its own state has applied"
        }
        log.reset(to: metadata.id, lineage: log.lineage)
        // The running saves wrote the discarded log, so they make no entry of the new one durable.
        for position in pendingSaves.indices { pendingSaves[position].through = nil }
        configurations = [(metadata.index, metadata.configuration)]
        // Sets `fault` if the configuration and the settings disagree on whether this peer stores data.
        guard verifyWitnessRole() else { return }
        // The state is treated like a received snapshot: applying begins when the next save is done.
        installingSnapshot = metadata
        commitIndex = metadata.index
        endRecoveryIfCaughtUp()
    }

    /// Resumes applying after `metadata.index`, now that the state machine has the state at that index.
    mutating func beginApplying(after metadata: SnapshotMetadata) {
        // Cancel a running transfer: its target may have been unable to take over because it has no state either.
        if isLoadingState, isLeader { leaderState.transfer = nil }
        isApplyingSuspended = false
        isLoadingState = false
        campaignsSkipped = 0
        snapshot = metadata
        appliedIndex = metadata.index
        handedToApply = metadata.index
    }
}
