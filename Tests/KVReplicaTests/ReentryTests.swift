// A member that lost its disk asks to join again: under a new ID, in the place of its old one, and only if a majority
// agrees.
import Glibc
import KVCore
import KVReplica
import NIOPosix
import Raft
import TestSupport
import Testing

@Suite(.serialized) struct ReentryTests {
    private let group = MultiThreadedEventLoopGroup.singleton

    private func ask(_ cluster: Cluster, about member: PeerID, through peer: PeerID) async throws -> PeerReentryAnswer {
        let address = try #require(cluster.addresses.first { $0.id == peer })
        return try await PeerReentry(cluster: 7, member: member).ask(
            host: address.host, port: address.port, tls: nil, group: group)
    }

    /// Starts in the place of `old` with an empty directory, and returns when it votes.
    private func reenter(_ cluster: Cluster, _ old: PeerAddress, as number: PeerID) async throws -> Replica {
        let me = PeerAddress(id: number, name: old.name, host: old.host, port: old.port)
        var configuration = ReplicaConfiguration(
            dataDirectory: cluster.directory + "/\(old.name)-\(number)", id: number, name: old.name, clusterID: 7,
            initialPeers: cluster.addresses.filter { $0.id != old.id } + [me], listenHost: old.host,
            listenPort: old.port, tls: nil)
        configuration.joins = true
        configuration.silence()
        configuration.holdPatiently()
        let replica = try Replica(configuration)
        try await replica.start()
        await replica.completeJoin(clientURLs: [])
        return replica
    }

    @Test func `a member that lost its disk replaces its old ID in one change`() async throws {
        let cluster = Cluster(3, isSteady: true)
        try await cluster.startAll()
        let leader = try await cluster.leader()
        for i in 0..<20 { _ = try await leader.propose(put("k\(i)", "v")) }
        let old = try #require(cluster.addresses.last), through = cluster.addresses[1].id
        await cluster.halt(old.id)
        guard case .accepted(let number) = try await ask(cluster, about: old.id, through: through) else {
            Issue.record("it was refused")
            return await cluster.end()
        }
        #expect(number != old.id)
        let replica = try await reenter(cluster, old, as: number)
        #expect(replica.view().keyCount == 20)
        try await eventually("the old ID is gone") {
            leader.members().map(\.id) == [cluster.addresses[0].id, through, number].sorted()
                && leader.members().allSatisfy { $0.role == .voter }
        }
        // It counts as a voter: two of the three members are a majority.
        await cluster.halt(through)
        _ = try await leader.propose(put("after", "v"))
        // It loses its disk a second time, before it has started under its new ID.
        await replica.halt()
        try await cluster.start(through)
        for _ in 0..<2 {
            let answer = try await ask(cluster, about: number, through: through)
            guard case .accepted(let next) = answer else { throw TestFailure("\(answer)") }
            #expect(leader.members().filter { $0.role == .learner }.map(\.id) == [next])
        }
        await cluster.end()
    }

    @Test func `without a majority it is refused, with the command that is left`() async throws {
        let cluster = Cluster(3) { $0.holdMilliseconds = 300 }
        try await cluster.startAll()
        _ = try await cluster.leader().propose(put("k", "v"))
        let ids = cluster.addresses.map(\.id)
        try await eventually("the first member has it") { cluster[ids[0]]?.view().keyCount == 1 }
        for id in ids.dropFirst() { await cluster.halt(id) }
        try await eventually("nobody leads") { cluster[ids[0]]?.status.leader == nil }
        guard case .refused(let why) = try await ask(cluster, about: ids[1], through: ids[0]) else {
            Issue.record("it was accepted")
            return await cluster.end()
        }
        #expect(why.contains("tern member recover --data-dir \(cluster.directory)/m1 --name m1"), "\(why)")
        #expect(cluster[ids[0]]?.view().keyCount == 1)
        await cluster.end()
    }

    @Test func `a member that was removed stays out until it is added`() async throws {
        let cluster = Cluster(3, isSteady: true)
        try await cluster.startAll()
        let ids = cluster.addresses.map(\.id)
        try await cluster.leader().removeMember(ids[2])
        await cluster.halt(ids[2])
        let answer = try await ask(cluster, about: ids[2], through: ids[1])
        guard case .refused(let why) = answer else { throw TestFailure("\(answer)") }
        #expect(why.contains("tern member add"))
        await cluster.end()
    }
}
