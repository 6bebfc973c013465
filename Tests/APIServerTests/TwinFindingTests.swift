// Answers in which the twin found Tern to differ from kube-apiserver.
import API
import APIServer
import TestSupport
import Testing

struct TwinFindingTests {
    private let core = "/api/v1/namespaces/default"

    private func withServer(_ body: (TestServer) throws -> Void) async throws {
        let server = try await TestServer()
        do { try body(server) } catch { Issue.record(error) }
        await server.stop()
    }

    @Test func `the deepest object that is stored can be read in a list`() async throws {
        try await withServer { server in
            let revisions = "/apis/apps/v1/namespaces/default/controllerrevisions"
            var data: JSON = [:]
            for _ in 2..<JSON.storedDepthMax { data = ["a": data] }
            var revision: JSON = ["metadata": ["name": "r"], "revision": 1, "data": ["a": data]]
            #expect(try server.json("POST", revisions, body: revision).status == 400)
            revision["data"] = data
            #expect(try server.json("POST", revisions, body: revision).status == 201)
            let names = try server.json("GET", revisions).body["items"]?.elements.map(\.name)
            #expect(names == ["r"])
        }
    }

    @Test func `an object with the largest generation can be deleted`() async throws {
        try await withServer { server in
            let map: JSON = ["metadata": ["name": "g", "generation": .int(.max), "finalizers": ["example.com/a"]]]
            #expect(try server.json("POST", "\(core)/configmaps", body: map).status == 201)
            var marked = try server.json("DELETE", "\(core)/configmaps/g").body
            marked["metadata", "finalizers"] = nil
            #expect(try server.json("PUT", "\(core)/configmaps/g", body: marked).status == 200)
            #expect(try server.json("GET", "\(core)/configmaps/g").status == 404)
        }
    }

    @Test func `an update that only reorders members writes nothing`() async throws {
        try await withServer { server in
            var secret: JSON = ["metadata": ["name": "s"], "type": "Opaque", "immutable": false]
            let made = try server.json("POST", "\(core)/secrets", body: secret).body
            secret["type"] = nil
            let again = try server.json("PUT", "\(core)/secrets/s", body: secret)
            #expect(again.status == 200 && again.body.resourceVersion == made.resourceVersion)
        }
    }

    @Test func `a strategic patch replaces a budget's selector, and OpenAPI tells clients so`() async throws {
        try await withServer { server in
            let budgets = "/apis/policy/v1/namespaces/default/poddisruptionbudgets"
            let budget: JSON = ["metadata": ["name": "b"], "spec": ["selector": ["matchLabels": ["a": "1", "b": "2"]]]]
            #expect(try server.json("POST", budgets, body: budget).status == 201)
            let selector: JSON = ["matchLabels": ["a": "1"]]
            let patched = try server.json(
                "PATCH", "\(budgets)/b", body: ["spec": ["selector": selector]],
                contentType: "application/strategic-merge-patch+json")
            #expect(patched.body["spec", "selector"] == selector)
            let schemas = try server.json("GET", "/openapi/v3/apis/policy/v1").body["components", "schemas"]
            let field = schemas?["io.k8s.api.policy.v1.PodDisruptionBudgetSpec"]?["properties"]?["selector"]
            #expect(field?["x-kubernetes-patch-strategy"] == "replace")
        }
    }

    @Test func `an Event goes at once whatever the propagation, and another object says that it is being deleted`()
        async throws
    {
        try await withServer { server in
            let object: JSON = ["metadata": ["name": "a"], "involvedObject": ["namespace": "default"]]
            let answers = try ["events", "configmaps"].map { resource in
                _ = try server.json("POST", "\(core)/\(resource)", body: object)
                _ = try server.json("DELETE", "\(core)/\(resource)/a", body: ["propagationPolicy": "Foreground"])
                return try server.json("POST", "\(core)/\(resource)", body: object)
            }
            #expect(answers[0].status == 201)
            #expect(answers[1].body["message"] == #"object is being deleted: configmaps "a" already exists"#)
        }
    }

