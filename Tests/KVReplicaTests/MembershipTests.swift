// Membership and leadership: hand-over, fences, members that join and leave, TLS between peers, leases.
import Glibc
import KVCore
import KVReplica
import NetPKI
import Raft
import Synchronization
import TestSupport
import Testing

@Suite(.serialized) struct MembershipTests {
    @Test func `a planned stop of the leader fails no request`() async throws {
        let cluster = Cluster(3)
        try await cluster.startAll()
        let old = try await cluster.leader()
        let survivor = try #require(cluster.replicas.first { $0 !== old })
        let worst = try await withThrowingTaskGroup(of: Duration.self) { group in
            group.addTask {
                var worst = Duration.zero
                for i in 0..<300 {
                    let began = ContinuousClock.now
                    _ = try await survivor.propose(put("k\(i)", "v"))
                    worst = max(worst, ContinuousClock.now - began)
                }
                return worst
            }
            try await Task.sleep(for: .milliseconds(50))
            await cluster.stop(old.configuration.id)
            return try await group.next() ?? .zero
        }
        print("slowest write across a planned hand-over:", worst)
        #expect(survivor.view().keyCount == 300)
        await cluster.end()
    }

    @Test func `a member that was added or changed is listed when the call returns`() async throws {
        let cluster = Cluster(1)
        try await cluster.startAll()
        let replica = try await cluster.leader()
        for number in 10..<40 as Range<UInt64> {
            var member = Member(id: PeerID(number), name: "x", host: "127.0.0.1", port: 1)
            member.staysLearner = true
            try await replica.addMember(member)
            #expect(replica.members().contains { $0.id == member.id })
            member.port = 2
            try await replica.updateMember(member)
            #expect(replica.members().first { $0.id == member.id }?.port == 2)
            try await replica.removeMember(member.id)
            #expect(!replica.members().contains { $0.id == member.id })
        }
        await cluster.end()
    }

    @Test func `a change of a member's client address does not close connections to it`() async throws {
        let cluster = Cluster(3, isSteady: true) { $0.helloMilliseconds = 60_000 }
        try await cluster.startAll()
        _ = try await cluster.leader()
        try await eventually("all are connected") {
            cluster.replicas.allSatisfy { $0.status.counters.connectionsTotal >= 2 }
        }
        let before = cluster.replicas.map(\.status.counters.connectionsTotal)
        // The leader itself adds the first members to the list, perhaps after this point.
        try await eventually("all members know the client addresses") {
            for address in cluster.addresses {
                let member = Member(
                    id: address.id, name: address.name, host: address.host, port: address.port,
                    clientURLs: ["http://\(address.name)"])
                try await cluster.leader().updateMember(member)
            }
            return cluster.replicas.allSatisfy { $0.members().allSatisfy { !$0.clientURLs.isEmpty } }
        }
        for replica in cluster.replicas { _ = try await replica.propose(put("a", "\(replica.configuration.id)")) }
        #expect(cluster.replicas.map(\.status.counters.connectionsTotal) == before)
        await cluster.end()
    }

    @Test func `the leader's first member list does not overwrite a member's own entry`() async throws {
        for _ in 0..<20 {
            let cluster = Cluster(3)
            try await cluster.startAll()
            await withTaskGroup { group in
                for replica in cluster.replicas {
                    group.addTask { await replica.completeJoin(clientURLs: ["http://\(replica.configuration.name)"]) }
                }
            }
            // This write is committed after all that were on their way.
            _ = try await cluster.leader().propose(put("a", "1"))
            let leader = try await cluster.leader()
            try await leader.barrier()
            let entered = await leader.directory()
            #expect(entered.map(\.clientURLs) == cluster.addresses.map { ["http://\($0.name)"] })
            await cluster.end()
        }
    }

    @Test func `a write with the fence of a past term has no effect`() async throws {
        let cluster = Cluster(3, isSteady: true)
        try await cluster.startAll()
        let leader = try await cluster.leader()
        let term = leader.status.term
        _ = try await leader.propose(put("a", "1"), fence: term)
        try await leader.transferLeadership(to: nil)
        await #expect(throws: ProposeError.fenced) { try await leader.propose(put("a", "2"), fence: term) }
        try await leader.barrier()
        #expect(leader.view().get(Key("a"))?.value == Array("1".utf8))
        await cluster.end()
    }

    @Test func `leadership is announced only once earlier leaders' writes are visible`() async throws {
        let cluster = Cluster(3, isSteady: true)
        try await cluster.startAll()
        let seen = Mutex<[Revision]>([])
        for replica in cluster.replicas {
            replica.onLeadership { news in
                if case .leading = news { seen.withLock { $0.append(replica.view().revision) } }
            }
        }
        var last = Revision(1)
        for i in 0..<5 {
            for j in 0..<20 { last = try await cluster.replicas[j % 3].propose(put("k\(i)-\(j)", "v")).revision }
            let before = seen.withLock { $0.count }
            try await cluster.leader().transferLeadership(to: nil)
            try await eventually("a new leader is announced") { seen.withLock { $0.count } > before }
            #expect(seen.withLock { $0.last ?? .zero } >= last)
        }
        await cluster.end()
    }

