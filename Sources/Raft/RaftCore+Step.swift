// Incoming messages: which senders are accepted, the rules on terms (Raft §5.1), then the handler of each kind.

extension RaftCore {
    /// Takes a message from another peer. Malformed and old messages, and those for other peers, are dropped.
    package mutating func step(_ message: Message) {
        guard fault == nil, message.to == id, message.from != id, message.isSane else { return }
        guard isStranger(message.from) else { return stepUnchecked(message) }
        // The sole voter of its own log leads itself and never misses other members: its log may be an old copy from
        // before they joined. So it accepts strangers of a later term.
        guard configuration.allVoters != [id] || message.term <= term else { return stepUnchecked(message) }
        guard !message.claimsToLead || leader == message.from || !isLoyal else { return }
        let before = self
        stepUnchecked(message)
        // A message from a non-member must not set `fault`: roll back.
        if fault != nil { self = before }
    }

    /// True when this peer's log does not name the sender as a member. The sender may still be one, even the leader, if
    /// the entries that added it have not arrived here yet. Then this peer has no other leader, and accepts it after
    /// `electionTicksMin` of silence.
    package func isStranger(_ peer: PeerID) -> Bool {
        !configuration.voters.isEmpty && !configurations.contains { $0.value.contains(peer) }
    }

    mutating func stepUnchecked(_ message: Message) {
        if message.term > term {
            guard adoptTerm(of: message) else { return }
        } else if message.term < term {
            return answerOldTerm(message)
        }
        switch message.body {
        case .preVote, .vote, .preVoteResponse, .voteResponse, .timeoutNow: stepElection(message)
        case .append, .heartbeat, .commit, .installSnapshot: stepFollower(message)
        case .appendResponse, .heartbeatResponse, .readIndex: stepLeader(message)
        case .readIndexResponse(let context, let index): finishForwarded(context: context, index: index)
        }
    }

    /// Handles the later term of a message. Returns false if the message must be ignored.
    private mutating func adoptTerm(of message: Message) -> Bool {
        switch message.body {
        case .preVote:
            return !isLoyal && isFreeToHelp()
        case .preVoteResponse(granted: true):
            return true
        case .vote(_, let isTransfer):
            // A leader hands over only to voters: a transfer request from another peer is a late one of a removed
            // voter.
            guard isTransfer && configuration.isVoter(message.from) || !isLoyal && isFreeToHelp() else { return false }
            becomeFollower(term: message.term, leader: nil)
        case .append, .heartbeat, .commit, .installSnapshot:
            becomeFollower(term: message.term, leader: message.from)
        default:
            // Only an answer from a member ends this term. A removed peer must not disturb the others, and a leader of
            // a later term also sends messages of its own.
            guard configuration.contains(message.from) else { return false }
            becomeFollower(term: message.term, leader: nil)
        }
        return true
    }

    /// Leader stickiness: a leader, and a peer that heard from its leader recently, votes for no other candidate.
    private var isLoyal: Bool {
        switch role {
        case .leader: return true
        case .follower(let state): return state.leader != nil && electionElapsed < settings.electionTicksMin
        case .preCandidate, .candidate: return false
        }
    }

    /// Tells the sender of an older term about this one, so that it can catch up.
    private mutating func answerOldTerm(_ message: Message) {
        switch message.body {
        case .preVote: send(to: message.from, .preVoteResponse(granted: false))
        case .vote: send(to: message.from, .voteResponse(granted: false))
        case .append, .heartbeat, .installSnapshot: send(to: message.from, .heartbeatResponse(round: 0))
        default: break
        }
    }
}
