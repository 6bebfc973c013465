// Data directories that killed processes of earlier builds left: today's program finds all their data.
import Glibc
import KVCore
import KVDisk
import Raft
import TestSupport
import Testing

@Suite struct ReleasedDataTests {
    /// The builds of which an installed master was recorded, and the revision of each one's backup.
    private static let installed: [String: Int] = ["5c295531": 279, "41be169d": 284]

    /// Opens a copy of the directory; `state` has all entries applied that follow it in the log.
    private func withDirectory(
        _ name: String, in folder: String = Released.folder, below subfolder: String = ".",
        _ body: (_ disk: ReplicaDisk, _ state: StateMachine) throws -> Void
    ) throws {
        let path = temporaryDirectory()
        defer { removeTree(path) }
        #expect(Shell.run("tar -C \(path) -xzf \(folder)/\(name).tar.gz") == "")
        let disk = try ReplicaDisk(path: "\(path)/\(subfolder)", initial: .empty)
        #expect(disk.stateDamage == nil && !disk.isNew && !disk.isStateRebuilt && disk.restored.lostThroughIndex == nil)
        var state = disk.machine
        for entry in disk.restored.entries where entry.index > state.appliedIndex { _ = state.apply(entry) }
        try body(disk, state)
    }

    /// Checks the data that `make.sh` writes into each store of `tern kv`.
    private func check(_ disk: ReplicaDisk, _ state: StateMachine) throws {
        let view = state.view
        for number in 0..<60 {
            let name = number < 10 ? "0\(number)" : "\(number)"
            let isGone = number == 7 || (50..<55).contains(number)
            let value = view.get(Key("key-\(name)"))?.value
            #expect(value == (isGone ? nil : Array("value \(name) of round 3".utf8)), "key-\(name)")
        }
        #expect(view.get(Key("last"))?.value == Array("after the checkpoint".utf8))
        #expect(view.get(Key("key-33"))?.version == 3 && view.compactRevision == Revision(100))
        #expect(state.leases.sorted.count == 2)
        for id in ["leased-1", "leased-2"] {
            let record = try #require(view.get(Key(id)))
            let lease = try #require(state.leases[record.lease])
            #expect(lease.ttlMilliseconds == 1_000_000_000_000 && String(lease.id.rawValue, radix: 16).utf8.count > 8)
        }
        let history = try disk.state.history(after: Revision(99), through: disk.machine.revision)
        #expect(history.first?.revision == Revision(100) && history.last?.revision == disk.machine.revision)
        #expect(history.first?.events.first?.previous?.value.isEmpty == false)
    }

    @Test func `a single member has its keys, leases and history`() throws {
        try withDirectory("alone") { disk, state in
            try check(disk, state)
            #expect(state.view.keyCount == 57 && state.revision == Revision(187))
            #expect(state.sortedMembers.map(\.name) == ["alone"])
            #expect(state.sortedMembers.first?.clientURLs == ["http://127.0.0.1:12379"])
        }
    }

    @Test func `one of three members has its keys, leases and history, and knows the others`() throws {
        try withDirectory("member-of-three") { disk, state in
            try check(disk, state)
            #expect(state.view.keyCount == 60 && state.view.get(Key("at-12372")) != nil)
            #expect(Set(state.sortedMembers.map(\.name)) == ["a", "b", "c"])
            #expect(disk.restored.snapshot.configuration.voters == state.sortedMembers.map(\.id))
        }
    }

    @Test func `one of three members starts with its log alone`() throws {
        let path = temporaryDirectory()
        defer { removeTree(path) }
        #expect(Shell.run("tar -C \(path) -xzf \(Released.folder)/member-of-three.tar.gz") == "")
        let folder = try ReplicaFolder(path: path, initial: .empty)
        let start = try folder.start()
        #expect(start.state == nil && start.restored.snapshot.configuration.voters.count == 3)
        #expect(try folder.readState().machine.view.get(Key("key-33")) != nil)
    }

    @Test func `the store of a master has its objects`() throws {
        try withDirectory("master-store") { _, state in
            func object(_ key: String) -> String {
                String(decoding: state.view.get(Key("/registry/\(key)"))?.value ?? [], as: UTF8.self)
            }
            #expect(object("core/configmaps/default/settings").contains("\"colour\":\"green\""))
            #expect(object("core/configmaps/default/settings").contains("\"tier\":\"front\""))
            #expect(object("core/configmaps/default/last").contains("\"after\":\"checkpoint\""))
            #expect(object("core/secrets/default/password").contains("c3dvcmRmaXNo"))
            #expect(object("apps/deployments/default/web").contains("tern.local/web:1"))
        }
    }

    @Test(arguments: installed.keys.sorted())
    func `the store of an installed master has its objects, flags, offsite settings and history`(build: String) throws {
        try withDirectory("master", in: "\(Released.folder)/../\(build)", below: "store") { _, state in
            func text(_ key: String) -> String {
                String(decoding: state.view.get(Key(key))?.value ?? [], as: UTF8.self)
            }
            #expect(text("/registry/core/configmaps/default/settings").contains("\"colour\":\"green\""))
            #expect(text("/registry/core/configmaps/default/last").contains("\"after\":\"backup\""))
            #expect(state.view.get(Key("/registry/core/secrets/default/password"))?.isEncrypted == true)
            #expect(text("/tern/config/settings").hasPrefix("{\"data\":"))
            #expect(text("/tern/offsite/settings").contains("\"rclone\":\"tern:sealed:"))
            #expect(state.view.count(.prefix(Key("/tern/history/"))) > 0)
            #expect(state.clusterVersion == EntryFormat.encryptedValues && state.sortedMembers.map(\.name) == ["m1"])
        }
    }

    @Test(
        .enabled(if: TernProgram.path != nil, "needs the program beside the tests"), arguments: installed.keys.sorted())
    func `the backup of an installed master can be restored, with its Secrets and flags`(build: String) throws {
        let revision = try #require(Self.installed[build])
        let path = temporaryDirectory()
        defer { removeTree(path) }
        let places = "--data-dir \(path)/data --config-dir \(path)/etc"
        let backup = "\(Released.folder)/../\(build)/backup.tar.gz"
        let said = Shell.run("\(TernProgram.command) restore \(backup) --rehearse \(places)")
        // The command decrypts each object and the stored flags, and names what it cannot read.
        let lines = said.split(separator: "\n")
        #expect(lines.first?.hasPrefix("revision  \(revision) ") == true, "\(said)")
        #expect(lines.contains("objects   2 secrets"), "\(said)")
        #expect(lines.last?.hasPrefix("The backup can be restored.") == true, "\(said)")
        #expect(lines.count { !$0.hasPrefix("objects ") } == 3, "\(said)")
    }
}
