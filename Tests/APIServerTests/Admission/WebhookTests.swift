// Webhooks on loopback, called by a whole API server over TLS.
import API
import APIServer
import Controllers
import Foundation
import KVCore
import KVReplica
import NIOCore
import NetPKI
import Synchronization
import Testing

private func configMap(_ name: String, _ data: JSON = ["a": "1"]) -> JSON {
    ["apiVersion": "v1", "kind": "ConfigMap", "metadata": ["name": .string(name)], "data": data]
}

private let maps = "/api/v1/namespaces/default/configmaps"

@Suite(.serialized) struct WebhookTests {
    private func server(_ services: LoopbackServices) async throws -> TestServer {
        let server = try await TestServer(limits: { $0.services = services })
        let account: JSON = ["apiVersion": "v1", "kind": "ServiceAccount", "metadata": ["name": "default"]]
        _ = try await server.client.create(.serviceAccounts, namespace: "default", account)
        return server
    }

    @Test func `mutating webhooks change an object in order, and are called again after others`() async throws {
        let services = LoopbackServices()
        let server = try await server(services)
        let hook = try await TestWebhook(server) { path, request in
            let data = request["object", "data"]
            switch path {
            case "/first":
                let count = Int64(data?["seen"]?.string ?? "0").map { $0 + 1 } ?? 0
                return patched([["op": "add", "path": "/data/seen", "value": .string("\(count)")]])
            case "/second":
                if data?["second"] != nil { return ["allowed": true] }
                return patched([["op": "add", "path": "/data/second", "value": data?["seen"] ?? "none"]])
            default: return patched([["op": "add", "path": "/spec/containers/0/env", "value": [["name": "A"]]]])
            }
        }
        services.lead(to: hook.port)
        var first = hook.hook("first", ["configmaps"], path: "/first", operations: ["CREATE"])
        first["reinvocationPolicy"] = "IfNeeded"
        try await server.configure("Mutating", "a", [first])
        try await server.configure(
            "Mutating", "b", [hook.hook("second", ["configmaps"], path: "/second", byURL: true)])
        try await server.configure("Mutating", "c", [hook.hook("pods", ["pods"], path: "/pods")])
        let made = try server.json("POST", maps, body: configMap("x"))
        #expect(made.status == 201)
        #expect(made.body["data"] == ["a": "1", "seen": "2", "second": "1"], "\(made.body.text)")
        #expect(hook.requests("/first").count == 2 && hook.requests("/second").count == 1)
        let seen = hook.requests("/first")[0]
        #expect(seen["operation"] == "CREATE" && seen["name"] == "x" && seen["namespace"] == "default")
        #expect(seen["userInfo", "username"] == "admin" && seen["oldObject"] == .null)
        #expect(seen["options", "kind"] == "CreateOptions" && seen["object", "metadata", "uid"] == nil)

        let pod: JSON = [
            "apiVersion": "v1", "kind": "Pod", "metadata": ["generateName": "p-"],
            "spec": ["containers": [["name": "c", "image": "i"]]]
        ]
        let created = try server.json("POST", "/api/v1/namespaces/default/pods", body: pod)
        #expect(created.status == 201, "\(created.body.text)")
        #expect(created.body["spec", "containers"]?[0]?["env"] == [["name": "A"]])
        #expect(hook.requests("/pods").count == 1)
        #expect(hook.requests("/pods").first?["name"] == nil)
        try await hook.stop()
        await server.stop()
    }

