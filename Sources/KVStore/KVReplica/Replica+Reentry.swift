// How a member that lost its disk is added again while a majority is intact: as a learner with a new ID. Once it has
// caught up it is promoted, and its earlier ID is removed in the same change (`ReplicaCore.replaced`).
import KVCore
import Logging
import Raft
import Synchronization

extension Replica {
    /// Adds a member that has lost its data as a new learner. `peer` is the member's old ID, or the ID derived from its
    /// flags.
    func readmit(_ peer: PeerID) async -> PeerReentryAnswer {
        guard readmitting.withLock({ $0.insert(peer).inserted }) else { return .refused("it is being added already") }
        defer { readmitting.withLock { _ = $0.remove(peer) } }
        guard let earlier = await earlierMember(peer) else {
            return .refused("it is no member of this cluster: add it with 'tern member add'")
        }
        do throws(ProposeError) {
            try await barrier()
            // Removes learners at the same address, which are left over from earlier attempts to rejoin.
            for learner in status.members
            where learner.role == .learner && learner.host == earlier.host && learner.port == earlier.port {
                try await removeMember(learner.id)
            }
            var newMember = Member(
                id: PeerID(UInt64.random(in: 1 ..< .max)), name: earlier.name, host: earlier.host, port: earlier.port)
            newMember.clientURLs = earlier.clientURLs
            try await addMember(newMember)
            configuration.logger.notice(
                "a member that lost its disk was added again with a new ID",
                metadata: ["name": "\(earlier.name)", "old": "\(peer)", "new": "\(newMember.id)"])
            return .accepted(newMember.id)
        } catch {
            return .refused(error == .noLeader ? reportLostMajority(earlier) : "the membership change failed: \(error)")
        }
    }

    /// Finds the member with this ID. Returns nil for a removed member, which only an operator may add again.
    private func earlierMember(_ peer: PeerID) async -> Member? {
        let configured = (configuration.initialPeers + configuration.founders).first { $0.id == peer }?.member
        return await loop.call(orElse: nil) { loop in
            // `former` lists the IDs of the removed members.
            if loop.core.raft.configuration.former.contains(peer) { return nil }
            return loop.core.members.first { $0.id == peer } ?? configured
        }
    }

    /// Returns the error message for a lost majority, with the command that recovers from it. Also logs the message, at
    /// most once a minute, because the command must run on this member.
    private func reportLostMajority(_ lost: Member) -> String {
        let message = """
            \(configuration.name) has data, but no quorum of the members has: \(lost.name) lost its disk. Start the \
            members that still have their disks. If there are none, stop \(configuration.name) and run there: tern \
            member recover --data-dir \(configuration.dataDirectory) --name \(configuration.name)
            """
        let shouldLog = majorityLossLoggedAt.withLock { last in
            guard last.map({ ContinuousClock.now - $0 >= .seconds(60) }) ?? true else { return false }
            last = .now
            return true
        }
        if shouldLog { configuration.logger.critical("no quorum is left", metadata: ["what to do": "\(message)"]) }
        return message
    }
}
