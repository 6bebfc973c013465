// How a peer that may have lost its disk (`mayHaveLostItsDisk`) comes to count again (docs/decisions/0052).
//
// Such a peer has forgotten its term, its votes and its acknowledgements, while others may still rely on them. Nothing
// that a leader sends unasked proves anything, because the message may be old and the leader deposed. So the peer asks
// for a *recovery index*, and neither votes nor counts until it has committed that index.
//
// The request travels as a ReadIndex request. A leader of an earlier release answers it like a read.

/// The recovering peer's request.
struct Recovery: Sendable {
    /// The top 24 bits of a request's context. They leave the bit clear by which `ReadContext` confirms a term.
    private static let tag: UInt64 = 0x7f_ffff
    private static let nonceBits: UInt64 = 40
    /// Differs from start to start, so that an answer to an earlier process is ignored.
    let context: UInt64
    /// The latest term in which the request was sent.
    var askedIn: Term?
    /// The recovery index, with the term of the leader that gave it. It is void in any other term.
    var target: EntryID?

    init(nonce: UInt64) { context = (Self.tag << Self.nonceBits) | (nonce % (1 << Self.nonceBits)) }

    static func isRequest(_ context: UInt64) -> Bool { context >> nonceBits == tag }
}

/// A follower's request, as its leader sees it.
enum RecoveryRequest: Sendable {
    /// Waits for responses to `round`, the first round of heartbeats after the request arrived.
    case waiting(context: UInt64, round: UInt64)
    case answered(context: UInt64, index: LogIndex)
}

// MARK: The recovering peer

extension RaftCore {
    /// Asks a new leader for the recovery index. Each heartbeat repeats the request until the answer has come.
    mutating func askForRecoveryIndex(after message: Message) {
        guard mayHaveLostItsDisk, recovery.target?.term != term else { return }
        if case .heartbeat = message.body { recovery.askedIn = nil }
        guard recovery.askedIn != term else { return }
        recovery.askedIn = term
        send(to: message.from, .readIndex(context: recovery.context))
    }

    mutating func takeRecoveryIndex(_ index: LogIndex, from sender: PeerID) {
        guard mayHaveLostItsDisk, sender == leader else { return }
        recovery.target = EntryID(index: index, term: term)
        endRecoveryIfCaughtUp()
        // Tell the leader that this peer's acknowledgements count again.
        if !hasLostItsLog { acknowledge(commitIndex, to: sender) }
    }

    /// Lets this peer vote again once it has caught up after losing entries or its disk (see `hasLostItsLog`).
    mutating func endRecoveryIfCaughtUp() {
        if let lostIndex = lostThroughIndex, commitIndex >= lostIndex { lostThroughIndex = nil }
        if let target = recovery.target, target.term == term, commitIndex >= target.index { mayHaveLostItsDisk = false }
    }
}

// MARK: The leader

extension RaftCore {
    mutating func handleRecoveryRequest(_ context: UInt64, from peer: PeerID) {
        guard let position = leaderState.position(of: peer) else { return }
        switch leaderState.progress[position].recovery {
        case .answered(context, let index)?: return send(to: peer, .readIndexResponse(context: context, index: index))
        case .waiting(context, _)?: break
        default:
            let round = leaderState.reads.round + 1
            leaderState.progress[position].recovery = .waiting(context: context, round: round)
            leaderState.reads.needsNewRound = true
        }
        answerRecoveryRequests()
    }

    /// Answers the confirmed requests with the end of the log. The commit index would not do: a forgotten
    /// acknowledgement beyond it may still be counted.
    mutating func answerRecoveryRequests() {
        let index = log.last.index
        for position in leaderState.progress.indices {
            guard case .waiting(let context, let round)? = leaderState.progress[position].recovery else { continue }
            let peer = leaderState.progress[position].id
            guard isRecoveryConfirmed(of: peer, round: round) else { continue }
            leaderState.progress[position].recovery = .answered(context: context, index: index)
            send(to: peer, .readIndexResponse(context: context, index: index))
        }
    }

    /// Whether no forgotten vote of `peer` can elect another leader. Any single voter may be a candidate that holds
    /// such a vote, so all must have responded in this term, except a minority that waits to recover.
    private func isRecoveryConfirmed(of peer: PeerID, round: UInt64) -> Bool {
        let followers = leaderState.progress
        let responded = [id] + followers.filter { $0.round >= round }.map(\.id)
        // A learner has no vote to forget, and must be able to replace a voter that is gone for good.
        guard configuration.isVoter(peer) else { return configuration.outcome { responded.contains($0) } == .won }
        let waiting = followers.filter { if case .waiting? = $0.recovery { true } else { false } }.map(\.id)
        return configuration.outcome { waiting.contains($0) } != .won
            && configuration.allVoters.allSatisfy { responded.contains($0) || waiting.contains($0) }
    }
}
