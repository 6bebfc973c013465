// CheckQuorum. A leader that is cut off is not told that the others have elected a new one, so it steps down when it
// hears from no quorum. Before that it suspects that it was deposed (`mayBeDeposed`) and appends no new proposals,
// because their outcome might never be known.

extension RaftCore {
    /// Whether this is a leader that may have been replaced. It turns false when a quorum answers a round of heartbeats
    /// that began later, because older answers may have been delayed.
    package var mayBeDeposed: Bool {
        if case .leader(let state) = role { return state.confirmationRound != nil }
        return false
    }

    /// Reports ticks that passed while this process was stopped. They trigger no timeout. On a leader they make the
    /// next heartbeat due sooner and may set `mayBeDeposed`, because the others may have elected a new leader.
    package mutating func skip(ticks: Int) {
        guard fault == nil, isLeader else { return }
        leaderState.heartbeatElapsed += ticks
        advanceLeaderTime(by: ticks)
    }

    /// Advances the leader's time, and sets `mayBeDeposed` if no quorum was heard for about `electionTicksMin` ticks.
    /// The limit is one tick lower, because this count may lag by a tick.
    mutating func advanceLeaderTime(by ticks: Int) {
        leaderState.elapsed += ticks
        // `mayBeDeposed` is already set. `confirmReads` counts the responses again and may clear it, because a new
        // configuration, such as a single voter, may need no more of them.
        guard leaderState.confirmationRound == nil else { return confirmReads() }
        let cutoff = leaderState.elapsed - max(settings.heartbeatTicks + 1, settings.electionTicksMin - 1)
        guard !hasQuorum(where: { $0.lastHeardAt > cutoff }) else { return }
        // Ask for a new round of heartbeats, as a read does. `mayBeDeposed` holds until a quorum answers it.
        leaderState.confirmationRound = leaderState.reads.round + 1
        leaderState.reads.needsNewRound = true
    }

    /// Steps down if no quorum was heard since the last check (CheckQuorum). Returns whether this peer still leads. A
    /// follower's `isActive` is set by each of its responses and cleared here.
    mutating func checkQuorum() -> Bool {
        guard leaderState.quorumElapsed >= settings.electionTicksMax + extraTimeoutTicks else { return true }
        guard hasQuorum(where: \.isActive) else {
            becomeFollower(term: term, leader: nil)
            return false
        }
        leaderState.quorumElapsed = 0
        for position in leaderState.progress.indices { leaderState.progress[position].isActive = false }
        return true
    }

    /// True when this leader and the followers for which `isHeard` holds are a quorum.
    private func hasQuorum(where isHeard: (Progress) -> Bool) -> Bool {
        let state = leaderState
        let outcome = configuration.outcome { peer in
            peer == id || state.position(of: peer).map { isHeard(state.progress[$0]) } ?? false
        }
        return outcome == .won
    }
}
