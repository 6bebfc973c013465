// The audit log of a server that answers real requests.
import API
import APIServer
import Foundation
import Testing

@Suite(.serialized) struct AuditLogTests {
    private struct Recorded {
        let server: TestServer
        let path: String

        init(_ rules: String) async throws {
            let path = NSTemporaryDirectory() + "audit-\(UInt32.random(in: 0 ... .max)).log"
            let text = "apiVersion: audit.k8s.io/v1\nkind: Policy\nrules:\n\(rules)"
            let policy = try AuditPolicy(file: try YAML.parse(Array(text.utf8)))
            server = try await TestServer(limits: {
                $0.audit = AuditSettings(policy: policy, file: AuditFileSettings(path: path))
            })
            self.path = path
        }

        func events(_ auditID: String) async throws -> [JSON] {
            await server.server.finishAudit()
            let text = try String(contentsOfFile: path, encoding: .utf8)
            return try text.split(separator: "\n").map { try JSON.parse(String($0)) }.filter {
                $0["auditID"]?.string == auditID
            }
        }

        func stop() async throws {
            await server.stop()
            try FileManager.default.removeItem(atPath: path)
        }
    }

    private static let rules = """
        - {level: Metadata, resources: [{group: "", resources: [secrets]}]}
        - {level: RequestResponse, resources: [{group: ""}], omitManagedFields: true}
        - {level: Metadata}
        """

    @Test func `a secret's content appears nowhere at the level Metadata`() async throws {
        let log = try await Recorded(Self.rules)
        let secret: JSON = [
            "apiVersion": "v1", "kind": "Secret", "metadata": ["name": "s"], "stringData": ["key": "hidden-words"]
        ]
        let answer = try log.server.curl(
            "POST", "/api/v1/namespaces/default/secrets", body: secret.text, headers: ["Audit-ID: from-the-client"],
            more: ["-i"])
        #expect(answer.status == 201 && answer.body.contains("from-the-client"))
        let events = try await log.events("from-the-client")
        #expect(events.map { $0["stage"]?.string } == ["RequestReceived", "ResponseComplete"])
        let last = events[1]
        #expect(last["objectRef"] == ["resource": "secrets", "namespace": "default", "name": "s", "apiVersion": "v1"])
        #expect(last["responseStatus"] == ["metadata": [:], "code": 201])
        #expect(last["user", "username"] == "admin" && last["sourceIPs"] == ["127.0.0.1"])
        #expect(last["annotations", "authorization.k8s.io/decision"] == "allow")
        let whole = try String(contentsOfFile: log.path, encoding: .utf8)
        #expect(!whole.contains("hidden-words") && !whole.contains(Base64.encode(Array("hidden-words".utf8))))
        try await log.stop()
    }

