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

    /// Ticks passed in which this peer was stopped. No timeout ends by them, but the others may have elected a leader,
    /// and they wait for a heartbeat.
    package mutating func skip(ticks: Int) {
        guard fault == nil, isLeader else { return }
        leading.heartbeatElapsed += ticks
        doubt(after: ticks)
    }

    /// Begins to doubt when no quorum was heard for as long as followers wait before they campaign, less the tick that
    /// this count may be late.
    mutating func doubt(after ticks: Int) {
        leading.elapsed += ticks
        // A new configuration may need no further answer: that of a single voter never gets one.
        guard leading.proof == nil else { return confirmReads() }
        let bound = leading.elapsed - max(settings.heartbeatTicks + 1, settings.electionTicksMin - 1)
        guard !hears(from: { $0.heardAt > bound }) else { return }
        leading.proof = leading.reads.round + 1
        leading.reads.wantsRound = true
    }

    /// A leader that does not hear from a quorum stops (CheckQuorum). False when it stopped.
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
