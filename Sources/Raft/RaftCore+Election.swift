// Raft elections: PreVote, voting, campaigning and role changes (Raft §5.2, §5.4.1).
//
// Leader stickiness means that a peer votes for no candidate while it has a recent leader. `leaseAllowsVoting()` is
// false while this peer has promised a leader, for lease reads, not to vote. A peer with `hasLostItsLog` may have
// forgotten entries that it acknowledged, so it does not vote. `isApplyingSuspended` means that the state machine's
// state is wrong or not loaded yet.

extension RaftCore {
    mutating func stepElection(_ message: Message) {
        switch message.body {
        case .preVote(let last): handlePreVote(message, last: last)
        case .vote(let last, let isTransfer): if isTransfer || leaseAllowsVoting() { handleVote(message, last: last) }
        case .preVoteResponse(let granted): handlePreVoteResponse(message, granted: granted)
        case .voteResponse(let granted): handleVoteResponse(message, granted: granted)
        // The leader is transferring leadership to this peer.
        case .timeoutNow:
            if case .follower = role, mayCampaign, !isApplyingSuspended { campaign(isTransfer: true) }
        default: break
        }
    }

    /// Whether a candidate whose log ends with `last` is at least as up to date as this peer (Raft §5.4.1).
    private func isUpToDate(_ candidate: PeerID, last: EntryID) -> Bool {
        guard !isOfOtherHistory(candidate, last: last) else { return false }
        let own = log.last
        return last.term > own.term || (last.term == own.term && last.index >= own.index)
    }

    /// Whether a vote of this term waits for the disk. A new campaign would void it, and could get this peer's next
    /// vote no sooner.
    private var isSavingVote: Bool {
        pendingSaves.contains { save in
            save.messages.contains { (message: Message) -> Bool in
                if case .voteResponse = message.body { return message.term == term && message.to != id }
                return false
            }
        }
    }

    private mutating func handlePreVote(_ message: Message, last: EntryID) {
        guard !hasLostItsLog, leaseAllowsVoting(), !isSavingVote else { return }
        let canVote = message.term > term || vote == message.from || (vote == nil && leader == nil)
        if canVote && isUpToDate(message.from, last: last) {
            outbox.append(Message(from: id, to: message.from, term: message.term, .preVoteResponse(granted: true)))
            if case .preCandidate = role, defers(to: message.from, last: last) {
                becomeFollower(term: term, leader: nil, keepsTimer: true)
            }
        } else {
            send(to: message.from, .preVoteResponse(granted: false))
            if canVote, configuration.isVoter(message.from) { campaignAtNextTick() }
        }
    }

    /// Makes a peer without a usable state campaign at the next tick, although such a peer normally lets others go
    /// first. It has entries that the candidate lacks, so the candidate cannot win. Once elected, this peer brings the
    /// others up to date and transfers leadership.
    private mutating func campaignAtNextTick() {
        guard isApplyingSuspended, leader == nil else { return }
        campaignsSkipped = Self.campaignsSkippedMax
        electionElapsed = max(electionElapsed, electionTimeout + extraTimeoutTicks)
    }

    /// Whether this pre-candidate lets `other` go first, which it does if it has the shorter log or, with equal logs,
    /// the greater ID. Otherwise two simultaneous pre-candidates would grant each other's pre-votes and then split the
    /// vote.
    private func defers(to other: PeerID, last: EntryID) -> Bool {
        configuration.isVoter(other) && (last != log.last || other < id)
    }

    private mutating func handleVote(_ message: Message, last: EntryID) {
        guard !hasLostItsLog else { return }
        let canVote = vote == message.from || (vote == nil && leader == nil)
        guard canVote && isUpToDate(message.from, last: last) else {
            return send(to: message.from, .voteResponse(granted: false))
        }
        if vote != message.from { isHardStateDirty = true }
        vote = message.from
        electionElapsed = 0
        // Postpone a campaign that `connectionLost` scheduled, so that this candidate has time to win.
        earlyCampaignDelay = earlyCampaignDelay.map { max($0, settings.electionTicksMin) }
        sendWhenSaved(to: message.from, .voteResponse(granted: true))
    }

    private mutating func handlePreVoteResponse(_ message: Message, granted: Bool) {
        // A grant carries the term that the pre-vote asked about; one with another term answers an older request.
        guard case .preCandidate(var ballot) = role, !granted || message.term == term.next else { return }
        ballot.record(granted, from: message.from)
        role = .preCandidate(ballot)
        switch configuration.outcome({ ballot.answers[$0] }) {
        case .won: campaign(isTransfer: false)
        case .lost: becomeFollower(term: term, leader: nil, keepsTimer: true)
        case .pending: break
        }
    }

