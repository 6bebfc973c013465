// Files that are deleted, replaced or unmounted under running members, each a `tern kv` in a process of its own. After
// the members are killed, a restart must find every acknowledged write.
import Glibc
import TestSupport
import Testing

@Suite(
    .serialized, .enabled(if: Members.isPossible, "needs the program beside the tests and etcdctl"),
    .timeLimit(.minutes(10)))
struct LostFilesTests {
    private static let restored = "written again from memory"
    private static let mayMount = Shell.succeeds("unshare -m mount -t tmpfs none /mnt")

    /// Each is a command for the data directory `$d`, of which `$d.old` is an earlier copy.
    enum Mishap: String, CaseIterable {
        case emptied = "find $d -mindepth 1 -delete"
        case removed = "rm -r $d"
        case logDeleted = "rm $d/raft.log/*.log"
        case stateDeleted = "rm $d/state.sqlite-wal $d/identity"
        case walEmptied = "truncate -s 0 $d/state.sqlite-wal"
        case stateShortened = "truncate -s 1 $d/state.sqlite $d/state.sqlite-wal"
        case replaced = "mv $d $d.moved && mv $d.old $d"
        case overwritten = "cp -a $d.old/. $d"
    }

    private func start(_ members: Members) throws {
        for name in members.names { members.start(name) }
        for name in members.names { try #require(members.isServing(name), "\(members.log(name))") }
    }

    private func put(_ key: String, _ members: Members) {
        #expect(members.etcdctl("a", "put k/\(key) v").hasPrefix("OK"))
    }

    private func requireAfterCrash(_ keys: [String], _ members: Members) async throws {
        for name in members.names { members.kill(name, "KILL") }
        for name in members.names { members.start(name) }
        for name in members.names {
            try await eventually("\(name) serves, \(members.log(name))") { members.isServing(name) }
            let found = members.etcdctl(name, "get k/ --prefix --keys-only").split(separator: "\n")
            #expect(found.sorted() == keys.map { "k/\($0)"[...] }.sorted())
        }
    }

    @Test(arguments: Mishap.allCases)
    func `members that all lose their files write them again, and lose no write`(_ mishap: Mishap) async throws {
        let members = Members(["a", "b", "c"])
        defer { members.end() }
        try start(members)
        put("first", members)
        for name in members.names { _ = Shell.run("d=\(members.data(name)); cp -a $d $d.old") }
        put("second", members)
        // An overwritten log is noticed if the copy is older than the last check.
        if mishap == .overwritten { try await Task.sleep(for: .seconds(4)) }
        for name in members.names { try #require(Shell.succeeds("d=\(members.data(name)); \(mishap.rawValue)")) }
        put("meanwhile", members)
        for name in members.names {
            try await eventually("\(name) has its files") { members.log(name).contains(Self.restored) }
        }
        put("after", members)
        #expect(members.names.allSatisfy { !members.hasEnded($0) })
        if mishap == .replaced { #expect(Shell.succeeds("test -s \(members.data("a"))/replaced/state.sqlite")) }
        try await requireAfterCrash(["first", "second", "meanwhile", "after"], members)
    }

    @Test(arguments: ["rm -r target", "rm target/raft.log/spare-*"])
    func `a member whose files are deleted behind a link under large writes keeps running`(_ harm: String) async throws
    {
        let members = Members(["a"])
        defer { members.end() }
        try #require(Shell.succeeds("cd \(members.folder) && mkdir target && ln -s $PWD/target \(members.data("a"))"))
        try start(members)
        let keys = (0..<12).map { "\($0)" }
        _ = Shell.run("cd \(members.folder); head -c 750000 /dev/urandom | base64 -w0 > value")
        for key in keys {
            if key == "3" { try await eventually(harm) { Shell.succeeds("cd \(members.folder) && \(harm)") } }
            #expect(members.etcdctl("a", "put k/\(key) < \(members.folder)/value").hasPrefix("OK"))
        }
        if harm.hasSuffix("target") {
            try await eventually("it has its files") { members.log("a").contains(Self.restored) }
        }
        try await requireAfterCrash(keys, members)
    }

    @Test(.enabled(if: mayMount, "needs root"))
    func `a disk without a free inode counts as full`() async throws {
        let members = Members(["a"]), data = members.data("a")
        defer {
            members.kill("a", "KILL")
            _ = Shell.run("umount -l \(data)")
            members.end()
        }
        try #require(Shell.succeeds("mkdir \(data) && mount -t tmpfs -o nr_inodes=64 none \(data)"))
        try start(members)
        put("first", members)
        _ = Shell.run("cd \(data) && touch $(seq 64)")
        try await eventually("it notices") { members.log("a").contains("the disk is nearly full") }
        #expect(members.etcdctl("a", "del k/first").hasPrefix("1"))
    }

    @Test(.enabled(if: mayMount, "needs root"))
    func `an unmounted store waits for its disk, also after a restart, and leaves the one below empty`() async throws {
        let members = Members(["a"]), (disk, data) = (members.folder + "/disk", members.data("a"))
        defer {
            members.kill("a", "KILL")
            _ = Shell.run("umount -l \(data); umount -l \(disk)")
            members.end()
        }
        let mount = "mount --bind \(disk) \(data)"
        try #require(Shell.succeeds("mkdir \(disk) \(data) && mount -t tmpfs none \(disk) && \(mount)"))
        try start(members)
        put("first", members)
        try #require(Shell.succeeds("umount -l \(data)"))
        try await eventually("it notices") { members.log("a").contains("was unmounted") }
        #expect(members.etcdctl("a", "--command-timeout=3s put k/held v").contains("[exit "))
        #expect(Shell.run("ls -A \(data)").isEmpty)
        try #require(Shell.succeeds(mount))
        put("second", members)
        #expect(!members.log("a").contains(Self.restored))

        members.kill("a", "KILL")
        try #require(Shell.succeeds("umount \(data)"))
        members.start("a")
        try await eventually("it waits") { members.log("a").contains("waits for the disk at \(data)") }
        #expect(Shell.run("ls -A \(data)").isEmpty && !members.isUp("a"))
        try #require(Shell.succeeds(mount))
        try await eventually("it serves") { members.isServing("a") }
        try await requireAfterCrash(["first", "held", "second"], members)
    }
}
