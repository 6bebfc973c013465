// Decides whether a member with an empty disk may start. Such a member is either new or has lost its disk. If it lost
// its disk, it has forgotten its votes and acknowledgements, and must not take part again under the same ID (Raft
// §5.1). It cannot tell the two cases apart, so it asks the other members first.
//
// A new cluster is bootstrapped ("founded") only after every other member has answered twice that it has no data, which
// proves that all were empty at the same moment. So a member that is down or slow prevents a bootstrap.

import Raft

/// The data directory IDs of the members that bootstrapped a cluster together.
package typealias Founders = [PeerID: UInt64]

/// The question that a member with an empty disk sends to the others: may it start?
package struct FoundingQuestion: Hashable, Sendable {
    package var member: PeerID
    /// The ID of the member's data directory. A directory that was emptied gets a new ID.
    package var directory: UInt64
    /// The asking member was added to a running cluster.
    package var joins: Bool

    package init(member: PeerID, directory: UInt64, joins: Bool) {
        self.member = member
        self.directory = directory
        self.joins = joins
    }
}

/// Another member's answer.
package enum FoundingAnswer: Hashable, Sendable {
    /// The answering member has no data either.
    case nothing(directory: UInt64)
    /// The answering member has data, and founded its cluster together with these directories. The asking member may
    /// start only if its current directory is among them.
    case founded(Founders)
    /// The answering member has data, and a majority confirms that the asking member never voted and never stored an
    /// entry.
    case isUnknown
    /// The answering member has data, and the asking member may have taken part.
    case tookPart
    /// The answering member cannot tell yet. Ask it again later, or ask another member.
    case cannotTell
}

/// Collects the other members' answers to a member with an empty disk, and derives a verdict.
package struct FoundingDecision: Hashable, Sendable {
    /// `open`: not decided yet. `isNew`: the member may start. `tookPart`: it may have lost its disk and must not
    /// start.
    package enum Verdict: Hashable, Sendable { case open, isNew, tookPart }
    package private(set) var verdict = Verdict.open
    /// The founders of the cluster, once this member is one of them.
    package private(set) var founders: Founders = [:]
    /// The number of the current round of questions; an answer belongs to the round in which its question was sent.
    package private(set) var round = 0
    package let question: FoundingQuestion
    /// The other members, except the witness, which stores no data.
    private let others: Set<PeerID>
    /// The members that answered that they have no data, with their directory IDs.
    private var emptyMembers: Founders = [:]
    /// The members that repeated that answer in the current round.
    private var confirmed: Set<PeerID> = []

    /// `members` lists the members of the new cluster, or of the running cluster that this member joins.
    package init(_ question: FoundingQuestion, members: [PeerID], witness: PeerID?) {
        self.question = question
        others = Set(members).subtracting([question.member, witness].compactMap { $0 })
        if others.isEmpty { verdict = .isNew }
    }

    /// Records a peer's answer. `asked` is the round in which the question was sent.
    package mutating func note(_ answer: FoundingAnswer, by peer: PeerID, asked: Int) {
        guard verdict == .open else { return }
        switch answer {
        case .nothing(let directory): if !question.joins { note(directory, of: peer, asked: asked) }
        case .founded(let founders):
            verdict = founders[question.member] == question.directory ? .isNew : .tookPart
            self.founders = founders
        case .isUnknown: verdict = .isNew
        case .tookPart: verdict = .tookPart
        case .cannotTell: break
        }
    }

    /// Records an answer of "no data". Once all other members have given it, a new round begins. When all repeat it in
    /// that round with the same directory ID, the cluster may be bootstrapped.
    private mutating func note(_ directory: UInt64, of peer: PeerID, asked: Int) {
        guard others.contains(peer) else { return }
        // True for the peer's first answer, and when its directory ID has changed.
        if emptyMembers.updateValue(directory, forKey: peer) != directory {
            guard emptyMembers.count == others.count else { return }
            // A directory that is still empty in the next round was also empty at this moment.
            round += 1
            confirmed = []
        } else if round > 0, asked == round {
            confirmed.insert(peer)
        }
        guard confirmed.count == others.count else { return }
        verdict = .isNew
        founders = emptyMembers.merging([question.member: question.directory]) { $1 }
    }

    /// Whether the member must ask before it starts. A witness never asks: it may safely lose its disk, because it does
    /// not count until it has caught up. `restored` is the Raft data on its disk, and `members` the size of the
    /// cluster.
    package static func mustAsk(_ restored: Restored, isWitness: Bool, members: Int, joins: Bool) -> Bool {
        restored.isBlank && !isWitness && (joins || members > 1)
    }
}

extension ReplicaCore {
    /// Returns the answer of a member with data to a member with an empty disk. Nil means that the caller must do a
    /// linearizable read and call again; if the result is still nil, the answer is `isUnknown`. `hasJoined` means that
    /// this member was added to a running cluster and so does not know its founders. The read proves that this member's
    /// view of the cluster is current.
    package func answer(_ question: FoundingQuestion, founders: Founders, hasJoined: Bool) -> FoundingAnswer? {
        let members = raft.configuration
        // `former` lists the IDs of removed members.
        if members.former.contains(question.member) { return .tookPart }
        // A learner has no vote, so after losing its disk it can simply fetch everything again.
        if question.joins { return members.isVoter(question.member) ? .tookPart : nil }
        if founders[question.member] == question.directory { return .founded(founders) }
        // Only the state records which members took part before the log's first entry.
        guard !isLoadingState else { return .cannotTell }
        // A cluster from before directory IDs existed has no founders. There, a voter is new only if the replicated
        // member directory does not list it.
        guard founders.isEmpty, members.isVoter(question.member), state.members[question.member] == nil else {
            return .tookPart
        }
        return hasJoined ? .cannotTell : nil
    }
}
