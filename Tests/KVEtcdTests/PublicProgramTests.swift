// Programs that keep their state in etcd, unchanged, on three members of `tern kv`. Each has a script in Clients, which
// starts the members and the program, and kills the leader twice.
import TestSupport
import Testing

private enum ClientScript {
    static let checkout: String = #filePath.split(separator: "/").dropLast(3).reduce("") { "\($0)/\($1)" }

    static func canImport(_ module: String) -> Bool {
        Shell.run("/usr/bin/python3 -c 'import \(module)' && echo yes") == "yes\n"
    }

    static var hasPatroni: Bool {
        Shell.has("patroni") && canImport("etcd")
            && Shell.run("ls /usr/lib/postgresql/*/bin/postgres > /dev/null && echo yes") == "yes\n"
    }

    /// The script's output; after a failure it has the ends of all logs.
    static func run(_ name: String) -> String {
        let data = Shell.temporaryDirectory()
        defer { Shell.remove(data) }
        return Shell.run(
            "timeout -k 30 420 /usr/bin/python3 -B -m Tests.KVEtcdTests.Clients.\(name) \(TernProgram.command) \(data)",
            environment: ["PYTHONPATH": checkout])
    }
}

@Suite(
    .serialized, .enabled(if: TernProgram.path != nil, "needs the program beside the tests"), .timeLimit(.minutes(8)))
struct PublicProgramTests {
    @Test(.enabled(if: ClientScript.hasPatroni, "needs Debian's patroni, python3-etcd and postgresql"))
    func `Patroni keeps its primary when the store's leader dies, and replaces a primary that ends`() {
        #expect(ClientScript.run("with_patroni") == "passed\n")
    }

    @Test(.enabled(if: ClientScript.canImport("etcd3gw"), "needs Debian's python3-etcd3gw"))
    func `OpenStack's client keeps its lock and its lease when the leader dies`() {
        #expect(ClientScript.run("with_etcd3gw") == "passed\n")
    }

    @Test(
        .enabled(if: Shell.has("coredns") && ClientScript.canImport("dns"), "needs CoreDNS; make test-all fetches it"))
    func `CoreDNS answers with the store's records when the leader dies`() {
        #expect(ClientScript.run("with_coredns") == "passed\n")
    }

    @Test(.enabled(if: Shell.has("kube-apiserver"), "needs kube-apiserver; make test-all fetches it"))
    func `kube-apiserver keeps its objects, watches and pages when the leader dies`() {
        #expect(ClientScript.run("with_kube_apiserver") == "passed\n")
    }
}
