// Users and roles of `tern kv` in processes of its own, with etcdctl: snapshots, recovery and client certificates.
import TestSupport
import Testing

@Suite(
    .serialized, .enabled(if: Members.isPossible, "needs the program beside the tests and etcdctl"),
    .timeLimit(.minutes(10)))
struct UserProgramTests {
    private static let setup = [
        "user add root:secret", "user add app:one", "role add work", "role grant-permission work readwrite k",
        "user grant-role app work", "put k v", "auth enable"
    ]

    private func start(_ members: Members, data: String? = nil) async throws {
        let name = members.names[0]
        members.start(name, data: data)
        try await eventually("it is ready: \(members.log(name))") {
            Shell.succeeds("curl -sf -m 5 \(members.client(name))/readyz")
        }
    }

    private func run(_ members: Members, as user: String, _ arguments: String) -> String {
        members.etcdctl(members.names[0], "--dial-timeout=60s --user \(user) \(arguments)")
    }

    private func expectEnforcement(_ members: Members, password: String = "one") {
        #expect(run(members, as: "app:\(password)", "get k") == "k\nv\n")
        #expect(run(members, as: "app:\(password)", "get other").contains("permission denied"))
        #expect(members.etcdctl(members.names[0], "get k").contains("user name is empty"))
    }

    @Test func `users survive a kill, a restore and a recovery`() async throws {
        let members = Members(["a"])
        defer { members.end() }
        try await start(members)
        for command in Self.setup { #expect(!members.etcdctl("a", command).contains("[exit"), "\(command)") }
        members.kill("a", "KILL")
        try await start(members)
        expectEnforcement(members)
        #expect(run(members, as: "root:secret", "snapshot save \(members.folder)/snap").contains("Snapshot saved"))
        members.kill("a")
        let restored = members.tern(
            "snapshot restore snap --name a --data-dir new --initial-cluster \(members.cluster(["a"]))")
        #expect(restored.contains("restored 2 users and 2 roles, authentication enabled"), "\(restored)")
        #expect(!restored.contains("warning"))
        try await start(members, data: "\(members.folder)/new")
        expectEnforcement(members)
        members.kill("a")
        let recovered = members.tern("member recover --data-dir \(members.data("a"))/ --name a --accept-data-loss")
        #expect(!recovered.contains("[exit"), "\(recovered)")
        try await start(members)
        expectEnforcement(members)
    }

    @Test func `a data directory of the released format keeps its keys when it gets users`() async throws {
        let members = Members(["alone"])
        defer { members.end() }
        let tests = #filePath.split(separator: "/").dropLast(2).map { "/\($0)" }.joined()
        let data = members.data("alone")
        #expect(Shell.run("mkdir \(data) && tar -C \(data) -xzf \(tests)/Data/Released/1/alone.tar.gz") == "")
        try await start(members)
        let before = members.etcdctl("alone", "get --prefix key-")
        for command in Self.setup { #expect(!members.etcdctl("alone", command).contains("[exit"), "\(command)") }
        members.kill("alone")
        try await start(members)
        #expect(
            before.contains("value 33 of round 3") && run(members, as: "root:secret", "get --prefix key-") == before)
        expectEnforcement(members)
    }

    @Test(.enabled(if: Shell.has("etcd"), "needs etcd"))
    func `a snapshot of etcd keeps its users and roles, and needs new passwords`() async throws {
        let members = Members(["a"])
        defer { members.end() }
        let etcd = try RealEtcd()
        for command in Self.setup + ["--user root:secret snapshot save \(members.folder)/snap"] {
            let options = "--endpoints=\(etcd.endpoint) --dial-timeout=60s --command-timeout=60s"
            #expect(Shell.succeeds("etcdctl \(options) \(command)", environment: ["ETCDCTL_API": "3"]), "\(command)")
        }
        etcd.end()
        let restore = "snapshot restore snap --name a --data-dir a --initial-cluster \(members.cluster(["a"]))"
        let refused = members.tern(restore)
        #expect(refused.contains("--root-password-file") && refused.contains("[exit"), "\(refused)")
        #expect(Shell.run("echo fresh > \(members.folder)/password") == "")
        let restored = members.tern("\(restore) --root-password-file password")
        #expect(restored.contains("sets a new one: app\n"), "\(restored)")
        try await start(members)
        #expect(run(members, as: "app:one", "get k").contains("authentication failed"))
        let changed = run(members, as: "root:fresh", "user passwd app --interactive=false < \(members.folder)/password")
        #expect(changed == "Password updated\n")
        expectEnforcement(members, password: "fresh")
    }

    @Test(.enabled(if: Shell.has("openssl"), "needs openssl"))
    func `the common name of a client certificate is a user`() async throws {
        let folder = Shell.temporaryDirectory()
        defer { Shell.remove(folder) }
        Certificates.make(in: folder)
        let url = "https://127.0.0.1:\(FreePort.take())"
        let peer = "http://127.0.0.1:\(FreePort.take())"
        let member = ChildProcess(
            """
            \(TernProgram.command) kv --data-dir data --listen-client-urls \(url) --listen-peer-urls \(peer) \
            --initial-advertise-peer-urls \(peer) --initial-cluster default=\(peer) \
            --cert-file server.crt --key-file server.key --trusted-ca-file ca.crt --client-cert-auth
            """, in: folder)
        defer { member.end() }
        func etcdctl(_ arguments: String) -> String {
            let options = "--cacert ca.crt --cert server.crt --key server.key --dial-timeout=60s --command-timeout=60s"
            return Shell.run(
                "cd \(folder) && etcdctl --endpoints=\(url) \(options) \(arguments)", environment: ["ETCDCTL_API": "3"])
        }
        try await eventually("it serves: \(member.log)") { etcdctl("get k") == "" }
        for command in ["user add server --no-password"] + Self.setup {
            #expect(!etcdctl(command).contains("[exit"), "\(command)")
        }
        #expect(etcdctl("get k").contains("permission denied"))
        #expect(!etcdctl("--user root:secret user grant-role server work").contains("[exit"))
        #expect(etcdctl("get k") == "k\nv\n")
    }
}