    @Test func `a lease ends with its keys, and not too early`() async throws {
        let cluster = Cluster(1)
        try await cluster.start(PeerID(1))
        let replica = try #require(cluster[PeerID(1)])
        let (lease, renewed) = try await renewedLease(replica)
        try await eventually("it ends") { replica.view().get(Key("leased")) == nil }
        #expect(ContinuousClock.now - renewed > .milliseconds(900))
        await #expect(throws: ProposeError.refused(.leaseNotFound)) { try await replica.keepAlive(lease) }
        await cluster.end()
    }

    /// A lease of one second with a key, renewed late in its life, and the time at which the renewal was requested. If
    /// a delayed thread lets the lease end before that, it begins again.
    private func renewedLease(_ replica: Replica) async throws -> (LeaseID, ContinuousClock.Instant) {
        while true {
            let lease = try await replica.grantLease(.none, ttlSeconds: 1).id
            do throws(ProposeError) {
                _ = try await replica.propose(Txn(success: [.put(Key("leased"), [1], lease: lease)]))
                usleep(600_000)
                let asked = ContinuousClock.now
                #expect(try await replica.keepAlive(lease) == 1)
                return (lease, asked)
            } catch { guard error == .refused(.leaseNotFound) else { throw error } }
        }
    }

    @Test func `a learner is added, promoted and removed`() async throws {
        let cluster = Cluster(3, isSteady: true)
        try await cluster.startAll()
        let leader = try await cluster.leader()
        for i in 0..<50 { _ = try await leader.propose(put("k\(i)", "v")) }
        let address = PeerAddress(id: PeerID(4), name: "m4", host: "127.0.0.1", port: FreePort.take())
        var configuration = ReplicaConfiguration(
            dataDirectory: cluster.directory + "/m4", id: address.id, name: "m4", clusterID: 7,
            initialPeers: cluster.addresses + [address], listenHost: "127.0.0.1", listenPort: address.port, tls: nil)
        configuration.joins = true
        configuration.silence()
        configuration.holdPatiently()
        let joiner = try Replica(configuration)
        try await joiner.start()
        let follower = try #require(cluster.replicas.first { $0 !== leader })
        try await follower.addMember(address)
        try await eventually("the learner has everything") { joiner.view().keyCount == 50 }
        try await follower.promoteMember(address.id)
        _ = try await joiner.propose(put("from-4", "v"))
        try await eventually("four voters") { follower.members().filter { $0.role == .voter }.count == 4 }
        try await follower.removeMember(address.id)
        try await eventually("three voters") { follower.members().count == 3 }
        _ = try await leader.propose(put("after", "v"))
        await joiner.halt()
        await cluster.end()
    }

    @Test func `a member catches up under a leader that was added while it was away`() async throws {
        let cluster = Cluster(3, isSteady: true)
        try await cluster.startAll()
        let first = try await cluster.leader()
        _ = try await #require(cluster[PeerID(3)]).propose(put("before", "v"))
        await cluster.halt(PeerID(3))
        let address = PeerAddress(id: PeerID(4), name: "m4", host: "127.0.0.1", port: FreePort.take())
        var configuration = ReplicaConfiguration(
            dataDirectory: cluster.directory + "/m4", id: address.id, name: "m4", clusterID: 7,
            initialPeers: cluster.addresses + [address], listenHost: "127.0.0.1", listenPort: address.port, tls: nil)
        configuration.joins = true
        configuration.silence()
        configuration.holdPatiently()
        configuration.leadSteadily()
        let joiner = try Replica(configuration)
        try await joiner.start()
        try await first.addMember(address)
        await joiner.completeJoin(clientURLs: [])
        // A steady cluster does not repeat an election whose messages were lost.
        try await eventually("the joiner has a link to both others") {
            cluster.replicas.allSatisfy { other in
                other.metrics.peer(address.id)?.isLinked == true
                    && joiner.metrics.peer(other.configuration.id)?.isLinked == true
            }
        }
        for replica in cluster.replicas + [joiner] { _ = try await replica.propose(put("before", "v")) }
        try await first.transferLeadership(to: address.id)
        _ = try await joiner.propose(put("after", "v"))
        try await cluster.start(PeerID(3))
        try await eventually("the returned member has both keys") { cluster[PeerID(3)]?.view().keyCount == 2 }
        #expect(joiner.status.role == .leader)
        await joiner.halt()
        await cluster.end()
    }

