// Raft's timers, driven by ticks: followers' election timeouts, and the leader's heartbeats and health checks.

extension RaftCore {
    /// Advances the timers by one tick.
    package mutating func tick() {
        guard fault == nil else { return }
        ticks += 1
        noteSavesOfOthers()
        if isLeader { tickLeader() } else { tickFollower() }
    }

    /// Extends the timeouts of a peer that gets its ticks late or is far from others. A follower waits longer
    /// before it campaigns, and a leader before it steps down for lack of a quorum. Voting for another peer is not
    /// delayed.
    package mutating func extendTimeouts(by ticks: Int) {
        extraTimeoutTicks = min(max(0, ticks), settings.extraTimeoutTicksMax)
    }

    private mutating func tickFollower() {
        if !isWaitingForOwnDisk {
            electionElapsed += 1
            if electionElapsed % settings.heartbeatTicks == 0 { resendVoteRequests() }
        }
        tickForwardedReads()
        // Set after the leader's process was reported gone: this peer then campaigns before its election timeout.
        if let delay = earlyCampaignDelay {
            earlyCampaignDelay = delay - 1
            if delay <= 1 { return campaignEarly() }
        }
        // `promiseUnitsLeft` is the remaining time of a promise not to campaign, given to a leader for lease reads.
        if electionElapsed >= electionTimeout + extraTimeoutTicks + ticksForVotersDisks, promiseUnitsLeft == 0 {
            preCampaign()
        }
    }

    /// True while a save is running and there is no leader. The election timer pauses then, because otherwise disks
    /// that are as slow as the election timeout would prevent every election.
    private var isWaitingForOwnDisk: Bool { leader == nil && !pendingSaves.isEmpty }

    private mutating func tickLeader() {
        leaderState.heartbeatElapsed += 1
        leaderState.quorumElapsed += 1
        writeDelay.observe(last: log.last, applied: appliedIndex, now: ticks)
        guard checkDisk(), checkQuorum() else { return }
        advanceLeaderTime(by: 1)
        tickTransfer()
        // Stop tracking removed peers, and decide whether a witness must stand in for an unreachable voter.
        tickLeaving()
        tickWitness()
        guard isLeader else { return }
        // A leader whose state machine is wrong or not loaded yet cannot serve requests.
        if isApplyingSuspended { transferLeadershipAtOnce() }
        if leaderState.heartbeatElapsed >= settings.heartbeatTicks {
            broadcastHeartbeat()
            continueTransfer()
        }
        if isLeader { widenReadRound() }
    }

    /// Transfers leadership if the leader's disk hangs or is far slower than the others', and steps down if that takes
    /// too long. Returns whether this peer still leads.
    private mutating func checkDisk() -> Bool {
        // A single voter continues leading and serves reads: no other peer can lead.
        guard isOutpaced, configuration.allVoters != [id] else { return true }
        transferLeadershipAtOnce()
        guard saveAge >= UInt64(settings.saveStallTicks + settings.electionTicksMin) else { return true }
        becomeFollower(term: term, leader: nil)
        return false
    }

    /// Gives up a leadership transfer that has not finished within `electionTicksMin` ticks.
    private mutating func tickTransfer() {
        guard leaderState.transfer != nil else { return }
        leaderState.transfer?.elapsed += 1
        if let transfer = leaderState.transfer, transfer.elapsed >= settings.electionTicksMin {
            leaderState.transfer = nil
        }
    }
}
