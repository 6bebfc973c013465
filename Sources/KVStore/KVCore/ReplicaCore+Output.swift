// Turns Raft's `Ready` into a `ReplicaOutput` for the event loop: messages to send, entries to save, applied commands,
// and changes of leadership.
import Raft

extension ReplicaCore {
    /// The work to do now; nil when there is none. Call it until it returns nil after every batch of inputs.
    package mutating func takeOutput() -> ReplicaOutput? {
        // A replica whose binary is too old for the log does nothing more.
        guard versionAgreement.fault == nil else { return nil }
        appliedWork = 0
        dispatchProposals()
        dispatchReads()
        applyCommitted()
        while let ready = raft.takeReady() {
            handle(ready)
            // Messages and saves go out before more entries are applied: other members and the disk wait for them.
            if ready.save != nil || (hasMoreToApply && !output.messages.isEmpty) { break }
            applyCommitted()
        }
        reportActingRole()
        if let fork = raft.fork, fork.term != reportedForkTerm { (output.fork, reportedForkTerm) = (fork, fork.term) }
        guard !output.isEmpty else { return nil }
        defer { output = ReplicaOutput() }
        return output
    }

    private mutating func handle(_ ready: Ready) {
        for message in ready.messages { send(message) }
        if let save = ready.save { submit(save) }
        committed.entries += ready.committed
        for read in ready.reads { handleReadResult(read) }
        if ready.leadership != nil { leadershipChanged() }
    }

    private mutating func send(_ message: Message) {
        // Raft's message only asks for a snapshot. The state is sent in chunks, and the last one carries the message.
        if case .installSnapshot = message.body { return beginSnapshot(to: message.to) }
        output.messages.append(Envelope(to: message.to, .raft(message)))
    }

    /// Hands a save to the event loop. If it installs a snapshot, the received state (`stagedState`) goes with it.
    private mutating func submit(_ save: Save) {
        output.save = ReplicaSave(raft: save, state: save.snapshot == nil ? nil : stagedState)
        if save.snapshot != nil { (installSaveID, output.lineage) = (save.id, raft.compactedLineage) }
    }

    private mutating func leadershipChanged() {
        let leadership = raft.leadership
        if leadership.leader == nil {
            leaderlessSince = leaderlessSince ?? now
        } else {
            leaderlessSince = nil
        }
        updateLogTimeSource()
        // State hashes, versions, disk space and wrong states are reported to the leader, so all are collected anew.
        stateAgreement.forgetReports()
        versionAgreement.forget()
        diskShortage.forget(at: now)
        troubleReports.forget()
        requeueAfterLeaderChange()
        // Until a peer reports a state hash, assume that it is still loading its state.
        raft.peersWithoutState = raft.isLeader ? Set(raft.configuration.peers) : []
        if !raft.isLeader { cancelSnapshotTransfers() }
    }

    /// Reports the role. The replica acts as leader only once it has applied the first entry of its own term.
    private mutating func reportActingRole() {
        let leadership = raft.leadership
        var role = ActingRole.following(leader: leadership.leader == id ? nil : leadership.leader)
        if leadership.role == .leader, let start = leadership.termStart, state.appliedIndex >= start {
            // Writes that carry this term as their fence have no effect once another leader is elected.
            role = .leading(fence: leadership.term)
        }
        guard role != reportedRole else { return }
        reportedRole = role
        output.leadership = role
    }

    /// Switches to the received state, once its snapshot is durable.
    mutating func adoptInstalledState() {
        installSaveID = nil
        committed.drop()
        guard let state = stagedState else { return }
        stagedState = nil
        self.state = state
        self.state.window.limit(revisions: limits.windowRevisionsMax, bytes: limits.windowBytesMax)
        statesInstalled += 1
        stateAgreement.reset()
        indexHandedToDatabase = state.appliedIndex
        // On a witness: the new state's member addresses replace an older list that another member had sent.
        if let directory = reportedMembers, directory.index < state.appliedIndex { reportedMembers = nil }
        output.notices += watchHub.reset()
        output.hasNewState = true
        output.hasNewMembers = true
        // The snapshot may cover this replica's pending proposals; their outcomes are then in its session.
        completeFromSession()
        releaseAppliedReads()
    }
}
