// Raft's timers, driven by ticks: followers' election timeouts, and the leader's heartbeats and health checks.

extension RaftCore {
    /// Advances the timers by one tick.
    package mutating func tick() {
        guard fault == nil else { return }
        ticks += 1
        if isLeader { tickLeader() } else { tickFollower() }
    }

    /// Extends the timeouts of a peer whose machine is overloaded and delivers ticks late. A follower waits longer
    /// before it campaigns, and a leader before it steps down for lack of a quorum. Voting for another peer is not
    /// delayed.
    package mutating func wait(longerBy ticks: Int) { patience = min(max(0, ticks), settings.patienceTicksMax) }

    private mutating func tickFollower() {
        if !isWaitingForOwnDisk {
            electionElapsed += 1
            if electionElapsed % settings.heartbeatTicks == 0 { askVotersAgain() }
        }
        ageForwarded()
        if let delay = hintDelay {
            hintDelay = delay - 1
            if delay <= 1 { return campaignByHint() }
        }
        if electionElapsed >= electionTimeout + patience, promiseLeft == 0 { preCampaign() }
    }

    /// True while a save is running and there is no leader. The election timer pauses then, because otherwise disks
    /// that are as slow as the election timeout would prevent every election.
    private var isWaitingForOwnDisk: Bool { leader == nil && !saves.isEmpty && !isSaveStalled }

    private mutating func tickLeader() {
        leading.heartbeatElapsed += 1
        leading.quorumElapsed += 1
        guard checkDisk(), checkQuorum() else { return }
        doubt(after: 1)
        tickTransfer()
        tickLeaving()
        tickWitness()
        guard isLeader else { return }
        if isApplyingSuspended { handOver() }
        if leading.heartbeatElapsed >= settings.heartbeatTicks {
            broadcastHeartbeat()
            finishTransfer()
        }
    }

    /// Transfers leadership if the leader's disk hangs, and steps down if that takes too long. Returns whether this
    /// peer still leads.
    private mutating func checkDisk() -> Bool {
        // A single voter continues leading and serves reads: no other peer can lead.
        guard isSaveStalled, configuration.allVoters != [id] else { return true }
        handOver()
        guard saveAge >= UInt64(settings.saveStallTicks + settings.electionTicksMin) else { return true }
        becomeFollower(term: term, leader: nil)
        return false
    }

    private mutating func tickTransfer() {
        guard leading.transfer != nil else { return }
        leading.transfer?.elapsed += 1
        if let transfer = leading.transfer, transfer.elapsed >= settings.electionTicksMin { leading.transfer = nil }
    }
}
