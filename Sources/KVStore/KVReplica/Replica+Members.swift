// Membership changes and leadership transfer. Each operation returns when the Raft configuration shows its effect, or
// fails after a timeout. A request may be sent more than once, because repeating a completed change is harmless.
//
// The member directory is the replicated table of the members' names and addresses. It is separate from the Raft
// configuration, which has only their IDs and roles.
import KVCore
import Raft

extension Replica {
    /// The default timeout of a change.
    package static let changeSeconds: Int64 = 15
    /// The time after which a change is requested again, and how often its effect is checked meanwhile.
    private static let changeRetryMilliseconds = 200
    private static let changePollMilliseconds = 10
    /// How long a stopping leader waits for another member to lead, and how often it checks meanwhile.
    private static let handOverMilliseconds = 500
    private static let handOverPollMilliseconds = 5

    /// The members as the last published `status` shows them. Unlike `directory()`, it does not wait for the loop.
    package func members() -> [ReplicaMember] { status.members }

    /// Adds a learner: it receives everything and does not vote.
    package func addMember(_ peer: PeerAddress) async throws(ProposeError) { try await addMember(peer.member) }

    /// Adds a member, given its whole directory entry, as a learner or a witness.
    /// A witness votes but stores no keys.
    package func addMember(_ member: Member, isWitness: Bool = false) async throws(ProposeError) {
        _ = try await execute(.setMember(member))
        let change = isWitness ? MemberChange.addWitness(member.id) : .addLearner(member.id)
        try await requestUntilDone(change) { $0.core.committedConfiguration.contains(member.id) }
    }

    /// Changes a member's directory entry.
    package func updateMember(_ member: Member) async throws(ProposeError) {
        _ = try await execute(.setMember(member))
        await waitUntilPublished()
    }

    /// The entries of the replicated member directory only.
    package func replicatedMembers() async -> [Member] { await loop.call(orElse: []) { $0.core.state.sortedMembers } }

    /// The members with their addresses: the entries of the replicated directory, or else the configured ones.
    package func directory() async -> [Member] { await loop.call(orElse: []) { $0.core.members } }

    /// Makes a learner that has caught up a voter.
    package func promoteMember(_ peer: PeerID, seconds: Int64 = changeSeconds) async throws(ProposeError) {
        try await requestUntilDone(.promote(peer), seconds: seconds) { loop in
            let configuration = loop.core.committedConfiguration
            return configuration.isVoter(peer) && !configuration.isJoint
        }
    }

    /// Removes a voter or learner, and then its directory entry.
    package func removeMember(_ peer: PeerID) async throws(ProposeError) {
        let isSelf = peer == configuration.id
        try await requestUntilDone(.remove(peer)) { loop in
            // A member that removes itself may never learn of the commit, so it checks its uncommitted configuration.
            let members = isSelf ? loop.core.raft.configuration : loop.core.committedConfiguration
            return !members.contains(peer)
        }
        _ = try await execute(.removeMember(peer))
        await waitUntilPublished()
    }

    /// Transfers leadership to `peer` or, if that is nil, to the voter with the longest log. Returns when the new
    /// leader is known.
    package func transferLeadership(to peer: PeerID?) async throws(ProposeError) {
        let oldLeader = status.leader
        try await requestUntilDone(.transfer(peer)) { loop in
            guard let leader = loop.core.raft.leader else { return false }
            return peer.map { leader == $0 } ?? (leader != oldLeader)
        }
    }

    /// Repeats the request until its effect is visible.
    private func requestUntilDone(
        _ change: MemberChange, seconds: Int64 = changeSeconds, _ isDone: @escaping @Sendable (ReplicaLoop) -> Bool
    ) async throws(ProposeError) {
        let deadline = ContinuousClock.now + .seconds(seconds)
        var wasRequested = false
        while ContinuousClock.now < deadline {
            // The answer is nil if the change is done. `orElse` is the result if the replica has stopped.
            let answer: MemberChangeAnswer? = await loop.call(orElse: .impossible) { loop in
                if isDone(loop) { return nil }
                // `processOutputs` sends the messages and saves the entries that the request produces.
                defer { loop.processOutputs() }
                return loop.core.request(change)
            }
            guard let answer else { return await waitUntilPublished() }
            // `ProposeError` has no case for a refused change, so `noLeader` stands for "not executed" here.
            if answer == .impossible { throw loop.isMailboxClosed ? .stopped : .noLeader }
            if answer == .begun || answer == .forwarded { wasRequested = true }
            for _ in 0..<(Self.changeRetryMilliseconds / Self.changePollMilliseconds) {
                do { try await Task.sleep(for: .milliseconds(Self.changePollMilliseconds)) } catch {
                    throw wasRequested ? .unknownOutcome : .noLeader
                }
                if await loop.call(orElse: false, isDone) { return await waitUntilPublished() }
            }
        }
        throw wasRequested ? .unknownOutcome : .noLeader
    }

    /// Waits until `members()` and `status` show all earlier changes. The loop publishes them at the end of each round.
    private func waitUntilPublished() async { await loop.call(orElse: ()) { _ in } }

    /// Before a graceful shutdown, transfers leadership to another voter, if there is one.
    func handOverLeadership() async {
        let isNeeded = await loop.call(orElse: false) { loop in
            guard loop.core.raft.isLeader, loop.core.raft.configuration.voters.count > 1 else { return false }
            defer { loop.processOutputs() }
            return loop.core.request(.transfer(nil)) == .begun
        }
        guard isNeeded else { return }
        for _ in 0..<(Self.handOverMilliseconds / Self.handOverPollMilliseconds) {
            if await loop.call(orElse: true, { !$0.core.raft.isLeader }) { break }
            do { try await Task.sleep(for: .milliseconds(Self.handOverPollMilliseconds)) } catch { break }
        }
        // Waits briefly to learn the new leader, so that this member's pending proposals are forwarded to it.
        do { try await Task.sleep(for: .milliseconds(20)) } catch { return }
    }
}
