// A voter that returns with an empty disk has lost its votes and the entries that it acknowledged. It must not vote
// under its old ID again; a member that starts for the first time must.
import Glibc
import KVCore
import KVReplica
import Raft
import Synchronization
import TestSupport
import Testing

/// The reasons for which members ended.
private final class Ends: Sendable {
    private let reasons = Mutex<[PeerID: String]>([:])
    subscript(_ peer: PeerID) -> String? { reasons.withLock { $0[peer] } }
    func note(_ peer: PeerID, _ reason: String) { reasons.withLock { $0[peer] = reason } }
}

private func cluster(_ count: Int, _ ends: Ends) -> Cluster {
    Cluster(count) { configuration in
        let id = configuration.id
        configuration.fatal = { ends.note(id, $0) }
    }
}

private func areEntered(_ cluster: Cluster) async throws {
    for replica in cluster.replicas {
        try await eventually("all are in the member list") {
            await replica.replicatedMembers().count == cluster.addresses.count
        }
    }
}

@Suite(.serialized) struct FoundingCheckTests {
    @Test func `a voter whose disk was emptied does not start again under its ID`() async throws {
        let ends = Ends(), cluster = cluster(3, ends)
        try await cluster.startAll()
        let leader = try await cluster.leader()
        let lost = try #require(cluster.replicas.first { $0 !== leader }).configuration
        _ = try await leader.propose(put("k", "v"))
        try await areEntered(cluster)
        await cluster.halt(lost.id)
        removeTree(lost.dataDirectory)
        try await cluster.start(lost.id)
        try await eventually("it ends") { ends[lost.id] != nil }
        #expect(ends[lost.id]?.contains("it took part in the cluster before") == true)
        #expect(cluster[lost.id]?.status.term == .zero)
        _ = try await leader.propose(put("k", "w"))
        await cluster.end()
    }

    @Test func `the remaining member refuses it, and no member leads without the acknowledged entries`() async throws {
        let ends = Ends(), cluster = cluster(3, ends)
        try await cluster.startAll()
        let leader = try await cluster.leader()
        _ = try await leader.propose(put("k", "v"))
        try await areEntered(cluster)
        let lost = try #require(cluster.replicas.first { $0 !== leader }).configuration
        let left = try #require(cluster.replicas.first { $0 !== leader && $0.configuration.id != lost.id })
        await cluster.halt(lost.id)
        await cluster.halt(leader.configuration.id)
        removeTree(lost.dataDirectory)
        try await cluster.start(lost.id)
        try await eventually("it ends") { ends[lost.id] != nil }
        #expect(left.status.role != .leader)
        // The member with all entries returns.
        try await cluster.start(leader.configuration.id)
        _ = try await left.propose(put("k", "w"))
        await cluster.end()
    }

    @Test func `a new cluster begins when its last member has started, and not before`() async throws {
        let ends = Ends(), cluster = cluster(3, ends)
        let ids = cluster.addresses.map(\.id)
        for id in ids.dropLast() { try await cluster.start(id) }
        try await Cluster.electTwice()
        #expect(cluster.replicas.allSatisfy { $0.status.role == .follower && $0.status.term == .zero })
        try await cluster.start(ids[2])
        _ = try await cluster.leader().propose(put("k", "v"))
        #expect(cluster.replicas.allSatisfy { ends[$0.configuration.id] == nil })
        await cluster.end()
    }

    @Test func `a member whose first start was interrupted takes part when it starts again`() async throws {
        let ends = Ends(), cluster = cluster(3, ends)
        for round in 0..<10 {
            try await cluster.startAll()
            let id = cluster.addresses[round % 3].id
            // The halt comes at any moment between its first question and its first vote.
            try await Task.sleep(for: .milliseconds(round * 4))
            await cluster.halt(id)
            try await cluster.start(id)
            try await eventually("all three have the write") {
                _ = try await cluster.leader().propose(put("k", "\(round)"))
                return cluster.replicas.allSatisfy { $0.view().keyCount == 1 }
            }
            #expect(cluster.replicas.allSatisfy { ends[$0.configuration.id] == nil })
            for address in cluster.addresses { await cluster.halt(address.id) }
            for address in cluster.addresses { removeTree(cluster.directory + "/" + address.name) }
        }
        await cluster.end()
    }

    @Test func `two members with emptied disks found no cluster while the third is down, and its data stay`()
        async throws
    {
        let ends = Ends(), cluster = cluster(3, ends)
        try await cluster.startAll()
        let whole = try await cluster.leader().configuration
        _ = try await cluster.leader().propose(put("k", "v"))
        let others = cluster.addresses.filter { $0.id != whole.id }
        for other in others { await cluster.halt(other.id) }
        // The stop saves all entries that it applied.
        await cluster.stop(whole.id)
        for other in others {
            removeTree(cluster.directory + "/" + other.name)
            try await cluster.start(other.id)
        }
        try await Cluster.electTwice()
        #expect(cluster.replicas.allSatisfy { $0.status.term == .zero && $0.status.leader == nil })
        try await cluster.start(whole.id)
        try await eventually("both are refused") { others.allSatisfy { ends[$0.id] != nil } }
        #expect(cluster[whole.id]?.view().get(Key("k"))?.value == Array("v".utf8))
        #expect(ends[whole.id] == nil)
        await cluster.end()
    }

    @Test func `a member that joined and lost its disk does not return under its ID`() async throws {
        let ends = Ends(), cluster = cluster(3, ends)
        try await cluster.startAll()
        let leader = try await cluster.leader()
        _ = try await leader.propose(put("k", "v"))
        let address = PeerAddress(id: PeerID(4), name: "m4", host: "127.0.0.1", port: FreePort.take())
        var configuration = ReplicaConfiguration(
            dataDirectory: cluster.directory + "/m4", id: address.id, name: "m4", clusterID: 7,
            initialPeers: cluster.addresses + [address], listenHost: "127.0.0.1", listenPort: address.port, tls: nil)
        configuration.joins = true
        configuration.silence()
        configuration.holdPatiently()
        configuration.fatal = { ends.note(address.id, $0) }
        try await leader.addMember(address)
        var joiner = try Replica(configuration)
        try await joiner.start()
        try await leader.promoteMember(address.id, seconds: 60)
        await joiner.halt()
        removeTree(configuration.dataDirectory)
        joiner = try Replica(configuration)
        try await joiner.start()
        try await eventually("it ends") { ends[address.id] != nil }
        #expect(joiner.status.term == .zero)
        await joiner.halt()
        await cluster.end()
    }
}
