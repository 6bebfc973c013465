// Linearizable reads without a log entry (ReadIndex, Raft thesis §6.4). The read index is the commit index at the time
// when the read arrived. It is valid once a quorum has answered a round of heartbeats that began later. A leader knows
// the commit index only after it has committed an entry of its own term. Nothing here depends on clocks, unlike the
// optional lease reads in `RaftCore+Lease`.
//
// A follower's request counts like a heartbeat response, because it was sent in the leader's term after its reads
// began. If follower and leader form a quorum, as with three voters, the leader answers without a round.
//
// A round for reads goes to the quorum that was the first to answer the last one. The other followers get it at the
// next tick, if it is still unconfirmed then.

/// The bit layout of the context in a ReadIndex request: a number, and a top bit with which the sender confirms
/// that it has seen no later term. A peer that may have lost its term and vote leaves the bit clear.
/// Leaders of earlier releases echo the context unchanged.
enum ReadContext {
    private static let termConfirmedBit: UInt64 = 1 << 63
    static func make(_ number: UInt64, confirmsTerm: Bool) -> UInt64 {
        confirmsTerm ? number | termConfirmedBit : number
    }
    static func number(_ context: UInt64) -> UInt64 { context & ~termConfirmedBit }
    static func confirmsTerm(_ context: UInt64) -> Bool { context & termConfirmedBit != 0 }
}

extension RaftCore {
    /// Asks for a read index; the answer comes in `Ready.reads`. While messages are lost and leadership does not
    /// change, no answer comes: the caller needs a timeout.
    package mutating func readIndex(_ read: ReadID) throws(ReadRefusal) {
        guard leader != nil, fault == nil else { throw .noLeader }
        if isLeader {
            guard leaderState.reads.count < settings.readsMax else { throw .overloaded }
            beginRead(.local(read))
        } else {
            guard forwardedReads.count < settings.readsMax else { throw .overloaded }
            forwardedReads.waiting.append(read)
        }
    }

    /// On the leader: starts a read of its own or of a follower. A follower's request above the limit is dropped, and
    /// the follower repeats it. `termStart` is the index of the leader's first entry.
    mutating func beginRead(_ origin: LeaderReads.Origin) {
        guard leaderState.reads.count < settings.readsMax else { return }
        guard commitIndex >= leaderState.termStart else { return leaderState.reads.beforeFirstCommit.append(origin) }
        if isConfirmedBySender(origin) { return answer(origin, index: commitIndex) }
        let round = leaderState.reads.round + 1
        leaderState.reads.pending.append(.init(origin: origin, index: commitIndex, round: round))
        leaderState.reads.needsNewRound = true
    }

    /// Whether a follower's read needs no round of heartbeats, because that follower and the leader form a quorum.
    /// Always false with lease reads, so that the lease counters include every read.
    private func isConfirmedBySender(_ origin: LeaderReads.Origin) -> Bool {
        guard case .peer(let sender, let context) = origin, ReadContext.confirmsTerm(context), !settings.leaseReads
        else {
            return false
        }
        return configuration.outcome { $0 == id || $0 == sender } == .won
    }

    /// Starts the reads that were waiting for the leader's first commit in its term.
    mutating func beginDeferredReads() {
        guard commitIndex >= leaderState.termStart, !leaderState.reads.beforeFirstCommit.isEmpty else { return }
        let beforeFirstCommit = leaderState.reads.beforeFirstCommit
        leaderState.reads.beforeFirstCommit = []
        for origin in beforeFirstCommit { beginRead(origin) }
    }

    /// Starts one round of heartbeats for all reads that arrived since the previous round. It waits while
    /// `readRoundsMax` rounds are unconfirmed.
    mutating func beginReadRound() {
        let reads = leaderState.reads
        guard reads.needsNewRound, reads.round - reads.confirmed < UInt64(settings.readRoundsMax) else { return }
        leaderState.reads.needsNewRound = false
        // With leases every heartbeat has a number of its own.
        if !settings.leaseReads { leaderState.reads.round += 1 }
        if mayAskOnlyReadQuorum { askReadQuorum() } else { broadcastHeartbeat() }
        confirmReads()
    }

    /// Whether the last round's quorum is enough for the next round. Leases, a doubted leadership and a peer that
    /// recovers its disk profit from every answer.
    private var mayAskOnlyReadQuorum: Bool {
        let state: LeaderState = leaderState
        guard !settings.leaseReads, state.confirmationRound == nil else { return false }
        for progress in state.progress { if case .waiting? = progress.recovery { return false } }
        let outcome: VoteOutcome = configuration.outcome { (peer: PeerID) -> Bool in
            peer == id || state.progress.contains { $0.id == peer && $0.isInReadQuorum }
        }
        return outcome == .won
    }

