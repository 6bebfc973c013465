// Members with emptied disks beside one with all data, each `tern kv` in a process of its own: they never found an
// empty cluster, and every acknowledged write is there afterwards.
import Glibc
import TestSupport
import Testing

@Suite(
    .serialized, .enabled(if: Members.isPossible, "needs the program beside the tests and etcdctl"),
    .timeLimit(.minutes(10)))
struct EmptiedDiskTests {
    private static let names = ["a", "b", "c"]

    /// How the third member is kept from answering while the other two start.
    enum Absence: CaseIterable { case paused, down }

    private func withKeys(_ body: (Members) async throws -> Void) async throws {
        let members = Members(Self.names)
        defer { members.end() }
        for name in Self.names { members.start(name) }
        for name in Self.names { try #require(members.isServing(name), "\(members.log(name))") }
        try #require(members.knowEachOther)
        for i in 0..<5 { _ = members.etcdctl("a", "put k/\(i) v\(i)") }
        try await body(members)
    }

    /// b and c start with empty disks and their old flags while a, which has all data, does not answer.
    private func startEmptied(_ members: Members, _ absence: Absence, data: String? = nil) async throws {
        let whole = data ?? members.data("a")
        for name in ["b", "c"] {
            members.kill(name, "KILL")
            _ = Shell.run("rm -rf \(members.data(name)) \(members.folder)/new-\(name)")
        }
        if absence == .paused { members.signal("a", "STOP") } else { members.kill("a", "KILL") }
        for name in ["b", "c"] { members.start(name) }
        for name in ["b", "c"] {
            try await eventually("\(name) answers, \(members.log(name))") { members.isUp(name) }
        }
        for name in ["b", "c"] {
            #expect(members.etcdctl(name, "--command-timeout=1s put k/lost v").contains("[exit "))
        }
        if absence == .paused { members.signal("a", "CONT") } else { members.start("a", data: whole) }
        for name in ["b", "c"] {
            try await eventually("a refuses \(name), \(members.log(name))") {
                let log = members.log(name)
                return log.contains("took part in the cluster before") || log.contains("has data of another cluster")
            }
        }
        #expect(!members.hasEnded("a"), "\(members.log("a"))")
        for name in ["b", "c"] {
            #expect(members.etcdctl(name, "--command-timeout=1s put k/lost v").contains("[exit "))
        }
        // All of its data, committed or not, as a recovery would keep them.
        members.kill("a")
        let kept = members.tern("member recover --data-dir \(whole) --name a")
        #expect(kept.contains("kept:  5 keys"), "\(kept)")
    }

    @Test(arguments: Absence.allCases)
    func `two members with emptied disks found no cluster beside one with data`(_ absence: Absence) async throws {
        try await withKeys { members in
            try await startEmptied(members, absence)
            for name in ["b", "c"] { #expect(members.log(name).contains("took part in the cluster before")) }
        }
    }

    @Test(arguments: Absence.allCases)
    func `two members with emptied disks found no cluster after a restore`(_ absence: Absence) async throws {
        try await withKeys { members in
            _ = members.tern("snapshot save snap --endpoint \(members.client("a"))")
            for name in Self.names {
                members.kill(name, "KILL")
                let restored = members.tern(
                    "snapshot restore snap --name \(name) --data-dir new-\(name) --initial-cluster "
                        + members.cluster(Self.names))
                try #require(!restored.contains("[exit "), "\(restored)")
                members.start(name, data: "\(members.folder)/new-\(name)")
            }
            for name in Self.names { try #require(members.isServing(name), "\(members.log(name))") }
            try await startEmptied(members, absence, data: "\(members.folder)/new-a")
            #expect(members.log("b").contains("has data of another cluster"), "\(members.log("b"))")
        }
    }

    @Test func `members with emptied disks found no cluster beside a recovered one`() async throws {
        try await withKeys { members in
            for name in Self.names { members.kill(name, "KILL") }
            let done = members.tern("member recover --data-dir a --name a --accept-data-loss")
            try #require(done.contains("done: revision"), "\(done)")
            members.start("a")
            try #require(members.isServing("a"), "\(members.log("a"))")
            try await startEmptied(members, .paused)
            members.start("a")
            try #require(members.isServing("a"), "\(members.log("a"))")
        }
    }
}