    @Test func `a DaemonSet has the fields that Go always writes, and its creator owns the counter`() async throws {
        try await withServer { server in
            let container: JSON = ["name": "c", "image": "i", "lifecycle": ["preStop": ["sleep": [:]]]]
            let template: JSON = ["metadata": ["labels": ["a": "1"]], "spec": ["containers": [container]]]
            let spec: JSON = ["selector": ["matchLabels": ["a": "1"]], "template": template]
            let path = "/apis/apps/v1/namespaces/default/daemonsets"
            let made = try server.json("POST", path, body: ["metadata": ["name": "a"], "spec": spec]).body
            #expect(made.text.contains(#""sleep":{"seconds":0}"#))
            #expect(made.text.contains("f:deprecated.daemonset.template.generation"))
        }
    }

    @Test func `an update cannot begin a deletion, and an accent hides no backstep`() async throws {
        try await withServer { server in
            var map = try server.json("POST", "\(core)/configmaps", body: ["metadata": ["name": "a"]]).body
            map["metadata", "deletionTimestamp"] = "2020-01-01T00:00:00Z"
            #expect(try server.json("PUT", "\(core)/configmaps/a", body: map).status == 422)
            let volume: JSON = ["metadata": ["name": "v"], "spec": ["hostPath": ["path": "/a/../\u{301}"]]]
            let refusal = try server.json("POST", "/api/v1/persistentvolumes", body: volume).body
            #expect(refusal["message"]?.string?.contains("must not contain '..'") == true)
        }
    }