    @Test func `a restored copy calls no webhook by URL, and the failure policy decides`() async throws {
        let services = LoopbackServices()
        let server = try await server(services)
        let hook = try await TestWebhook(server) { _, _ in ["allowed": true] }
        services.lead(to: hook.port)
        var outside = hook.hook("outside", ["configmaps"], path: "/outside", byURL: true)
        var optional = hook.hook("optional", ["serviceaccounts"], path: "/optional", byURL: true)
        (outside["failurePolicy"], optional["failurePolicy"]) = ("Fail", "Ignore")
        try await server.configure(
            "Validating", "a", [outside, optional, hook.hook("inside", ["serviceaccounts"], path: "/inside")])
        let (original, noWebhooks) = (Key("/tern/restore/original"), Key("/tern/restore/no-webhooks"))
        // A copy that an earlier release made has only the first key.
        _ = try await server.replica.propose(Txn(success: [.put(original, Array("{}".utf8))]))
        #expect(try server.json("POST", maps, body: configMap("earlier")).status == 201)

        _ = try await server.replica.propose(Txn(success: [.put(noWebhooks, Array("true".utf8))]))
        let refused = try server.json("POST", maps, body: configMap("x"))
        let message: String = refused.body["message"]?.string ?? ""
        #expect(refused.status == 500)
        #expect(message.contains("restored copy") && message.contains("tern restore --original-is-gone"))
        let account: JSON = ["apiVersion": "v1", "kind": "ServiceAccount", "metadata": ["name": "a"]]
        #expect(try server.json("POST", "/api/v1/namespaces/default/serviceaccounts", body: account).status == 201)
        #expect(["/outside", "/optional", "/inside"].map { hook.requests($0).count } == [1, 0, 1])

        _ = try await server.replica.propose(Txn(success: [.delete(noWebhooks)]))
        #expect(try server.json("POST", maps, body: configMap("x")).status == 201)
        try await hook.stop()
        await server.stop()
    }

    @Test func `webhooks see the new managedFields and can change them, but not break them`() async throws {
        let services = LoopbackServices()
        let server = try await server(services)
        let hook = try await TestWebhook(server) { _, request in
            let field = request["name"] == "broken" ? "operation" : "manager"
            return patched([["op": "replace", "path": .string("/metadata/managedFields/0/\(field)"), "value": "hook"]])
        }
        services.lead(to: hook.port)
        try await server.configure("Mutating", "a", [hook.hook("owners", ["configmaps"], path: "/owners")])
        func managers(_ method: String, _ path: String, _ body: JSON) throws -> [JSON?] {
            let written = try server.json(method, "\(maps)\(path)", body: body).body
            return (written["metadata", "managedFields"]?.elements ?? []).map { $0["manager"] }
        }
        #expect(try managers("POST", "?fieldManager=maker", configMap("x")) == ["hook"])
        #expect(try managers("PUT", "/x?fieldManager=editor", configMap("x", ["b": "1"])).contains("hook"))
        let seen = hook.requests("/owners").map { $0["object", "metadata", "managedFields"]?.elements ?? [] }
        #expect(seen.count == 2 && seen[1].contains { $0["manager"] == "editor" })
        #expect(try managers("POST", "?fieldManager=maker", configMap("broken")) == ["maker"])
        try await hook.stop()
        await server.stop()
    }

