// The rules of `tern config`: which flag wins, what is stored, and how a machine's own copy goes back.
import API
import Foundation
import Operations
import Testing

@Suite struct ConfigTests {
    private func words(_ text: String) -> [String] { text.split(separator: " ").map(String.init) }

    private func config(_ text: String) throws -> MachineConfig {
        try SettingsFiles.attached(to: try MachineConfig(arguments: words(text))) { Array("content of \($0)".utf8) }
    }

    @Test func `a change does not bring back a machine that was removed meanwhile`() throws {
        var old = ClusterConfig()
        try old.set(config("--a 1"), in: .init(.worker, "w1"))
        try old.set(config("--b 1"), in: .init(.worker))
        var (new, current) = (old, old)
        try new.set(config("--c 1"), in: .init(.master))
        new.unset(["b"], in: .init(.worker))
        current.forget(machine: "w1")
        current.applyChange(from: old, to: new)
        #expect(try current.scopes == [.init(.master): config("--c 1")])
    }

    @Test func `a machine's file wins over its scope, and that over its role`() throws {
        var cluster = ClusterConfig()
        try cluster.set(config("--a 1 --a 2 --b 1 --no-c --d -1"), in: .init(.worker))
        try cluster.set(config("--a=3 --b 3"), in: .init(.worker, "W1"))
        try cluster.set(config("--e"), in: .init(.master))
        let own = words("--b=4 --c")
        #expect(cluster.config(of: .worker, "w1").arguments(beside: own) { $1 } == ["--a=3", "--d=-1"])
        #expect(cluster.config(of: .worker, "w1").overridden(by: own) == ["b", "c"])
        cluster.forget(machine: "w1")
        #expect(cluster.config(of: .worker, "w1").arguments(beside: own) { $1 } == ["--a=1", "--a=2", "--d=-1"])
    }

    @Test func `the cluster's choice of encryption wins over a worker's file, and is none of masters`() throws {
        var cluster = ClusterConfig()
        let own = words("--encrypt-pod-traffic --b=4")
        #expect(MachineConfig.commandLine(added: ["--a"], own: own) == ["--a"] + own)
        try cluster.set(config("--no-encrypt-pod-traffic"), in: .init(.worker))
        let added = cluster.config(of: .worker, "w1").arguments(beside: own) { $1 }
        #expect(MachineConfig.commandLine(added: added, own: own) == ["--no-encrypt-pod-traffic", "--b=4"])
        let change = try config("--encrypt-pod-traffic")
        #expect(throws: ConfigError.self) { try cluster.set(change, in: .init(.master)) }
    }

    @Test func `a repeated change changes nothing, and the last unset leaves nothing`() throws {
        var cluster = ClusterConfig()
        try cluster.set(config("--a 1 --b 2"), in: .init(.master))
        let before = cluster
        try cluster.set(config("--a=1"), in: .init(.master))
        #expect(cluster == before)
        cluster.unset(["a", "b"], in: .init(.master))
        #expect(cluster == ClusterConfig())
    }

    @Test(arguments: ["--data-dir /x", "--name=m9", "word", "--a 1 2", "--", "--audit-policy-file audit.yaml"])
    func `a machine's own flags, stray words and relative paths are refused`(_ flags: String) {
        var cluster = ClusterConfig()
        #expect(throws: ConfigError.self) { try cluster.set(config(flags), in: .init(.master)) }
    }

    @Test func `the stored flags open only with their key`() throws {
        var cluster = ClusterConfig()
        try cluster.set(config("--tls-sni-cert-key /a,/a/b:name"), in: .init(.master, "m1"))
        let key = SettingsKey(), stored = try cluster.sealed(with: key)
        let read = try ClusterConfig(stored, SettingsKey(secret: key.secret))
        #expect(read == cluster)
        #expect(
            read.config(of: .master, "m1").arguments(beside: []) { "/x\($1)" } == [
                "--tls-sni-cert-key=/x/a,/x/a/b:name"
            ])
        #expect(throws: SettingsKey.lost) { try ClusterConfig(stored, SettingsKey()) }
    }

    @Test func `offsite credentials are encrypted once, and unencrypted ones still open`() throws {
        let (plain, key) = (OffsiteSettings(["rclone": "pass = a b"]), SettingsKey())
        let stored = OffsiteSettings(try plain.sealed(with: key).sealed(with: key).tree)
        #expect(!stored.rcloneConfiguration.contains("a b"))
        #expect(try stored.opened(with: key) == plain && plain.opened(with: key) == plain)
    }

    @Test func `a joining machine's file gets no default for a flag that the cluster keeps`() throws {
        #expect(try config("--a 1 --no-b").omitted(from: words("--a 2 --c 3 --b")) == ["--c", "3"])
    }

    @Test func `a trial holds for one start, unless it is kept`() throws {
        let directory = NSTemporaryDirectory() + "/config-\(UUID())"
        let folder = ConfigFolder(dataDirectory: directory)
        try folder.install(MachineConfig())
        #expect(!FileManager.default.fileExists(atPath: directory))
        let (old, new) = (try config("--a-file /old"), try config("--a-file /new"))
        try folder.install(old)
        try folder.propose(folder.write(new), seconds: 5)
        let trial = try #require(try folder.takeTrial())
        #expect(try folder.takeTrial() == nil && folder.current()?.config == old)
        try folder.keep(trial.version)
        let path = try #require(try folder.current()).arguments(beside: [])[0].trimmingPrefix("--a-file=")
        #expect(try String(contentsOfFile: String(path), encoding: .utf8) == "content of /new")
        #expect(try FileManager.default.contentsOfDirectory(atPath: folder.path).count == 2)
        try FileManager.default.removeItem(atPath: directory)
    }

    @Test func `a member on trial restarts first, and the leader after the other masters`() {
        let states: [MemberVersion: ConfigStanding.State] = [
            MemberVersion(.worker, "a", "", nil): .differs,
            MemberVersion(.master, "b", "", nil, isLeader: true): .differs,
            MemberVersion(.master, "c", "", nil): .differs, MemberVersion(.worker, "d", "", nil): .onTrial,
            MemberVersion(.master, "e", "", nil): .current, MemberVersion(.worker, "f", "", nil): .unmanaged
        ]
        #expect(ConfigStanding.restarts(states).map(\.name) == ["d", "c", "b", "a"])
    }
}