    @Test func `an update that removes a Service's last finalizer keeps none of its new node ports`() async throws {
        try await withServer { server in
            let spec: JSON = ["type": "NodePort", "ports": [["port": 80, "nodePort": 30012]]]
            let held: JSON = [
                "metadata": ["name": "a", "finalizers": ["example.com/a"]], "spec": ["ports": [["port": 80]]]
            ]
            _ = try server.json("POST", "\(core)/services", body: held)
            _ = try server.json("DELETE", "\(core)/services/a")
            #expect(
                try server.json("PUT", "\(core)/services/a", body: ["metadata": ["name": "a"], "spec": spec]).status
                    == 200)
            #expect(
                try server.json("POST", "\(core)/services", body: ["metadata": ["name": "b"], "spec": spec]).status
                    == 201)
        }
    }

    @Test func `only a Namespace has finalizers in its spec`() {
        let custom: JSON = ["apiVersion": "example.com/v1", "kind": "Thing", "spec": ["finalizers": ["a"]]]
        let decision = Removal().decide(custom, grace: 0, defaultPropagation: "Background", now: 0)
        if case .remove = decision { return }
        Issue.record("\(decision)")
    }

    @Test func `a NetworkPolicy without a spec isolates ingress`() async throws {
        try await withServer { server in
            let path = "/apis/networking.k8s.io/v1/namespaces/default/networkpolicies"
            let made = try server.json("POST", path, body: ["metadata": ["name": "a"]])
            #expect(made.body["spec", "policyTypes"] == ["Ingress"])
        }
    }

    @Test(arguments: [true, false]) func `only a Job without labels gets the generated ones`(
        hasLabels: Bool
    ) async throws {
        try await withServer { server in
            let pod: JSON = ["restartPolicy": "Never", "containers": [["name": "c", "image": "i"]]]
            let job: JSON = [
                "metadata": ["name": "j", "labels": hasLabels ? ["a": "b"] : [:]],
                "spec": ["template": ["metadata": ["labels": ["a": "b"]], "spec": pod]]
            ]
            let labels = try server.json("POST", "/apis/batch/v1/namespaces/default/jobs", body: job).body.labels
            #expect(labels["a"] == "b" && labels["job-name"] == (hasLabels ? nil : "j"))
        }
    }

    @Test func `a list with a limit shows exactly its resourceVersion`() async throws {
        try await withServer { server in
            let made = try ["a", "b"].map {
                try server.json("POST", "\(core)/secrets", body: ["metadata": ["name": .string($0)]])
            }
            let list = try server.json("GET", "\(core)/secrets?limit=9&resourceVersion=\(made[0].body.resourceVersion)")
            #expect(list.body["items"]?.elements.map(\.name) == ["a"])
        }
    }

    @Test func `a claim with a class of attributes only in its status can be released`() async throws {
        try await withServer { server in
            let claims = "\(core)/persistentvolumeclaims"
            let spec: JSON = ["accessModes": ["ReadWriteOnce"], "resources": ["requests": ["storage": "1Gi"]]]
            var claim = try server.json("POST", claims, body: ["metadata": ["name": "c"], "spec": spec]).body
            claim["status", "currentVolumeAttributesClassName"] = "fast"
            claim = try server.json("PUT", "\(claims)/c/status", body: claim).body
            claim["metadata", "finalizers"] = nil
            #expect(try server.json("PUT", "\(claims)/c", body: claim).status == 200)
        }
    }

    @Test func `OpenAPI tells kubectl that it may send strategic patches`() async throws {
        try await withServer { server in
            let item = try server.json("GET", "/openapi/v3/api/v1").body["paths", "/api/v1/nodes/{name}"]
            #expect(item?["patch", "requestBody", "content"]?["application/strategic-merge-patch+json"] != nil)
        }
    }

    @Test func `a second deletion leaves a namespace's finalizers`() async throws {
        try await withServer { server in
            #expect(try server.json("POST", "/api/v1/namespaces", body: ["metadata": ["name": "n"]]).status == 201)
            for policy in ["Foreground", "Background"] {
                let answer = try server.json("DELETE", "/api/v1/namespaces/n?propagationPolicy=\(policy)")
                #expect(answer.body.finalizers == ["foregroundDeletion"])
            }
        }
    }

    @Test func `a refused review warns about duplicate owners`() async throws {
        try await withServer { server in
            let owner: JSON = ["apiVersion": "v1", "kind": "Pod", "name": "a", "uid": "a"]
            let review: JSON = ["metadata": ["ownerReferences": [owner, owner]]]
            let path = "/apis/authorization.k8s.io/v1/subjectaccessreviews"
            let answer = try server.curl("POST", path, body: review.text, more: ["-i"])
            #expect(answer.status == 422 && answer.body.contains("duplicate UID(s) observed: a"))
        }
    }

    private func define(_ schema: JSON, on server: TestServer) throws -> (status: Int, body: JSON) {
        let version: JSON = ["name": "v1", "served": true, "storage": true, "schema": ["openAPIV3Schema": schema]]
        let spec: JSON = [
            "group": "example.com", "scope": "Cluster", "names": ["plural": "as", "kind": "A"], "versions": [version]
        ]
        return try server.json(
            "POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions?dryRun=All",
            body: ["metadata": ["name": "as.example.com"], "spec": spec])
    }

    @Test func `a schema with an unsupported keyword does not escape the structural check`() async throws {
        try await withServer { server in
            let answer = try define(["$schema": "a"], on: server)
            #expect(answer.body["message"]?.string?.contains("$schema is not supported") == true)
        }
    }

    @Test func `a rule's fieldPath must name a field`() async throws {
        try await withServer { server in
            let map: JSON = ["type": "object", "additionalProperties": ["type": "string"]]
            let valid = [".a", ".a.b", "['a']['b.c']", #".a['\'']"#]
            for path in valid + ["a", ".b", ".a.", ".a.b.c", ".a[0]", "['a", "['a'"] {
                let rules: JSON = [["rule": "true", "fieldPath": .string(path)]]
                let schema: JSON = ["type": "object", "properties": ["a": map], "x-kubernetes-validations": rules]
                let status = try define(schema, on: server).status
                #expect(status == (valid.contains(path) ? 201 : 422), "\(path)")
            }
        }
    }
}