    private mutating func handleVoteResponse(_ message: Message, granted: Bool) {
        if case .preCandidate(let preVotes) = role, let votes = preVotes.lateVotes, granted, votes[message.from] == nil
        {
            assert(vote == id, "only a candidate of this term has late votes")
            var resumed: Ballot = Ballot()
            for (peer, answer) in votes { resumed.record(answer, from: peer) }
            role = .candidate(resumed)
        }
        guard case .candidate(var ballot) = role else { return }
        ballot.record(granted, from: message.from)
        role = .candidate(ballot)
        switch configuration.outcome({ ballot.answers[$0] }) {
        case .won: becomeLeader()
        case .lost: becomeFollower(term: term, leader: nil, keepsTimer: true)
        case .pending: break
        }
    }
}

extension RaftCore {
    /// True for a voter. A removed voter still counts until its removal is committed, because its log may be the only
    /// one that contains the removal (Raft thesis §4.2.2). Its own vote counts only in a configuration in which it is a
    /// voter.
    private var isVoter: Bool {
        configuration.isVoter(id) || configuration(at: commitIndex)?.isVoter(id) == true
    }

    /// False for learners, witnesses, leaders, and peers whose log or disk cannot be trusted.
    var mayCampaign: Bool {
        isVoter && !settings.isWitness && !hasLostItsLog && installingSnapshot == nil && !isSaveStalled && !isLeader
            && term.rawValue < counterMax
    }

    /// Asks for pre-votes.
    mutating func preCampaign() {
        resetElectionTimer()
        guard mayCampaign, !skipCampaignIfStateUnusable() else { return forgetLeader() }
        failReads()
        var ballot = Ballot()
        switch role {
        case .candidate(let timedOut): ballot.lateVotes = timedOut.answers
        case .preCandidate(let earlier): ballot.lateVotes = earlier.lateVotes
        case .follower, .leader: break
        }
        ballot.record(true, from: id)
        role = .preCandidate(ballot)
        if configuration.outcome({ ballot.answers[$0] }) == .won { return campaign(isTransfer: false) }
        for peer in configuration.allVoters where peer != id {
            outbox.append(Message(from: id, to: peer, term: term.next, .preVote(last: log.last)))
        }
    }

    /// Repeats the vote or pre-vote request to each voter that has not answered. Otherwise a single lost message could
    /// make the campaign fail.
    mutating func resendVoteRequests() {
        switch role {
        case .preCandidate(let ballot):
            for peer in configuration.allVoters where peer != id && ballot.answers[peer] == nil {
                outbox.append(Message(from: id, to: peer, term: term.next, .preVote(last: log.last)))
            }
        // The candidate's own vote is counted only once it is durable. By then the log end in the requests is durable
        // too.
        case .candidate(let ballot) where ballot.answers[id] != nil:
            for peer in configuration.allVoters where peer != id && ballot.answers[peer] == nil {
                send(to: peer, .vote(last: log.last, isTransfer: ballot.isTransfer))
            }
        default: break
        }
    }

    /// Forgets the silent leader, on a peer that does not campaign itself. Otherwise leader stickiness would make the
    /// peer refuse other candidates.
    private mutating func forgetLeader() {
        if case .follower(let state) = role, state.leader != nil {
            becomeFollower(term: term, leader: nil, keepsTimer: true)
        }
    }

    private static var campaignsSkippedMax: Int { 3 }
    private static var earlyCampaignsMax: Int { 8 }

    /// Returns true if this peer skips this election timeout. A peer whose state is wrong or not loaded yet skips a
    /// few, so that another peer leads if possible.
    private mutating func skipCampaignIfStateUnusable() -> Bool {
        guard isApplyingSuspended, campaignsSkipped < Self.campaignsSkippedMax else { return false }
        campaignsSkipped += 1
        return true
    }

    /// Starts an election. The vote requests and the candidate's own vote wait until term, vote and log are durable.
    /// Otherwise this peer could restart with a shorter log and win with responses to its earlier requests.
    mutating func campaign(isTransfer: Bool) {
        failReads()
        resetElectionTimer()
        backOffElectionTimeout()
        currentTerm = term.next
        vote = id
        isHardStateDirty = true
        role = .candidate(Ballot(isTransfer: isTransfer))
        // The candidate addresses its own vote to itself, and counts it when the save is done.
        for peer in configuration.allVoters {
            sendWhenSaved(
                to: peer, peer == id ? .voteResponse(granted: true) : .vote(last: log.last, isTransfer: isTransfer))
        }
    }

