// Membership changes and leadership transfers. The leader executes them; a follower forwards requests to it. Raft's
// configuration says who is a member, and the member directory says how to reach each one. Callers watch the
// configuration to learn whether a change took effect.
import Raft

/// The immediate answer to a requested change.
package enum MemberChangeAnswer: Hashable, Sendable {
    /// This replica leads and has started the change, or the change is already in effect.
    case begun
    /// The request was forwarded to the leader.
    case forwarded
    /// Ask again a little later.
    case busy
    case noLeader
    case impossible
}

extension ReplicaCore {
    /// Begins a change, or passes it to the leader.
    package mutating func request(_ change: MemberChange) -> MemberChangeAnswer {
        guard raft.isLeader else {
            guard let leader = raft.leader else { return .noLeader }
            output.messages.append(Envelope(to: leader, .change(change)))
            return .forwarded
        }
        if case .transfer(let peer) = change { return transfer(to: peer) }
        guard let target = target(of: change) else { return .impossible }
        do throws(ConfigurationRefusal) {
            _ = try raft.proposeConfiguration(target)
            return .begun
        } catch {
            switch error {
            case .notLeader: return .noLeader
            case .changeInProgress, .notCaughtUp: return .busy
            case .unchanged: return .begun
            case .tooManyPeers, .noVoters, .usedID, .witnessMisplaced: return .impossible
            }
        }
    }

    private mutating func transfer(to peer: PeerID?) -> MemberChangeAnswer {
        do throws(TransferRefusal) {
            try raft.transferLeadership(to: peer)
            return .begun
        } catch {
            return .impossible
        }
    }

    /// Returns the earlier IDs of the same member, found by its name and address. They exist when a machine lost its
    /// disk and was added again.
    package func replaced(by peer: PeerID) -> [PeerID] {
        let allMembers = members
        guard let member = allMembers.first(where: { $0.id == peer }) else { return [] }
        return allMembers.filter { other in
            other.id != peer && other.name == member.name && other.host == member.host && other.port == member.port
        }.map(\.id)
    }

    /// The configuration after the change; nil for a transfer, and for the promotion of a peer that is no member.
    private func target(of change: MemberChange) -> Configuration? {
        let current = raft.configuration
        switch change {
        case .addLearner(let peer):
            return Configuration(
                voters: current.voters, learners: current.learners + [peer], witness: current.witness)
        case .addWitness(let peer):
            return Configuration(voters: current.voters, learners: current.learners + [peer], witness: peer)
        case .promote(let peer):
            guard current.contains(peer) else { return nil }
            // The same change removes the voters that this peer replaces.
            let replaced = replaced(by: peer)
            return Configuration(
                voters: current.voters.filter { !replaced.contains($0) } + [peer],
                learners: current.learners.filter { $0 != peer }, witness: current.witness)
        case .remove(let peer):
            return Configuration(
                voters: current.voters.filter { $0 != peer }, learners: current.learners.filter { $0 != peer },
                witness: current.witness)
        case .transfer: return nil
        }
    }
}
