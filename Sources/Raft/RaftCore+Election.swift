// Raft elections: PreVote, voting, campaigning and role changes (Raft §5.2, §5.4.1).

extension RaftCore {
    mutating func stepElection(_ message: Message) {
        switch message.body {
        case .preVote(let last): answerPreVote(message, last: last)
        case .vote(let last, let isTransfer): if isTransfer || isFreeToHelp() { answerVote(message, last: last) }
        case .preVoteResponse(let granted): countPreVote(message, granted: granted)
        case .voteResponse(let granted): countVote(message, granted: granted)
        case .timeoutNow:
            if case .follower = role, mayCampaign, !isApplyingSuspended { campaign(isTransfer: true) }
        default: break
        }
    }

    /// A log at least as long as ours (Raft §5.4.1).
    private func isUpToDate(_ last: EntryID) -> Bool {
        let own = log.last
        return last.term > own.term || (last.term == own.term && last.index >= own.index)
    }

    private mutating func answerPreVote(_ message: Message, last: EntryID) {
        guard !isAmnesiac, isFreeToHelp() else { return }
        let isFree = message.term > term || vote == message.from || (vote == nil && leader == nil)
        if isFree && isUpToDate(last) {
            outbox.append(Message(from: id, to: message.from, term: message.term, .preVoteResponse(granted: true)))
            if case .preCandidate = role, yields(to: message.from, last) {
                becomeFollower(term: term, leader: nil, keepsTimer: true)
            }
        } else {
            send(to: message.from, .preVoteResponse(granted: false))
            if isFree, configuration.isVoter(message.from) { leadInstead() }
        }
    }

    /// This peer has entries that the candidate lacks, so the candidate cannot win. A peer whose state is not loaded
    /// normally lets others campaign first. Now it campaigns at the next tick, brings them up to date and transfers
    /// leadership.
    private mutating func leadInstead() {
        guard isApplyingSuspended, leader == nil else { return }
        campaignsSkipped = Self.campaignsSkippedMax
        electionElapsed = max(electionElapsed, electionTimeout + patience)
    }

    /// Two peers that ask for pre-votes at the same time would grant each other's, then both campaign and vote for
    /// themselves. The peer with the shorter log, or with the greater ID, lets the other go first and asks again if
    /// that fails.
    private func yields(to other: PeerID, _ last: EntryID) -> Bool {
        configuration.isVoter(other) && (last != log.last || other < id)
    }

    private mutating func answerVote(_ message: Message, last: EntryID) {
        guard !isAmnesiac else { return }
        let isFree = vote == message.from || (vote == nil && leader == nil)
        guard isFree && isUpToDate(last) else { return send(to: message.from, .voteResponse(granted: false)) }
        if vote != message.from { isHardStateDirty = true }
        vote = message.from
        electionElapsed = 0
        hintDelay = hintDelay.map { max($0, settings.electionTicksMin) }
        sendWhenSaved(to: message.from, .voteResponse(granted: true))
    }

    private mutating func countPreVote(_ message: Message, granted: Bool) {
        guard case .preCandidate(var ballot) = role, !granted || message.term == term.next else { return }
        ballot.record(granted, from: message.from)
        role = .preCandidate(ballot)
        switch configuration.outcome({ ballot.answers[$0] }) {
        case .won: campaign(isTransfer: false)
        case .lost: becomeFollower(term: term, leader: nil, keepsTimer: true)
        case .pending: break
        }
    }

