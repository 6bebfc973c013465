// The data of kube-apiserver's etcd: `tern kv` serves them, and a master refuses them.
import API
import TestSupport
import Testing

@Suite(.serialized, .enabled(if: TestCluster.isPossible, "needs root, the program beside the tests, and a kubectl"))
struct ForeignStoreTests {
    private static let url = "http://10.99.0.1:2379"
    private static let members = "--name m1 --initial-cluster m1=http://127.0.0.1:2380 --initial-cluster-token tern"

    private func kv(_ data: String) -> String {
        "kv \(Self.members) --data-dir \(data) --listen-client-urls \(Self.url) --advertise-client-urls \(Self.url)"
    }

    /// Runs `tern kv` until it has answered one call with a text that contains `wanted`.
    private func ask(_ cluster: InstalledCluster, _ data: String, _ call: String, wanted: String) -> Bool {
        let program = "\(TernProgram.command) \(kv(data)) --insecure-clients"
        let member = ChildProcess("exec " + cluster.inside(program), in: cluster.folder)
        defer { member.end() }
        let body = #"{"key":"\#(Base64.encode("/registry/namespaces/default".utf8))"}"#
        let curl = cluster.inside("curl -s -m 10 --noproxy '*' -d '\(body)' \(Self.url)/v3/kv/\(call)")
        return Shell.succeeds("\(curl) | grep -q \(wanted)")
    }

    @Test func `a master refuses a restored snapshot of kube-apiserver, and tern kv serves it`() {
        let cluster = InstalledCluster()
        defer { cluster.remove() }
        let (old, file, new) = ("\(cluster.folder)/old", "\(cluster.folder)/snapshot", "\(cluster.folder)/new")
        #expect(ask(cluster, old, "put", wanted: "revision"))
        #expect(cluster.tern(1, "snapshot save \(file) --data-dir \(old)").contains("1 keys"))
        let restored = cluster.tern(1, "snapshot restore \(file) --data-dir \(new)/store \(Self.members)")
        #expect(restored.contains("restored 1 keys") && restored.contains("those of kube-apiserver"), "\(restored)")
        let flags = "--name m1 --initial-cluster m1=https://127.0.0.1:2380 --advertise-address 10.99.0.1"
        let output = cluster.run("timeout 60 \(TernProgram.command) master \(flags) --data-dir \(new); echo ended $?")
        #expect(output.contains("those of kube-apiserver") && output.contains("ended 1\n"), "\(output)")
        #expect(ask(cluster, "\(new)/store", "range", wanted: "kvs"))
    }

    @Test func `tern kv refuses plain HTTP outside loopback without --insecure-clients`() {
        let cluster = InstalledCluster()
        defer { cluster.remove() }
        let output = cluster.run("timeout 60 \(TernProgram.command) \(kv("\(cluster.folder)/data"))")
        #expect(output.contains("accept that with --insecure-clients"), "\(output)")
    }
}