    /// Doubles the election timeout after repeated failed campaigns, up to 8 times its length. Slow disks may be the
    /// cause, because voters answer only after they have saved their vote.
    private mutating func backOffElectionTimeout() {
        // The first three campaigns use the normal timeout.
        let doublings = min(3, max(0, campaignsWithoutLeader - 2))
        electionTimeout <<= doublings
        campaignsWithoutLeader += 1
    }

    /// Becomes a follower, and adopts `newTerm` if it is later. With `keepsTimer` the election timer keeps running, so
    /// that a lost campaign does not postpone the next one.
    mutating func becomeFollower(term newTerm: Term, leader: PeerID?, keepsTimer: Bool = false) {
        assert(newTerm >= term, "terms never go back")
        if newTerm > term {
            currentTerm = newTerm
            vote = nil
            isHardStateDirty = true
        }
        failReads()
        role = .follower(FollowerState(leader: leader))
        if leader != nil {
            campaignsWithoutLeader = 0
            campaignsSkipped = 0
            cancelEarlyCampaign()
        }
        if !keepsTimer { resetElectionTimer() }
    }

    /// Starts leading. The first entry announces the new leader to all peers, so no heartbeat is needed.
    private mutating func becomeLeader() {
        assert(vote == id, "a leader has voted for itself")
        var answered: [PeerID: Bool] = [:]
        if case .candidate(let ballot) = role { answered = ballot.answers }
        failReads()
        cancelEarlyCampaign()
        campaignsWithoutLeader = 0
        let next = log.last.index.next
        let progress = configuration.peers.filter { $0 != id }.map { peer in
            var progress = Progress(id: peer, next: next, isActive: true)
            progress.isWitness = configuration.witness == peer
            // A peer that has not answered the vote request counts as unreachable, so a witness may stand in for it.
            progress.silentTicks = answered[peer] == nil ? settings.electionTicksMin : 0
            return progress
        }
        let uncommittedBytes = log.cost(after: commitIndex, through: log.last.index)
        let opening = makeOpening()
        role = .leader(
            LeaderState(opening: opening, previous: log.last, progress: progress, uncommittedBytes: uncommittedBytes))
        updateWitnessEngagement()
        appendAsLeader(opening)
    }

    mutating func resetElectionTimer() {
        electionElapsed = 0
        electionTimeout = Int.random(in: settings.electionTicksMin...settings.electionTicksMax, using: &generator)
    }
}

extension RaftCore {
    /// Reports that the connection to a peer was reset *and* a new one was refused, so its process is gone. This is the
    /// connection-loss hint. If that peer was the leader, leader stickiness ends, and the voters campaign in the order
    /// of their IDs without waiting for the election timeout.
    package mutating func connectionLost(to peer: PeerID) {
        guard fault == nil else { return }
        if isLeader {
            peerUnreachable(peer)
            return markUnreachable(peer)
        }
        // `promiseUnitsLeft` is the remaining time of a lease promise not to campaign.
        guard leader == peer, settings.usesConnectionLossHint, promiseUnitsLeft == 0 else { return }
        failReads()
        role = .follower(FollowerState())
        earlyCampaignAttempts = 0
        scheduleEarlyCampaign(without: peer)
    }

    /// Schedules this peer's campaign by its rank among the remaining voters with data: the first campaigns now, the
    /// second after one tick, and so on.
    private mutating func scheduleEarlyCampaign(without lost: PeerID) {
        let others = configuration.dataVoters.filter { $0 != lost }
        guard let rank = others.firstIndex(of: id) else { return }
        if rank == 0 { campaignEarly() } else { earlyCampaignDelay = rank }
    }

    /// Asks for pre-votes after the connection-loss hint and schedules a retry, with a delay in ticks that differs from
    /// peer to peer. After eight attempts only the election timeout starts campaigns.
    mutating func campaignEarly() {
        let voters = configuration.allVoters
        earlyCampaignAttempts += 1
        earlyCampaignDelay =
            earlyCampaignAttempts < Self.earlyCampaignsMax ? voters.count + (voters.firstIndex(of: id) ?? 0) : nil
        if case .candidate = role { return }
        preCampaign()
    }

    mutating func cancelEarlyCampaign() {
        earlyCampaignDelay = nil
        earlyCampaignAttempts = 0
    }
}
