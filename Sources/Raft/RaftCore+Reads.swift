// Linearizable reads without the log (ReadIndex, Raft thesis §6.4). A read index is the commit index when the read was
// taken; it is good once a quorum answered a round that began afterwards. Only a leader that has committed in its own
// term knows the commit index. Nothing here depends on clocks, unlike the optional reads by lease (`RaftCore+Lease`).
//
// A follower's request is such an answer itself: it was sent after its reads began, in the leader's term. Where the
// follower and the leader are a quorum, as with three voters, the leader answers it without a round.

/// The context of a request for a read index: a number, and in the highest bit whether the sender vouches for its term.
/// A peer that may have lost votes does not. Leaders of earlier releases send the context back as it is.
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

    /// Whether a follower's read needs no round of heartbeats, because it and the leader form a quorum. Always false
    /// with lease reads, so that their figures count every read.
    private func confirmsItself(_ origin: LeaderReads.Origin) -> Bool {
        guard case .peer(let sender, let context) = origin, ReadContext.vouches(context), !settings.leaseReads else {
            return false
        }
        return configuration.outcome { $0 == id || $0 == sender } == .won
    }

    /// The leader has committed in its term: reads that waited for this get their index.
    mutating func beginEarlyReads() {
        guard commitIndex >= leading.termStart, !leading.reads.early.isEmpty else { return }
        let early = leading.reads.early
        leading.reads.early = []
        for origin in early { beginRead(origin) }
    }

    /// One round for all reads since the last.
    mutating func beginReadRound() {
        let reads = leading.reads
        guard reads.wantsRound, reads.round - reads.confirmed < UInt64(settings.readRoundsMax) else { return }
        leading.reads.wantsRound = false
        // With leases every heartbeat has a number of its own.
        if !settings.leaseReads { leading.reads.round += 1 }
        broadcastHeartbeat()
        confirmReads()
    }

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

    /// The leader took the index after this request, and so after all earlier ones: the answer serves them all.
    mutating func finishForwarded(context given: UInt64, index: LogIndex) {
        let context = ReadContext.number(given)
        guard context < forwarded.nextContext else { return }
        let answered = forwarded.sent.prefix { $0.context <= context }
        forwarded.sent.removeFirst(answered.count)
        for read in answered.flatMap(\.ids) { readResults.append(ReadResult(id: read, index: index)) }
    }

    /// Reads without an answer are requested again, with one request for all; a late answer to an earlier one serves
    /// them, too.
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