    /// Sends the round to the last round's quorum. It does not postpone the regular heartbeat, which the others need.
    private mutating func askReadQuorum() {
        let round: UInt64 = leaderState.reads.round
        for position in leaderState.progress.indices {
            if leaderState.progress[position].isInReadQuorum {
                sendHeartbeat(round: round, at: position)
            } else {
                leaderState.progress[position].isLeftOutOfRound = true
            }
        }
    }

    /// Sends an unconfirmed round to the followers that were left out of it. If they answer first, they take the place
    /// of a slow or dead peer in the next round.
    mutating func widenReadRound() {
        guard leaderState.hasRoundToWiden else { return }
        let round: UInt64 = leaderState.reads.round
        for position in leaderState.progress.indices where leaderState.progress[position].isLeftOutOfRound {
            sendHeartbeat(round: round, at: position)
        }
    }

    /// Answers the reads whose round a quorum has confirmed. Such a round may also clear `mayBeDeposed`.
    mutating func confirmReads() {
        let state = leaderState
        let reached = configuration.quorumValue { peer in
            peer == id ? state.reads.round : state.position(of: peer).map { state.progress[$0].round } ?? 0
        }
        guard let reached, reached > state.reads.confirmed else { return }
        leaderState.reads.confirmed = reached
        for (position, progress) in state.progress.enumerated() {
            let hasConfirmed: Bool = progress.round >= reached && configuration.isVoter(progress.id)
            if hasConfirmed != progress.isInReadQuorum { leaderState.progress[position].isInReadQuorum = hasConfirmed }
        }
        if let confirmationRound = leaderState.confirmationRound, reached >= confirmationRound {
            leaderState.confirmationRound = nil
        }
        let ready = leaderState.reads.pending.prefix { $0.round <= reached }
        leaderState.reads.pending.removeFirst(ready.count)
        // For lease reads: this counts reads at the front of `pending`, so it shrinks with them.
        leaderState.reads.countAtLastClockReport = max(0, leaderState.reads.countAtLastClockReport - ready.count)
        for read in ready { answer(read.origin, index: read.index) }
    }

    mutating func answer(_ origin: LeaderReads.Origin, index: LogIndex) {
        switch origin {
        case .local(let read): readResults.append(ReadResult(id: read, index: index))
        case .peer(let peer, let context): send(to: peer, .readIndexResponse(context: context, index: index))
        }
    }
}

extension RaftCore {
    /// Sends the leader one request for all waiting reads.
    mutating func forwardReads() {
        guard let leader, !forwardedReads.waiting.isEmpty || forwardedReads.needsRetry else { return }
        let context = forwardedReads.nextContext
        forwardedReads.nextContext += 1
        if !forwardedReads.waiting.isEmpty {
            forwardedReads.sent.append(.init(context: context, ids: forwardedReads.waiting, commit: commitIndex))
        }
        forwardedReads.waiting = []
        forwardedReads.needsRetry = false
        forwardedReads.silentTicks = 0
        send(to: leader, .readIndex(context: ReadContext.make(context, confirmsTerm: !hasLostItsLog)))
    }

    /// Completes the forwarded reads of this request and of all earlier ones. The leader chose the index after all of
    /// them were sent, so it is valid for all.
    mutating func finishForwardedReads(context echoedContext: UInt64, index: LogIndex) {
        let context = ReadContext.number(echoedContext)
        guard context < forwardedReads.nextContext else { return }
        let answered = forwardedReads.sent.prefix { $0.context <= context }
        forwardedReads.sent.removeFirst(answered.count)
        for read in answered.flatMap(\.ids) { readResults.append(ReadResult(id: read, index: index)) }
    }

    /// Schedules one new request for all forwarded reads after `readRetryTicks` ticks without a response. A late
    /// response to an earlier request is still accepted.
    mutating func tickForwardedReads() {
        guard !forwardedReads.sent.isEmpty else { return }
        forwardedReads.silentTicks += 1
        if forwardedReads.silentTicks >= settings.readRetryTicks { forwardedReads.needsRetry = true }
    }

    /// Ends the waiting reads without an index after a change of leadership. The caller may ask again.
    mutating func failReads() {
        for read in forwardedReads.waiting { readResults.append(ReadResult(id: read)) }
        for batch in forwardedReads.sent {
            for read in batch.ids { readResults.append(ReadResult(id: read)) }
        }
        forwardedReads.waiting = []
        forwardedReads.sent = []
        forwardedReads.needsRetry = false
        guard case .leader(let state) = role else { return }
        for origin in state.reads.beforeFirstCommit + state.reads.pending.map(\.origin) {
            if case .local(let read) = origin { readResults.append(ReadResult(id: read)) }
        }
    }
}