    @Test func `a member that returns does not undo changes to its own entry`() async throws {
        let cluster = Cluster(3, isSteady: true) { configuration in
            configuration.logTailEntries = 16
            configuration.checkpointMilliseconds = 30
        }
        try await cluster.startAll()
        let leader = try await cluster.leader()
        let id = try #require(cluster.replicas.first { $0 !== leader }).configuration.id
        for i in 0..<20 { _ = try await leader.propose(put("k\(i)", "v")) }
        await cluster.halt(id)
        let moved = FreePort.take()
        let known = try #require(await leader.directory().first { $0.id == id })
        try await leader.updateMember(Member(id: id, name: known.name, host: known.host, port: moved))
        for i in 0..<600 {
            _ = try await leader.propose(put("key-\(i % 300)", String(repeating: "x", count: 2000)))
            if i % 100 == 0 { try await Task.sleep(for: .milliseconds(100)) }
        }
        try await eventually("the log is compacted") { await leader.compactedLogIndex() > LogIndex(200) }
        var configuration = ReplicaConfiguration(
            dataDirectory: cluster.directory + "/" + known.name, id: id, name: known.name, clusterID: 7,
            initialPeers: cluster.addresses, listenHost: known.host, listenPort: moved, tls: nil)
        configuration.silence()
        configuration.holdPatiently()
        let back = try Replica(configuration)
        try await back.start()
        await back.completeJoin(clientURLs: ["http://new"])
        for replica in cluster.replicas + [back] {
            try await replica.barrier()
            let entry = try #require(await replica.directory().first { $0.id == id })
            #expect(entry.port == moved && entry.clientURLs == ["http://new"])
        }
        #expect(back.view().keyCount == 320)
        await back.halt()
        await cluster.end()
    }

    @Test func `peers speak mutual TLS and refuse a stranger's certificate`() async throws {
        let authority = try CertificateAuthority.make(commonName: "store")
        let stranger = try CertificateAuthority.make(commonName: "other")
        func issue(_ id: UInt64, _ issuer: CertificateAuthority) throws -> PeerTLS {
            let issued = try issuer.issue(
                CertificateSpec(commonName: "m\(id)", ipAddresses: ["127.0.0.1"], usages: [.server, .client]))
            return PeerTLS(
                certificatePEM: issued.certificatePEM, keyPEM: issued.keyPEM, authorityPEM: authority.certificatePEM)
        }
        var tls: [PeerID: PeerTLS] = [:]
        for id: UInt64 in 1...3 { tls[PeerID(id)] = try issue(id, authority) }
        let foreign = try issue(3, stranger)
        // A cluster begins with certificates that all accept; the third comes back with another one.
        let isForeign = Atomic<Bool>(false)
        let cluster = Cluster(3, isSteady: true, tls: tls) { configuration in
            if configuration.id == PeerID(3), isForeign.load(ordering: .relaxed) { configuration.tls = foreign }
        }
        try await cluster.startAll()
        let leader = try await cluster.leader()
        let term = leader.status.term
        await cluster.halt(PeerID(3))
        isForeign.store(true, ordering: .relaxed)
        try await cluster.start(PeerID(3))
        for i in 0..<20 {
            _ = try await leader.propose(put("k\(i)", "v"))
            await cluster[PeerID(3)]?.campaign()
        }
        try await eventually("both have all") {
            cluster[PeerID(1)]?.view().keyCount == 20 && cluster[PeerID(2)]?.view().keyCount == 20
        }
        #expect(cluster[PeerID(3)]?.view().keyCount == 0)
        #expect(leader.status.role == .leader && leader.status.term == term)
        #expect(cluster[PeerID(2)]?.status.term == term)
        await cluster.end()
    }

    @Test func `without a majority a write is held, then refused, and old state is still read`() async throws {
        let cluster = Cluster(3) { $0.holdMilliseconds = 400 }
        try await cluster.startAll()
        let leader = try await cluster.leader()
        let keeper = try #require(cluster.replicas.first { $0 !== leader })
        // The short time limit may end while the other members' threads are delayed.
        try await eventually("it is written and seen") {
            do {
                _ = try await leader.propose(put("a", "1"))
                try await keeper.barrier()
            } catch { return false }
            return true
        }
        for replica in cluster.replicas where replica !== keeper { await cluster.halt(replica.configuration.id) }
        try await eventually("nobody leads") { keeper.status.leader == nil }
        await #expect(throws: ProposeError.noLeader) { try await keeper.propose(put("a", "2")) }
        await #expect(throws: ProposeError.noLeader) { try await keeper.barrier() }
        #expect(keeper.view().get(Key("a"))?.value == Array("1".utf8))
        await cluster.end()
    }
}
