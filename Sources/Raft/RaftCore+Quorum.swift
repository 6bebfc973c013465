// CheckQuorum. A leader that is cut off is not told that the others have elected a new one, so it steps down when it
// hears from no quorum. Before that it is "in doubt" and appends no new proposals, because their outcome might never be
// known.

extension RaftCore {
    /// Whether this is a leader that may have been replaced. The doubt ends when a quorum answers a round of heartbeats
    /// that began later, because older answers may have been delayed.
    package var isInDoubt: Bool {
        if case .leader(let state) = role { return state.proof != nil }
        return false
    }

    /// Reports ticks that passed while this process was stopped. They trigger no timeout. On a leader they make the
    /// next heartbeat due sooner and may put it in doubt, because the others may have elected a new leader.
    package mutating func skip(ticks: Int) {
        guard fault == nil, isLeader else { return }
        leading.heartbeatElapsed += ticks
        doubt(after: ticks)
    }

    /// Advances the leader's time, and puts it in doubt if no quorum was heard for about `electionTicksMin` ticks. The
    /// limit is one tick lower, because this count may lag by a tick.
    mutating func doubt(after ticks: Int) {
        leading.elapsed += ticks
        // Already in doubt. Count again, because a new configuration, such as a single voter, may need no more
        // responses.
        guard leading.proof == nil else { return confirmReads() }
        let bound = leading.elapsed - max(settings.heartbeatTicks + 1, settings.electionTicksMin - 1)
        guard !hears(from: { $0.heardAt > bound }) else { return }
        leading.proof = leading.reads.round + 1
        leading.reads.wantsRound = true
    }

    /// Steps down if no quorum was heard since the last check (CheckQuorum). Returns whether this peer still leads.
    mutating func checkQuorum() -> Bool {
        guard leading.quorumElapsed >= settings.electionTicksMax + patience else { return true }
        guard hears(from: \.isActive) else {
            becomeFollower(term: term, leader: nil)
            return false
        }
        leading.quorumElapsed = 0
        for position in leading.progress.indices { leading.progress[position].isActive = false }
        return true
    }

    /// True when this leader and the followers for which `isHeard` holds are a quorum.
    private func hears(from isHeard: (Progress) -> Bool) -> Bool {
        let state = leading
        let outcome = configuration.outcome { peer in
            peer == id || state.position(of: peer).map { isHeard(state.progress[$0]) } ?? false
        }
        return outcome == .won
    }
}
