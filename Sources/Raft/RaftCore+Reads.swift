// Linearizable reads without a log entry (ReadIndex, Raft thesis §6.4). The read index is the commit index at the time
// when the read arrived. It is valid once a quorum has answered a round of heartbeats that began later. A leader knows
// the commit index only after it has committed an entry of its own term. Nothing here depends on clocks, unlike the
// optional lease reads in `RaftCore+Lease`.
//
// A follower's request counts like a heartbeat response, because it was sent in the leader's term after its reads
// began. If follower and leader form a quorum, as with three voters, the leader answers without a round.

/// The bit layout of the context in a ReadIndex request: a number, and a top bit with which the sender confirms
/// ("vouches") that it has seen no later term. A peer that may have lost its term and vote leaves the bit clear.
/// Leaders of earlier releases echo the context unchanged.
enum ReadContext {
    private static let vouching: UInt64 = 1 << 63
    static func make(_ number: UInt64, vouches: Bool) -> UInt64 { vouches ? number | vouching : number }
    static func number(_ context: UInt64) -> UInt64 { context & ~vouching }
    static func vouches(_ context: UInt64) -> Bool { context & vouching != 0 }
}

extension RaftCore {
    /// Asks for a read index; the answer comes in `Ready.reads`. While messages are lost and leadership does not
    /// change, no answer comes: the shell needs a timeout.
    package mutating func readIndex(_ read: ReadID) throws(ReadRefusal) {
        guard leader != nil, fault == nil else { throw .noLeader }
        if isLeader {
            guard leading.reads.count < settings.readsMax else { throw .overloaded }
            beginRead(.local(read))
        } else {
            guard forwarded.count < settings.readsMax else { throw .overloaded }
            forwarded.waiting.append(read)
        }
    }

    mutating func beginRead(_ origin: LeaderReads.Origin) {
        guard leading.reads.count < settings.readsMax else { return }
        guard commitIndex >= leading.termStart else { return leading.reads.early.append(origin) }
        if confirmsItself(origin) { return answer(origin, index: commitIndex) }
        let round = leading.reads.round + 1
        leading.reads.pending.append(.init(origin: origin, index: commitIndex, round: round))
        leading.reads.wantsRound = true
    }

    /// Whether a follower's read needs no round of heartbeats, because that follower and the leader form a quorum.
    /// Always false with lease reads, so that the lease counters include every read.
    private func confirmsItself(_ origin: LeaderReads.Origin) -> Bool {
        guard case .peer(let sender, let context) = origin, ReadContext.vouches(context), !settings.leaseReads else {
            return false
        }
        return configuration.outcome { $0 == id || $0 == sender } == .won
    }

    /// Starts the reads that were waiting for the leader's first commit in its term.
    mutating func beginEarlyReads() {
        guard commitIndex >= leading.termStart, !leading.reads.early.isEmpty else { return }
        let early = leading.reads.early
        leading.reads.early = []
        for origin in early { beginRead(origin) }
    }

    /// Starts one round of heartbeats for all reads that arrived since the previous round.
    mutating func beginReadRound() {
        let reads = leading.reads
        guard reads.wantsRound, reads.round - reads.confirmed < UInt64(settings.readRoundsMax) else { return }
        leading.reads.wantsRound = false
        // With leases every heartbeat has a number of its own.
        if !settings.leaseReads { leading.reads.round += 1 }
        broadcastHeartbeat()
        confirmReads()
    }

    /// Answers the reads whose round a quorum has confirmed. Such a round may also end the leader's doubt.
    mutating func confirmReads() {
        let state = leading
        let reached = configuration.reached { peer in
            peer == id ? state.reads.round : state.position(of: peer).map { state.progress[$0].round } ?? 0
        }
        guard let reached, reached > state.reads.confirmed else { return }
        leading.reads.confirmed = reached
        if let proof = leading.proof, reached >= proof { leading.proof = nil }
        let ready = leading.reads.pending.prefix { $0.round <= reached }
        leading.reads.pending.removeFirst(ready.count)
        leading.reads.told = max(0, leading.reads.told - ready.count)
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
        guard let leader, !forwarded.waiting.isEmpty || forwarded.asksAgain else { return }
        let context = forwarded.nextContext
        forwarded.nextContext += 1
        if !forwarded.waiting.isEmpty { forwarded.sent.append(.init(context: context, ids: forwarded.waiting)) }
        forwarded.waiting = []
        forwarded.asksAgain = false
        forwarded.silentTicks = 0
        send(to: leader, .readIndex(context: ReadContext.make(context, vouches: !isAmnesiac)))
    }

    /// Completes the forwarded reads of this request and of all earlier ones. The leader chose the index after all of
    /// them were sent, so it is valid for all.
    mutating func finishForwarded(context given: UInt64, index: LogIndex) {
        let context = ReadContext.number(given)
        guard context < forwarded.nextContext else { return }
        let answered = forwarded.sent.prefix { $0.context <= context }
        forwarded.sent.removeFirst(answered.count)
        for read in answered.flatMap(\.ids) { readResults.append(ReadResult(id: read, index: index)) }
    }

    /// Schedules one new request for all forwarded reads after `readRetryTicks` ticks without a response. A late
    /// response to an earlier request is still accepted.
    mutating func ageForwarded() {
        guard !forwarded.sent.isEmpty else { return }
        forwarded.silentTicks += 1
        if forwarded.silentTicks >= settings.readRetryTicks { forwarded.asksAgain = true }
    }

    /// Ends the waiting reads without an index after a change of leadership. The shell may ask again.
    mutating func failReads() {
        for read in forwarded.waiting { readResults.append(ReadResult(id: read)) }
        for batch in forwarded.sent {
            for read in batch.ids { readResults.append(ReadResult(id: read)) }
        }
        forwarded.waiting = []
        forwarded.sent = []
        forwarded.asksAgain = false
        guard case .leader(let state) = role else { return }
        for origin in state.reads.early + state.reads.pending.map(\.origin) {
            if case .local(let read) = origin { readResults.append(ReadResult(id: read)) }
        }
    }
}
