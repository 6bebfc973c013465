// The members of a cluster: voters, learners and, during joint consensus (Raft §6), the outgoing voters. Every decision
// then needs a majority of both sets. The lists are sorted and without repeats, so that their order never decides
// anything.

/// The members of a cluster at one log index.
package struct Configuration: Hashable, Sendable {
    package private(set) var voters: [PeerID]
    /// The voters from before a change that is still in its joint phase. Empty at all other times.
    package private(set) var outgoing: [PeerID]
    /// Learners receive the log and do not vote. A learner that is also in `outgoing` votes until the joint phase ends.
    package private(set) var learners: [PeerID]
    /// The member that votes but stores no commands and never leads. It is also in `voters` or `learners`.
    package private(set) var witness: PeerID?
    /// The members that have left, oldest first. Their IDs are never accepted again, because a late message from the
    /// old member would be mistaken for one from the new member.
    package internal(set) var former: [PeerID] = []

    package static let peersMax = 64
    /// The maximum number of former IDs. The oldest are dropped, since no message of those members can still be in
    /// transit.
    package static let formerMax = 255

    /// The minimum number of voters with data in a cluster that has a witness. With a single such voter, a witness
    /// would only make a majority harder to reach.
    package static let dataVotersMin = 2

    /// Sorts the lists and removes duplicates. `witness` is ignored unless it is in one of the lists.
    package init(voters: [PeerID], outgoing: [PeerID] = [], learners: [PeerID] = [], witness: PeerID? = nil) {
        self.voters = Configuration.sortedUnique(voters)
        self.outgoing = Configuration.sortedUnique(outgoing)
        let voting = self.voters
        self.learners = Configuration.sortedUnique(learners).filter { !voting.contains($0) }
        self.witness = contains(witness) ? witness : nil
    }

    /// The configuration of a peer that is joining a cluster and does not know the members yet.
    package static let empty = Configuration(voters: [])

    package var isJoint: Bool { !outgoing.isEmpty }
    package func isVoter(_ peer: PeerID) -> Bool { voters.contains(peer) || outgoing.contains(peer) }
    private func contains(_ peer: PeerID?) -> Bool { peer.map { contains($0) } ?? false }
    /// The voters that store data and may lead, including outgoing voters: all voters except the witness.
    package var dataVoters: [PeerID] { allVoters.filter { $0 != witness } }
    /// This configuration without the witness.
    package var withoutWitness: Configuration {
        let others = outgoing.filter { $0 != witness }
        return Configuration(
            voters: voters.filter { $0 != witness }, outgoing: others, learners: learners.filter { $0 != witness })
    }
    package func contains(_ peer: PeerID) -> Bool { isVoter(peer) || learners.contains(peer) }
    /// All members, sorted and without repeats.
    package var peers: [PeerID] { Configuration.sortedUnique(voters + outgoing + learners) }
    /// `voters` and `outgoing` together.
    package var allVoters: [PeerID] { Configuration.sortedUnique(voters + outgoing) }

    /// Returns this configuration as the successor of `previous`: the members that it drops are added to `former`.
    func asSuccessor(of previous: Configuration) -> Configuration {
        var next = self
        next.former = previous.former.filter { !contains($0) } + previous.peers.filter { !contains($0) }
        next.former.removeFirst(max(0, next.former.count - Configuration.formerMax))
        return next
    }

    private static func sortedUnique(_ peers: [PeerID]) -> [PeerID] {
        var result: [PeerID] = []
        for peer in peers.sorted() where result.last != peer { result.append(peer) }
        return result
    }
}

/// The current result of an election.
package enum VoteOutcome: Sendable, Hashable { case won, lost, pending }

extension Configuration {
    /// Counts the votes. `ballot` returns a peer's answer, or nil if the peer has not answered yet.
    package func outcome(_ ballot: (PeerID) -> Bool?) -> VoteOutcome {
        let first = Configuration.outcome(of: voters, ballot)
        guard isJoint else { return first }
        let second = Configuration.outcome(of: outgoing, ballot)
        if first == .lost || second == .lost { return .lost }
        return first == .won && second == .won ? .won : .pending
    }

    private static func outcome(of voters: [PeerID], _ ballot: (PeerID) -> Bool?) -> VoteOutcome {
        var granted = 0, refused = 0
        for voter in voters {
            switch ballot(voter) {
            case true?: granted += 1
            case false?: refused += 1
            case nil: break
            }
        }
        let quorum = voters.count / 2 + 1
        if granted >= quorum { return .won }
        return refused > voters.count - quorum ? .lost : .pending
    }

    /// Returns the greatest value that a quorum has reached, for example a log index. Nil if there are no voters.
    package func quorumValue<Value: Comparable>(_ value: (PeerID) -> Value) -> Value? {
        guard let first = Configuration.quorumValue(of: voters, value) else { return nil }
        guard isJoint, let second = Configuration.quorumValue(of: outgoing, value) else { return first }
        return min(first, second)
    }

    private static func quorumValue<Value: Comparable>(of voters: [PeerID], _ value: (PeerID) -> Value) -> Value? {
        guard !voters.isEmpty else { return nil }
        let values = voters.map(value).sorted(by: >)
        return values[voters.count / 2]
    }
}

extension Configuration: CustomStringConvertible {
    package var description: String {
        var text = "voters \(voters.map(\.description).joined(separator: " "))"
        if isJoint { text += ", outgoing \(outgoing.map(\.description).joined(separator: " "))" }
        if !learners.isEmpty { text += ", learners \(learners.map(\.description).joined(separator: " "))" }
        if let witness { text += ", witness \(witness)" }
        return text
    }
}