    @Test func `validating webhooks refuse every way to change an object`() async throws {
        let services = LoopbackServices()
        let server = try await server(services)
        let hook = try await TestWebhook(server) { path, request in
            let operation = request["operation"]?.string ?? ""
            let words =
                "\(operation) \(request["requestResource", "resource"]?.string ?? "")"
                + "/\(request["subResource"]?.string ?? "") \(request["kind", "kind"]?.string ?? "")"
            let isFree = request["object", "metadata", "labels", "free"] != nil || path == "/warn"
            return ["allowed": .bool(isFree), "warnings": ["seen"], "status": ["message": .string(words), "code": 418]]
        }
        services.lead(to: hook.port)
        var deployment: JSON = [
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": ["name": "d"],
            "spec": [
                "selector": ["matchLabels": ["a": "b"]],
                "template": [
                    "metadata": ["labels": ["a": "b"]], "spec": ["containers": [["name": "c", "image": "i"]]]
                ]
            ]
        ]
        let path = "/apis/apps/v1/namespaces/default/deployments"
        #expect(try server.json("POST", path, body: deployment).status == 201)
        let pod: JSON = [
            "apiVersion": "v1", "kind": "Pod", "metadata": ["name": "p"],
            "spec": ["containers": [["name": "c", "image": "i"]]]
        ]
        #expect(try server.json("POST", "/api/v1/namespaces/default/pods", body: pod).status == 201)
        try await server.configure("Validating", "v", [hook.hook("no", ["*/*"], path: "/no")])
        deployment["metadata", "name"] = "e"
        func refused(_ method: String, _ path: String, _ body: JSON?, _ words: String) throws {
            let type = method == "PATCH" ? "application/merge-patch+json" : "application/json"
            let answer = try server.json(method, path, body: body, contentType: type)
            let message = #"admission webhook "no.example.com" denied the request: \#(words)"#
            #expect(answer.status == 418 && answer.body["message"]?.string == message, "\(answer)")
        }
        try refused("POST", path, deployment, "CREATE deployments/ Deployment")
        try refused("PATCH", path + "/d", ["spec": ["replicas": 3]], "UPDATE deployments/ Deployment")
        try refused("PATCH", path + "/d/scale", ["spec": ["replicas": 3]], "UPDATE deployments/scale Scale")
        try refused("PATCH", path + "/d/status", ["status": ["replicas": 3]], "UPDATE deployments/status Deployment")
        try refused("DELETE", path + "/d", nil, "DELETE deployments/ Deployment")
        try refused("DELETE", path, nil, "DELETE deployments/ Deployment")
        let pods = "/api/v1/namespaces/default/pods/p"
        let eviction: JSON = ["apiVersion": "policy/v1", "kind": "Eviction", "metadata": ["name": "p"]]
        try refused("POST", pods + "/eviction", eviction, "CREATE pods/eviction Eviction")
        try refused("POST", pods + "/exec?command=ls&stdout=1", nil, "CONNECT pods/exec PodExecOptions")
        #expect(hook.requests("/no").last?["object", "command"] == ["ls"])
        let request: JSON = ["apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "spec": [:]]
        try refused(
            "POST", "/api/v1/namespaces/default/serviceaccounts/default/token", request,
            "CREATE serviceaccounts/token TokenRequest")

        let free = try server.curl(
            "POST", maps, body: #"{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"f","labels":{"free":""}}}"#,
            more: ["-i"])
        #expect(free.status == 201 && free.body.contains(#"299 - "seen""#), "\(free)")
        let name = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations/v"
        #expect(try server.json("DELETE", name).status == 200)
        try await hook.stop()
        await server.stop()
    }

    @Test func `a webhook that hangs, talks nonsense or is away delays nobody else`() async throws {
        let services = LoopbackServices()
        let server = try await server(services)
        let hook = try await TestWebhook(server) { path, _ in path == "/hang" ? nil : "nonsense" }
        services.lead(to: hook.port)
        func add(_ name: String, _ webhook: JSON, ignores: Bool = false) async throws {
            var webhook = webhook
            webhook["timeoutSeconds"] = 1
            webhook["failurePolicy"] = ignores ? "Ignore" : "Fail"
            webhook["objectSelector"] = ["matchLabels": ["case": .string(name)]]
            try await server.configure("Validating", name, [webhook])
        }
        @Sendable func create(_ name: String) throws -> (status: Int, body: JSON) {
            var map = configMap(name)
            map["metadata", "labels"] = ["case": .string(name)]
            return try server.json("POST", maps, body: map)
        }
        try await add("hang", hook.hook("hang", ["configmaps"], path: "/hang"))
        try await add("ignore", hook.hook("ignore", ["configmaps"], path: "/hang"), ignores: true)
        try await add("nonsense", hook.hook("nonsense", ["configmaps"], path: "/nonsense"))
        var away = hook.hook("away", ["configmaps"], path: "/x", byURL: true)
        away["clientConfig", "url"] = "https://127.0.0.1:1/x"
        try await add("away", away)
        var itself = hook.hook("itself", ["configmaps"], path: "/x", byURL: true)
        itself["clientConfig"] = [
            "url": .string("https://127.0.0.1:\(server.port)\(maps)"),
            "caBundle": .string(Base64.encode(server.authority.certificatePEM.utf8))
        ]
        try await add("itself", itself)
        // A thread of its own: the machine may have few threads for tasks, and each call here blocks one.
        let slow = Mailbox()
        Thread {
            do { slow.put(Data(try create("hang").body.serialized())) } catch { slow.put(Data("\(error)".utf8)) }
        }.start()
        #expect(try create("other").status == 201)
        let late = try JSON.parse(Array(slow.take()))
        let failed = #"Internal error occurred: failed calling webhook"#
        #expect(late["code"] == 500)
        #expect(
            late["message"]?.string == #"\#(failed) "hang.example.com": failed to call webhook: "#
                + #"Post "https://hook.tools.svc:443/hang?timeout=1s": context deadline exceeded"#, "\(late)")
        #expect(try create("ignore").status == 201)
        for name in ["nonsense", "away", "itself"] {
            let answer = try create(name)
            #expect(answer.status == 500 && answer.body["message"]?.string?.hasPrefix(failed) == true, "\(answer)")
        }
        services.lead(to: 0)
        let missing = try create("nonsense").body["message"]?.string ?? ""
        #expect(missing.hasSuffix(#"services "hook" not found"#), "\(missing)")
        try await hook.stop()
        await server.stop()
    }

    @Test func `all webhooks of one write share one time limit`() async throws {
        let services = LoopbackServices()
        let server = try await TestServer(limits: {
            $0.services = services
            $0.webhookTimeMax = .seconds(1)
        })
        let hook = try await TestWebhook(server) { _, _ in nil }
        services.lead(to: hook.port)
        for name in ["first", "second"] {
            var webhook = hook.hook(name, ["configmaps"], path: "/\(name)")
            webhook["timeoutSeconds"] = 30
            webhook["failurePolicy"] = "Ignore"
            try await server.configure("Mutating", name, [webhook])
        }
        let late = try server.json("POST", maps, body: configMap("x"))
        #expect(late.status == 504, "\(late)")
        #expect(hook.requests("/first").count == 1 && hook.requests("/second").isEmpty)
        try await hook.stop()
        await server.stop()
    }

    @Test func `a write that meets another one asks a webhook only once for the same object`() async throws {
        let services = LoopbackServices()
        let server = try await server(services)
        let isFirst = Atomic<Bool>(true)
        let hook = try await TestWebhook(server) { _, _ in
            if isFirst.exchange(false, ordering: .relaxed) {
                // The namespace that the plan has seen is another one now.
                let labels: JSON = ["metadata": ["labels": ["changed": "yes"]]]
                do {
                    _ = try server.json(
                        "PATCH", "/api/v1/namespaces/default", body: labels,
                        contentType: "application/merge-patch+json")
                } catch { return nil }
            }
            return ["allowed": true]
        }
        services.lead(to: hook.port)
        try await server.configure("Validating", "v", [hook.hook("once", ["configmaps"], path: "/once")])
        let made = try server.json("POST", maps, body: configMap("x"))
        #expect(made.status == 201, "\(made)")
        #expect(!isFirst.load(ordering: .relaxed) && hook.requests("/once").count == 1)
        try await hook.stop()
        await server.stop()
    }

    @Test func `a custom resource is pruned and defaulted after a webhook has changed it`() async throws {
        let services = LoopbackServices()
        let server = try await server(services)
        let loops = server.startLoops()
        let hook = try await TestWebhook(server) { _, _ in
            patched([
                ["op": "remove", "path": "/spec/size"], ["op": "add", "path": "/spec/unknown", "value": 1],
                ["op": "add", "path": "/spec/color", "value": "red"]
            ])
        }
        services.lead(to: hook.port)
        try await CustomResourceTests.define(server, CustomResourceTests.definition(CustomResourceTests.plain))
        try await server.configure("Mutating", "m", [hook.hook("widgets", ["widgets"], path: "/w")])
        let widget = CustomResourceTests.widget("a", ["size": 7])
        let made = try server.json("POST", CustomResourceTests.objects, body: widget)
        #expect(made.status == 201 && made.body["spec"] == ["size": 3, "color": "red"], "\(made)")
        loops.stop()
        try await hook.stop()
        await server.stop()
    }

    @Test func `dry runs and match conditions decide whether a webhook is called`() async throws {
        let services = LoopbackServices()
        let server = try await server(services)
        let hook = try await TestWebhook(server) { _, _ in ["allowed": false] }
        services.lead(to: hook.port)
        var webhook = hook.hook("some", ["configmaps"], path: "/x")
        webhook["matchConditions"] = [
            ["name": "not-free", "expression": "!object.metadata.name.startsWith('free')"],
            ["name": "user", "expression": "request.userInfo.username == 'admin'"],
            ["name": "access", "expression": "authorizer.requestResource.check('create').allowed()"]
        ]
        try await server.configure("Validating", "v", [webhook])
        #expect(try server.json("POST", maps, body: configMap("free-1")).status == 201)
        #expect(hook.requests("/x").isEmpty)
        let dry = try server.json("POST", maps + "?dryRun=All", body: configMap("x"))
        #expect(dry.status == 400 && hook.requests("/x").first?["dryRun"] == true)
        var bad = webhook
        bad["matchConditions"] = [["name": "bad", "expression": "object.metadata.name =="]]
        await #expect(throws: StatusError.self) { try await server.configure("Validating", "w", [bad]) }
        try await hook.stop()
        await server.stop()
    }

    @Test func `a write fails if a webhook that may be ignored uses up the request's own timeout`() async throws {
        let server = try await TestServer()
        let hook = try await TestWebhook(server) { _, _ in nil }
        var webhook = hook.hook("mute", ["configmaps"], path: "/", byURL: true)
        webhook["failurePolicy"] = "Ignore"
        try await server.configure("Mutating", "mute", [webhook])
        #expect(try server.json("POST", maps + "?timeout=1s", body: configMap("x")).status == 504)
        #expect(try server.json("GET", maps + "/x").status == 404)
        try await hook.stop()
        await server.stop()
    }

    @Test func `an owner that a webhook adds twice is stored once`() async throws {
        let server = try await TestServer()
        let owner: JSON = ["apiVersion": "v1", "kind": "Node", "name": "n", "uid": "1", "controller": true]
        let hook = try await TestWebhook(server) { _, _ in
            patched([["op": "add", "path": "/metadata/ownerReferences", "value": [owner, owner]]])
        }
        try await server.configure("Mutating", "own", [hook.hook("own", ["configmaps"], path: "/", byURL: true)])
        #expect(try server.json("POST", maps, body: configMap("x")).body["metadata", "ownerReferences"] == [owner])
        try await hook.stop()
        await server.stop()
    }

    @Test func `a webhook may add a stray field to an exec, and its warning about an eviction arrives`() async throws {
        let server = try await server(LoopbackServices())
        let hook = try await TestWebhook(server) { _, _ in
            var response = patched([["op": "add", "path": "/stray", "value": 1]])
            response["warnings"] = ["mind the pod"]
            return response
        }
        let webhook = hook.hook("all", ["pods/exec", "pods/eviction"], path: "/", byURL: true)
        try await server.configure("Mutating", "all", [webhook])
        let pods = "/api/v1/namespaces/default/pods"
        #expect(try server.curl("POST", pods + "/absent/exec?command=ls&stdout=1").status == 404)
        let pod: JSON = ["metadata": ["name": "p"], "spec": ["containers": [["name": "c", "image": "i"]]]]
        #expect(try server.json("POST", pods, body: pod).status == 201)
        let eviction = #"{"apiVersion":"policy/v1","kind":"Eviction","metadata":{"name":"p"}}"#
        #expect(try server.curl("POST", pods + "/p/eviction", body: eviction, more: ["-i"]).body.contains("mind the"))
        try await hook.stop()
        await server.stop()
    }
}
