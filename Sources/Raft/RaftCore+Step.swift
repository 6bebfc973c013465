// Handles incoming messages: checks the sender, applies the rules on terms (Raft §5.1), then calls the handler for the
// kind of message.

extension RaftCore {
    /// Handles a message from another peer. It is dropped if it is malformed, out of date or addressed to another peer.
    package mutating func step(_ message: Message) {
        guard fault == nil, message.to == id, message.from != id, message.isWellFormed else { return }
        guard isStranger(message.from) else { return stepUnchecked(message) }
        // A peer that is the only voter in its own log accepts a non-member with a later term. Its log may be an old
        // copy from before the others joined, and as its own leader it would never notice that otherwise.
        if configuration.allVoters == [id], message.term > term || leader == message.from {
            return stepUnchecked(message)
        }
        // Ignore a non-member's claim to lead while this peer hears from another leader.
        guard !message.isLeaderMessage || leader == message.from || !hasRecentLeader else { return }
        let before = self
        stepUnchecked(message)
        // A message from a non-member must neither stop this peer nor make it refuse votes: roll back.
        if fault != nil || fork != before.fork { self = before }
    }

    /// True if this peer's log does not list `peer` as a member. It may still be a member, even the leader, if the
    /// entries that added it have not arrived here yet. In that case this peer hears from no other leader, and accepts
    /// the stranger as leader after `electionTicksMin` ticks.
    package func isStranger(_ peer: PeerID) -> Bool {
        !configuration.voters.isEmpty && !configurations.contains { $0.value.contains(peer) }
    }

    /// Handles a message whose sender and contents need no further checks.
    mutating func stepUnchecked(_ message: Message) {
        if message.term > term {
            guard adoptTerm(of: message) else { return }
        } else if message.term < term {
            return answerOldTerm(message)
        }
        if disputes(message) { return }
        switch message.body {
        case .preVote, .vote, .preVoteResponse, .voteResponse, .timeoutNow: stepElection(message)
        case .append, .heartbeat, .commit, .installSnapshot: stepFollower(message)
        case .appendResponse, .heartbeatResponse, .readIndex: stepLeader(message)
        case .readIndexResponse(recovery.context, let index): takeRecoveryIndex(index, from: message.from)
        case .readIndexResponse(let context, let index): finishForwardedReads(context: context, index: index)
        }
    }

    /// Handles the later term of a message. Returns false if the message must be ignored. A pre-vote and its grant only
    /// name a future term, which is not adopted. `leaseAllowsVoting()` is false while this peer has promised a leader,
    /// for lease reads, not to vote.
    private mutating func adoptTerm(of message: Message) -> Bool {
        switch message.body {
        case .preVote:
            return !hasRecentLeader && leaseAllowsVoting()
        case .preVoteResponse(granted: true):
            return true
        case .vote(_, let isTransfer):
            // A leader transfers only to voters. A transfer vote from any other peer is a late request of a removed
            // voter.
            let isTransferToVoter = isTransfer && configuration.isVoter(message.from)
            guard isTransferToVoter || (!hasRecentLeader && leaseAllowsVoting()) else { return false }
            becomeFollower(term: message.term, leader: nil)
        case .append, .heartbeat, .commit, .installSnapshot:
            becomeFollower(term: message.term, leader: message.from)
        default:
            // Adopt the term only from a member, so that a removed peer cannot disturb the others. A leader of a later
            // term announces itself with its own messages anyway.
            guard configuration.contains(message.from) else { return false }
            becomeFollower(term: message.term, leader: nil)
        }
        return true
    }

    /// Leader stickiness: a leader, and a peer that heard from its leader recently, votes for no other candidate.
    private var hasRecentLeader: Bool {
        switch role {
        case .leader: return true
        case .follower(let state): return state.leader != nil && electionElapsed < settings.electionTicksMin
        case .preCandidate, .candidate: return false
        }
    }

    /// Answers a message of an older term with the current term, so that its sender catches up.
    private mutating func answerOldTerm(_ message: Message) {
        switch message.body {
        case .preVote: send(to: message.from, .preVoteResponse(granted: false))
        case .vote: send(to: message.from, .voteResponse(granted: false))
        // The response only carries the term to the old leader; round 0 confirms no read.
        case .append, .heartbeat, .installSnapshot: send(to: message.from, .heartbeatResponse(round: 0))
        default: break
        }
    }
}
