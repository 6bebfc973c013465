// Two of three members start from old copies of their directories, and the third one returns.
import Glibc
import KVCore
import KVDisk
import KVReplica
import Raft
import Synchronization
import TestSupport
import Testing

@Suite struct ForkedMemberTests {
    @Test func `a member whose leader went back in time ends, stays stopped and keeps its writes`() async throws {
        let ends = Mutex<[PeerID: String]>([:])
        let cluster = Cluster(3, isSteady: true) { configuration in
            let id = configuration.id
            configuration.fatal = { reason in ends.withLock { $0[id] = reason } }
        }
        func run(writing value: String) async throws {
            try await cluster.startAll()
            for _ in 0..<10 { _ = try await cluster.leader().propose(put("a", value)) }
            for replica in cluster.replicas { try await replica.barrier() }
            for address in cluster.addresses.reversed() { await cluster.stop(address.id) }
        }
        func inDirectory(_ command: String) throws {
            let shell = try #require(popen("cd \(cluster.directory) && \(command)", "r"))
            try #require(pclose(shell) == 0)
        }
        try await run(writing: "copied")
        try inDirectory("mkdir old && cp -a m1 m2 old")
        try await run(writing: "forgotten")
        try inDirectory("rm -r m1 m2 && mv old/m1 old/m2 .")

        let third = PeerID(3)
        for address in cluster.addresses.prefix(2) { try await cluster.start(address.id) }
        let first = try #require(cluster[PeerID(1)])
        // A later term of the third member can depose the first one.
        func campaign(until isDone: () -> Bool) async throws -> Bool {
            if first.status.role != .leader { await first.campaign() }
            try await Task.sleep(for: .milliseconds(500))
            return isDone()
        }
        try await eventually("the first member leads") { try await campaign { first.status.role == .leader } }
        _ = try await first.propose(put("a", "new"))
        try await cluster.start(third)
        try await eventually("the third member ends") { try await campaign { ends.withLock { $0[third] != nil } } }
        #expect(ends.withLock { $0.count == 1 && $0[third]?.contains("two histories") == true })
        await cluster.halt(third)
        await #expect { try await cluster.start(third) } throws: { "\($0)".contains("tern member recover") }
        let kept = try StoppedStore("\(cluster.directory)/m3").machine.view.get(Key("a"))?.value
        #expect(kept == Array("forgotten".utf8))
        await cluster.end()
    }

    @Test func `a member keeps its writes when the leader's log begins after them, also after a restart`() async throws
    {
        let ends = Mutex<[PeerID: String]>([:])
        let cluster = Cluster(3) { configuration in
            let id = configuration.id
            configuration.fatal = { reason in ends.withLock { $0[id] = reason } }
            configuration.checkpointMilliseconds = 4
            configuration.logTailEntries = 1
        }
        let all = cluster.addresses.map(\.id), back = Array(all.prefix(2)), third = all[2]
        func run(_ members: [PeerID], writing value: String, count: Int) async throws {
            for id in members { try await cluster.start(id) }
            let writer = try #require(cluster[members[0]])
            for _ in 0..<count { _ = try await writer.propose(put("a", value)) }
            for replica in cluster.replicas { try await replica.barrier() }
        }
        func stopAll() async { for id in all { await cluster.stop(id) } }
        try await run(all, writing: "copied", count: 1)
        await stopAll()
        #expect(Shell.run("cd \(cluster.directory) && mkdir old && cp -a m1 m2 old") == "")
        try await run(all, writing: "forgotten", count: 3)
        await stopAll()
        #expect(Shell.run("cd \(cluster.directory) && rm -r m1 m2 && mv old/m1 old/m2 . && mkdir m3.forked") == "")
        let forgotten = try StoppedStore("\(cluster.directory)/m3").machine.appliedIndex
        try await run(back, writing: "new", count: Int(forgotten.rawValue) + 5)
        try await eventually("both logs begin after the forgotten writes") {
            await stopAll()
            let bases = try back.map { try ReplicaDisk(path: "\(cluster.directory)/m\($0)", initial: .empty).log.base }
            try await run(back, writing: "new", count: 5)
            return bases.allSatisfy { $0.index > forgotten }
        }

        try await cluster.start(third)
        try await eventually("the third member ends") { ends.withLock { $0[third] != nil } }
        // The name of the remedy's first choice is taken.
        #expect(ends.withLock { $0.count == 1 && $0[third]?.contains("/m3.forked-2.") == true })
        _ = try await #require(cluster[back[0]]).propose(put("a", "served"))
        await cluster.halt(third)
        #expect(
            try StoppedStore("\(cluster.directory)/m3").machine.view.get(Key("a"))?.value == Array("forgotten".utf8))
        await cluster.end()
    }
}
