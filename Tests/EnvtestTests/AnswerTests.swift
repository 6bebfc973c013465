// Answers of the API that outside suites rely on.
import API
import TestSupport
import Testing

@Suite(
    .enabled(
        if: TernProgram.path != nil && Shell.has("curl") && Shell.has("openssl"), "needs the program, curl and openssl")
)
struct AnswerTests {
    @Test func `curl, wget and browsers get the same JSON indented, unless they decline`() async throws {
        let server = try await AssetServer()
        let maps = "/api/v1/namespaces/default/configmaps"
        let marks = ["\\", "\"", "{", "}", "[", "]", ",", ":"]
        var map: JSON = ["metadata": ["name": "a"]]
        for (index, text) in marks.flatMap({ first in marks.map { first + $0 } }).enumerated() {
            map["data", "k\(index)"] = .string(text)
        }
        #expect(try server.json(maps, posting: map)["data"] == map["data"])
        #expect(try server.json(maps)["items"]?[0]?["data"] == map["data"])
        for path in [maps, "\(maps)/a", "\(maps)/missing", "/version", "/api"] {
            #expect(try server.text(path).hasPrefix("{\n  \""), "\(path)")
        }
        #expect(try server.text("/api/v1/pods", ["-A", "Wget"]).hasSuffix("\n  },\n  \"items\": []\n}\n"))
        #expect(try server.text("\(maps)?pretty=", ["-A", "Mozilla/5.0"]).hasPrefix("{\n"))
        #expect(try server.text("\(maps)?pretty=false").hasPrefix("{\""))
        #expect(try server.text(maps, ["-A", "kubectl"]).hasPrefix("{\""))
        #expect(try server.text("\(maps)?watch=1&timeoutSeconds=1").count { $0 == "\n" } <= 1)
    }

    @Test func `a webhook is called at its cleaned path`() async throws {
        let server = try await AssetServer()
        let origin = "https://127.0.0.1:\(FreePort.take())"
        let webhook: JSON = [
            "name": "a.example.com", "sideEffects": "None", "admissionReviewVersions": ["v1"],
            "clientConfig": ["url": .string("\(origin)//a/./b/../c/")],
            "rules": [["operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["secrets"]]]
        ]
        _ = try server.json(
            "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations",
            posting: ["metadata": ["name": "a"], "webhooks": [webhook]])
        let refusal = try server.json("/api/v1/namespaces/default/secrets", posting: ["metadata": ["name": "a"]])
        #expect(refusal.text.contains("\(origin)/a/c?timeout="))
    }

    @Test func `a definition in a group of Kubernetes says whether it is approved`() async throws {
        let server = try await AssetServer()
        let path = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
        let version: JSON = [
            "name": "v1", "served": true, "storage": true, "schema": ["openAPIV3Schema": ["type": "object"]]
        ]
        let cases: [(group: String, approval: JSON, status: JSON?)] = [
            ("a.k8s.io", "unapproved", "False"), ("b.k8s.io", "https://example.com", "True"),
            ("x-k8s.io", "unapproved", nil)
        ]
        for (group, approval, status) in cases {
            let definition: JSON = [
                "metadata": ["name": .string("as.\(group)"), "annotations": ["api-approved.kubernetes.io": approval]],
                "spec": [
                    "group": .string(group), "scope": "Cluster", "names": ["plural": "as", "kind": "A"],
                    "versions": [version]
                ]
            ]
            try #require(try server.json(path, posting: definition).name == "as.\(group)")
            var conditions: [JSON] = []
            try await eventually {
                conditions = try server.json("\(path)/as.\(group)")["status", "conditions"]?.elements ?? []
                return !conditions.isEmpty
            }
            #expect(conditions.first { $0["type"] == "KubernetesAPIApprovalPolicyConformant" }?["status"] == status)
        }
    }
}
