// Turns Raft's `Ready` into a `ReplicaOutput` for the event loop: messages to send, entries to save, applied commands,
// and changes of leadership.
import Raft

extension ReplicaCore {
    /// The work to do now; nil when there is none. Call it until it returns nil after every batch of inputs.
    package mutating func takeOutput() -> ReplicaOutput? {
        guard versions.fault == nil else { return nil }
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
        guard !output.isEmpty else { return nil }
        defer { output = ReplicaOutput() }
        return output
    }

    private mutating func handle(_ ready: Ready) {
        for message in ready.messages { send(message) }
        if let save = ready.save { submit(save) }
        committed.entries += ready.committed
        for read in ready.reads { answered(read) }
        if ready.leadership != nil { leadershipChanged() }
    }

    private mutating func send(_ message: Message) {
        if case .installSnapshot = message.body { return beginSnapshot(to: message.to) }
        output.messages.append(Envelope(to: message.to, .raft(message)))
    }

    private mutating func submit(_ save: Save) {
        output.save = ReplicaSave(raft: save, state: save.snapshot == nil ? nil : staged)
        if save.snapshot != nil { installing = save.id }
    }

    private mutating func leadershipChanged() {
        let leadership = raft.leadership
        if leadership.leader == nil {
            leaderlessSince = leaderlessSince ?? now
        } else {
            leaderlessSince = nil
        }
        duties.leadershipChanged(leading: raft.isLeader ? raft.term : nil, logTime: state.logTime, now: now)
        agreement.forgetReports()
        versions.forget()
        shortage.forget(at: now)
        troubles.forget()
        redispatch()
        // Until a peer reports a state hash, assume that it is still loading its state.
        raft.peersWithoutState = raft.isLeader ? Set(raft.configuration.peers) : []
        if !raft.isLeader { endSenders() }
    }

    /// Reports the role. The replica acts as leader only once it has applied the first entry of its own term.
    private mutating func reportActingRole() {
        let leadership = raft.leadership
        var news = ActingRole.following(leader: leadership.leader == id ? nil : leadership.leader)
        if leadership.role == .leader, let start = leadership.termStart, state.appliedIndex >= start {
            news = .leading(fence: leadership.term)
        }
        guard news != reported else { return }
        reported = news
        output.leadership = news
    }

    /// Switches to the received state, once its snapshot is durable.
    mutating func adoptInstalled() {
        installing = nil
        committed.drop()
        guard let state = staged else { return }
        staged = nil
        self.state = state
        self.state.window.limit(revisions: limits.windowRevisionsMax, bytes: limits.windowBytesMax)
        statesInstalled += 1
        agreement.begin()
        toldState = state.appliedIndex
        if let told = toldMembers, told.index < state.appliedIndex { toldMembers = nil }
        output.notices += hub.reset()
        output.hasNewState = true
        output.hasNewMembers = true
        settleFromSession()
        grantReads()
    }
}
