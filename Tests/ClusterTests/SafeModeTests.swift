// The procedure of docs/operate/troubleshooting.md for an object that nothing else removes, with a master in its own
// process.
import TestSupport
import Testing

@Suite(
    .enabled(
        if: TernProgram.path != nil && Shell.has("kubectl") && Shell.has("etcdctl"),
        "needs the program beside the tests, kubectl and etcdctl"))
struct SafeModeTests {
    private let folder = Shell.temporaryDirectory()
    private let address = "127.\(Int.random(in: 64..<128)).\(Int.random(in: 0..<256)).1"
    private static let deadWebhook = """
        {"apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingWebhookConfiguration",
         "metadata": {"name": "dead"}, "webhooks": [{"name": "dead.example.com", "sideEffects": "None",
         "admissionReviewVersions": ["v1"], "clientConfig": {"service": {"namespace": "default", "name": "none"}},
         "rules": [{"apiGroups": ["apps"], "apiVersions": ["*"], "operations": ["*"], "resources": ["deployments"]}]}]}
        """

    private func run(_ command: String) -> String {
        Shell.run("cd \(folder) && export KUBECONFIG=\(folder)/config KUBECACHEDIR=\(folder)/cache && \(command)")
    }

    private func withMaster(_ options: String, _ body: () async throws -> Void) async throws {
        let master = ChildProcess(
            "exec \(TernProgram.command) master --name m --data-dir m --advertise-address \(address) "
                + "--bind-address \(address) --initial-cluster m=https://\(address):2380 \(options)",
            in: folder, log: "m.log")
        defer { master.end("KILL") }
        let login = "kubeconfig --pki-dir m/pki --server https://\(address):6443 --user root --group system:masters"
        try await eventually("the master serves", logs: folder) {
            run("\(TernProgram.command) \(login) > config && kubectl get namespace default").contains("Active")
        }
        try await body()
    }

    @Test(.timeLimit(.minutes(5))) func `safe mode lets an operator remove what the API cannot read`() async throws {
        defer { Shell.remove(folder) }
        let etcdctl =
            "etcdctl --endpoints https://\(address):2379 --dial-timeout 60s --command-timeout 60s "
            + "$(\(TernProgram.command) member certificate --pki-dir m/pki)"
        let key = "/registry/core/configmaps/default/bad"
        try await withMaster("--safe-mode") {
            #expect(run("echo '\(Self.deadWebhook)' | kubectl create --validate=false -f -").contains("dead created"))
            #expect(run("kubectl create deployment a --image a").contains("a created"))
            #expect(run("kubectl create configmap bad").contains("bad created"))
            #expect(run("\(etcdctl) get --prefix --keys-only /registry/").contains(key))
            #expect(run("\(etcdctl) put \(key) damaged") == "OK\n")
            #expect(run("\(etcdctl) del \(key)") == "1\n")
            #expect(run("kubectl get replicasets,configmaps -o name").isEmpty)
        }
        try await withMaster("") {
            #expect(run("kubectl create deployment b --image a").contains("failed calling webhook"))
            #expect(run("\(etcdctl) put \(key) damaged").contains("Error"))
            try await eventually("a rollout", logs: folder) { run("kubectl get replicasets -o name").contains("/a-") }
        }
    }
}