    private mutating func countVote(_ message: Message, granted: Bool) {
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
    /// True for a voter, and for a removed one until its removal is committed: its log may be the only one that is long
    /// enough to commit that (Raft thesis §4.2.2). Its own vote counts only in configurations where it is a voter.
    private var isVoter: Bool {
        configuration.isVoter(id) || configuration(at: commitIndex)?.isVoter(id) == true
    }

    /// False for learners, witnesses, leaders, and peers whose log or disk cannot be trusted.
    var mayCampaign: Bool {
        isVoter && !settings.isWitness && !isAmnesiac && installing == nil && !isSaveStalled && !isLeader
            && term.rawValue < counterMax
    }

    /// Asks for pre-votes.
    mutating func preCampaign() {
        resetElectionTimer()
        guard mayCampaign, !letsOthersTry() else { return loseLeader() }
        failReads()
        var ballot = Ballot()
        ballot.record(true, from: id)
        role = .preCandidate(ballot)
        if configuration.outcome({ ballot.answers[$0] }) == .won { return campaign(isTransfer: false) }
        for peer in configuration.allVoters where peer != id {
            outbox.append(Message(from: id, to: peer, term: term.next, .preVote(last: log.last)))
        }
    }

    /// Requests and answers may be lost, or wait behind lost ones: a campaign that asked once would fail together with
    /// a single message.
    mutating func askVotersAgain() {
        switch role {
        case .preCandidate(let ballot):
            for peer in configuration.allVoters where peer != id && ballot.answers[peer] == nil {
                outbox.append(Message(from: id, to: peer, term: term.next, .preVote(last: log.last)))
            }
        // Its own vote is counted once it is durable, and with it the log that the requests name.
        case .candidate(let ballot) where ballot.answers[id] != nil:
            for peer in configuration.allVoters where peer != id && ballot.answers[peer] == nil {
                send(to: peer, .vote(last: log.last, isTransfer: ballot.isTransfer))
            }
        default: break
        }
    }

    /// A peer that may not campaign gives up its silent leader: leader stickiness would make it refuse the other
    /// candidates.
    private mutating func loseLeader() {
        if case .follower(let state) = role, state.leader != nil {
            becomeFollower(term: term, leader: nil, keepsTimer: true)
        }
    }

    private static var campaignsSkippedMax: Int { 3 }

    /// A peer whose state is wrong or not read yet skips some election timeouts, so that another peer leads if one can.
    private mutating func letsOthersTry() -> Bool {
        guard isApplyingSuspended, campaignsSkipped < Self.campaignsSkippedMax else { return false }
        campaignsSkipped += 1
        return true
    }

    /// Asks for votes. The requests and its own vote wait until term, vote and log are durable: otherwise this peer
    /// could restart with a shorter log and win by answers to the requests that it sent before.
    mutating func campaign(isTransfer: Bool) {
        failReads()
        resetElectionTimer()
        waitLonger()
        hardTerm = term.next
        vote = id
        isHardStateDirty = true
        role = .candidate(Ballot(isTransfer: isTransfer))
        for peer in configuration.allVoters {
            sendWhenSaved(
                to: peer, peer == id ? .voteResponse(granted: true) : .vote(last: log.last, isTransfer: isTransfer))
        }
    }

    /// After several failed campaigns the election timeout grows, because voters answer only after their disks have
    /// saved the vote.
    private mutating func waitLonger() {
        electionTimeout <<= min(3, max(0, fruitless - 2))
        fruitless += 1
    }

    /// Follows; a later term is adopted. `keepsTimer`: a lost campaign does not postpone the next one.
    mutating func becomeFollower(term newTerm: Term, leader: PeerID?, keepsTimer: Bool = false) {
        if newTerm > term {
            hardTerm = newTerm
            vote = nil
            isHardStateDirty = true
        }
        failReads()
        role = .follower(FollowerState(leader: leader))
        if leader != nil {
            fruitless = 0
            campaignsSkipped = 0
            forgetHint()
        }
        if !keepsTimer { resetElectionTimer() }
    }

    /// Starts leading. The first entry announces the new leader to all peers, so no heartbeat is needed.
    private mutating func becomeLeader() {
        var answered: [PeerID: Bool] = [:]
        if case .candidate(let ballot) = role { answered = ballot.answers }
        failReads()
        forgetHint()
        fruitless = 0
        let next = log.last.index.next
        let progress = configuration.peers.filter { $0 != id }.map { peer in
            var progress = Progress(id: peer, next: next, isActive: true)
            progress.isWitness = configuration.witness == peer
            progress.silentTicks = answered[peer] == nil ? settings.electionTicksMin : 0
            return progress
        }
        let tail = log.cost(after: commitIndex, through: log.last.index)
        role = .leader(LeaderState(termStart: next, progress: progress, uncommittedBytes: tail))
        engageWitness()
        appendOwn(Entry(term: term, index: next, kind: .empty))
    }

    mutating func resetElectionTimer() {
        electionElapsed = 0
        electionTimeout = Int.random(in: settings.electionTicksMin...settings.electionTicksMax, using: &generator)
    }
}

extension RaftCore {
    /// The connection to a peer was reset *and* a new one refused: its process is gone. If it led, leader stickiness
    /// ends, and the voters campaign one after the other by rank, without waiting for a timeout.
    package mutating func connectionLost(to peer: PeerID) {
        guard fault == nil else { return }
        if isLeader {
            peerUnreachable(peer)
            return noteSilence(of: peer)
        }
        guard leader == peer, settings.usesConnectionLossHint, promiseLeft == 0 else { return }
        failReads()
        role = .follower(FollowerState())
        hintAttempts = 0
        scheduleHint(without: peer)
    }

    private mutating func scheduleHint(without lost: PeerID) {
        let others = configuration.dataVoters.filter { $0 != lost }
        guard let rank = others.firstIndex(of: id) else { return }
        if rank == 0 { campaignByHint() } else { hintDelay = rank }
    }

    /// Asks for pre-votes, and again after a delay that differs from peer to peer. After eight attempts only the
    /// election timeout counts.
    mutating func campaignByHint() {
        let voters = configuration.allVoters
        hintAttempts += 1
        hintDelay = hintAttempts < 8 ? voters.count + (voters.firstIndex(of: id) ?? 0) : nil
        if case .candidate = role { return }
        preCampaign()
    }

    mutating func forgetHint() {
        hintDelay = nil
        hintAttempts = 0
    }
}
