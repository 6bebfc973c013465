// Steps for a test that has a fresh development cluster: what monitors get from `/tern/health`, and accepted findings.
import API
import APIClient
import NIOCore
import NetHTTP
import TestSupport
import Testing

struct VerdictSteps {
    /// The cluster's directory, with the program in it.
    let folder: String
    /// An administrator's client.
    let client: RESTClient

    private func tern(_ words: String) -> String { Shell.run("cd \(folder); ./tern \(words)") }

    /// The body and the status code.
    private func poll(_ query: String = "", token: String? = nil) -> String {
        let header: String = token.map { "-H 'authorization: Bearer \($0)'" } ?? ""
        return Shell.run(
            "cd \(folder)/.tern; curl -sS -m 20 --noproxy '*' --cacert pki/ca.crt -w '%{http_code}' \(header) "
                + "\"$(grep -o 'https://[0-9.:]*' kubeconfig)/tern/health\(query)\"")
    }

    private func text(_ path: String) async throws -> String { String(buffer: try await client.raw("GET", path).body) }

    private func token(of account: String, role: String) async throws -> String {
        let metadata: JSON = ["name": .string(account)]
        _ = try await client.create(.serviceAccounts, namespace: "kube-system", ["metadata": metadata])
        let binding: JSON = [
            "metadata": metadata,
            "subjects": [["kind": "ServiceAccount", "name": .string(account), "namespace": "kube-system"]],
            "roleRef": ["apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": .string(role)]
        ]
        _ = try await client.create(.clusterRoleBindings, namespace: nil, binding)
        let request: JSON = ["apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "spec": [:]]
        let answer: JSON = try await client.create(
            .serviceAccounts, namespace: "kube-system", name: account, subresource: "token", request)
        return try #require(answer["status", "token"]?.string)
    }

    func checkRightsAndAcceptance() async throws {
        let series: String = #"tern_health_finding{name="no-backups",subject="cluster",level="at risk"} 1"#
        try await eventually("a fresh cluster is ok: \(tern("status"))") { poll() == "ok\n200" }
        #expect(tern("doctor --unaccept no-volume-backups") == "accepted: no-backups, for every subject\n")
        #expect(tern("doctor --unaccept no-backups") == "No finding is accepted.\n")
        try await eventually("the word alone") { poll() == "at risk\n503" }
        try await eventually("a risk passes") { poll("?allow=at-risk&format=json") == "{\"verdict\":\"at risk\"}\n200" }
        try await eventually("the series") { try await text("/metrics").contains(series) }
        try await eventually("a note: \(tern("doctor"))") { tern("doctor").hasSuffix("\nhealth status: at risk\n") }
        #expect(poll("?allow=anything").hasSuffix("400"))

        let monitor: String = try await token(of: "monitor", role: "system:monitoring")
        let viewer: String = try await token(of: "viewer", role: "view")
        try await eventually("details") { poll(token: monitor).contains("\nno-backups cluster (at risk, since ") }
        try await eventually("no details") { poll(token: viewer) == "at risk\n503" }
        try GrammarSteps(folder: folder).checkKubeconfigs(monitor: monitor, viewer: viewer)
        try await client.delete(.serviceAccounts, namespace: "kube-system", name: "monitor", DeleteOptions())
        #expect(!poll(token: monitor).contains("no-backups"))
        try await eventually("a refusal") { poll(token: monitor).hasSuffix("401") }

        #expect(tern("doctor --accept no-majority").contains("cannot be accepted"))
        #expect(tern("doctor --accept no-backups") == "accepted: no-backups, for every subject\n")
        try await eventually("ok again") { poll() == "ok\n200" }
        try await eventually("no series") { try await !text("/metrics").contains("tern_health_finding{") }
    }

    /// The other masters name it, and the cluster still works.
    func checkDeath(of master: String) async throws {
        try await eventually("the finding: \(tern("status"))") {
            do { return try await text("/tern/health").contains("\nmaster-down \(master) (at risk") } catch {
                return false
            }
        }
        try await eventually("a status of 0: \(tern("status"))") {
            let status: String = tern("status")
            return status.contains("health status: at risk\n") && !status.contains("[exit ")
        }
    }
}