    @Test func `bodies are recorded as JSON, whatever the client speaks, and without managed fields`() async throws {
        let log = try await Recorded(Self.rules)
        let body = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: c}\ndata: {a: b}\n"
        let answer = try log.server.curl(
            "PATCH", "/api/v1/namespaces/default/configmaps/c?fieldManager=t", body: body,
            contentType: "application/apply-patch+yaml", headers: ["Audit-ID: applied", "Accept: application/yaml"])
        #expect(answer.status == 201)
        let event = try await log.events("applied").last
        #expect(event?["requestObject", "data"] == ["a": "b"])
        #expect(event?["responseObject", "data"] == ["a": "b"])
        #expect(event?["responseObject", "metadata", "managedFields"] == nil)
        #expect(event?["level"] == "RequestResponse" && event?["verb"] == "patch")
        let missing = try log.server.curl(
            "GET", "/api/v1/namespaces/default/configmaps/none", headers: ["Audit-ID: missing"])
        #expect(missing.status == 404)
        #expect(try await log.events("missing").last?["responseStatus", "reason"] == "NotFound")
        try await log.stop()
    }

    @Test func `refusals name the user, or the credentials that were wrong`() async throws {
        let log = try await Recorded(Self.rules)
        _ = try log.server.curl("GET", "/api/v1/secrets", headers: ["Audit-ID: forbidden"], user: "jane-token")
        let forbidden = try await log.events("forbidden").last
        #expect(forbidden?["responseStatus", "code"] == 403 && forbidden?["user", "username"] == "jane")
        #expect(forbidden?["annotations", "authorization.k8s.io/decision"] == "forbid")
        for method in ["GET", "POST"] {
            _ = try log.server.curl(
                method, "/api/v1/namespaces/default/secrets", body: method == "POST" ? "{}" : nil,
                headers: ["Audit-ID: unknown-\(method)"], user: "wrong")
            let events = try await log.events("unknown-\(method)")
            #expect(events.map { $0["stage"]?.string } == ["ResponseStarted"] && events.last?["user"] == [:])
            #expect(events.last?["responseStatus", "code"] == 401)
            #expect(events.last?["responseStatus", "message"] == "Authentication failed, attempted: bearer")
        }
        _ = try log.server.curl(
            "GET", "/api/v1/secrets", headers: ["Audit-ID: other", "Impersonate-User: bob"])
        let other = try await log.events("other").last
        #expect(other?["user", "username"] == "admin" && other?["impersonatedUser", "username"] == "bob")
        _ = try log.server.curl(
            "GET", "/api/v1/secrets", headers: ["Audit-ID: refused", "Impersonate-User: bob"], user: "jane-token")
        let refused = try await log.events("refused").last
        #expect(refused?["user", "username"] == "jane" && refused?["impersonatedUser"] == nil)
        try await log.stop()
    }

    @Test func `a watch has an event at its beginning and one at its end`() async throws {
        let log = try await Recorded(Self.rules)
        _ = try log.server.curl(
            "GET", "/api/v1/configmaps?watch=1&timeoutSeconds=1", headers: ["Audit-ID: watched"])
        let stages = try await log.events("watched").map { $0["stage"]?.string }
        #expect(stages == ["RequestReceived", "ResponseStarted", "ResponseComplete"])
        try await log.stop()
    }

    @Test func `the findings of Pod Security that a namespace audits are annotations`() async throws {
        let log = try await Recorded(Self.rules)
        let client = log.server.client
        let label: JSON = ["pod-security.kubernetes.io/audit": "restricted"]
        _ = try await client.create(
            .namespaces, namespace: nil,
            ["apiVersion": "v1", "kind": "Namespace", "metadata": ["name": "watched", "labels": label]])
        _ = try await client.create(
            .serviceAccounts, namespace: "watched",
            ["apiVersion": "v1", "kind": "ServiceAccount", "metadata": ["name": "default"]])
        let pod: JSON = [
            "apiVersion": "v1", "kind": "Pod", "metadata": ["name": "p"],
            "spec": ["containers": [["name": "c", "image": "a"]]]
        ]
        let answer = try log.server.curl(
            "POST", "/api/v1/namespaces/watched/pods", body: pod.text, headers: ["Audit-ID: pod"])
        #expect(answer.status == 201, "\(answer.body)")
        let found = try await log.events("pod").last?["annotations", "pod-security.kubernetes.io/audit-violations"]
        #expect(found?.string?.hasPrefix("would violate PodSecurity \"restricted:latest\"") ?? false)
        try await log.stop()
    }

    @Test func `a mutating webhook is named in the event, and its patch only where bodies are recorded`() async throws {
        let log = try await Recorded(Self.rules)
        let patch: JSON = [["op": "add", "path": "/data", "value": ["a": "MQ=="]]]
        let hook = try await TestWebhook(log.server) { _, _ in patched(patch) }
        try await log.server.configure("Mutating", "c", [hook.hook("w", ["*"], path: "/", byURL: true)])
        for resource in ["secrets", "configmaps"] {
            _ = try log.server.curl(
                "POST", "/api/v1/namespaces/default/\(resource)", body: #"{"metadata":{"name":"a"}}"#,
                headers: ["Audit-ID: \(resource)"])
            let notes = try await log.events(resource).last?["annotations"]
            func note(_ kind: String) throws -> JSON {
                try JSON.parse(notes?["\(kind).webhook.admission.k8s.io/round_0_index_0"]?.string ?? "{}")
            }
            #expect(try note("mutation") == ["configuration": "c", "webhook": "w.example.com", "mutated": true])
            #expect(try (note("patch")["patch"] == patch) == (resource == "configmaps"))
        }
        try await hook.stop()
        try await log.stop()
    }
}
