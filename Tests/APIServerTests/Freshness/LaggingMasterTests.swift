// What one master has acknowledged counts at once on another, whose state and watches lag.
import API
import APIServer
import Controllers
import KVCore
import KVReplica
import Objects
import Testing

@Suite(.serialized) struct LaggingMasterTests {
    private let core: String = "/api/v1/namespaces/default"
    private let maps: String = "/api/v1/namespaces/default/configmaps"
    private let roles: String = "/apis/rbac.authorization.k8s.io/v1"
    private let first: TestServer
    private let store: MeddledStore

    init() async throws {
        first = try await TestServer()
        store = MeddledStore(first.replica)
        store.holdDeliveries()
    }

    @discardableResult
    private func create(_ path: String, _ name: String, _ fields: JSON = [:]) throws -> JSON {
        var object = fields
        object["metadata", "name"] = .string(name)
        let answer = try first.json("POST", path, body: object)
        try #require(answer.status == 201, "\(answer.body)")
        return answer.body
    }

    /// Makes the role `all`, and gives it to every user.
    private func permitAll() throws {
        let objects: JSON = ["apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]]
        try create("\(roles)/clusterroles", "all", ["rules": [objects, ["nonResourceURLs": ["*"], "verbs": ["*"]]]])
        let subject: JSON = ["kind": "Group", "name": "system:authenticated"]
        try create(
            "\(roles)/clusterrolebindings", "all",
            ["roleRef": ["kind": "ClusterRole", "name": "all"], "subjects": [subject]])
    }

    private func newToken() throws -> String {
        try create("\(core)/serviceaccounts", "robot")
        let issued = try create("\(core)/serviceaccounts/robot/token", "robot", ["spec": [:]])
        return try #require(issued["status", "token"]?.string)
    }

    @Test func `a revoked token and a revoked role permit nothing, whatever the resourceVersion`() async throws {
        let second = try await SecondMaster(first, store)
        try permitAll()
        let watch = "?watch=1&resourceVersion=1&timeoutSeconds=1"
        for (method, query) in [("POST", ""), ("GET", ""), ("GET", "?resourceVersion=0"), ("GET", watch)] {
            let token = try newToken()
            #expect(try second.ask("GET", maps, token: token).status == 200)
            store.lag()
            #expect(try first.curl("DELETE", "\(core)/serviceaccounts/robot").status == 200)
            let map: JSON = ["metadata": ["name": "a"]]
            let answer = try second.ask(method, maps + query, method == "POST" ? map : JSON?.none, token: token)
            #expect(answer.status == 401, "\(method) \(query)")
        }
        #expect(try second.ask("GET", maps, token: "jane-token").status == 200)
        store.lag()
        #expect(try first.curl("DELETE", "\(roles)/clusterrolebindings/all").status == 200)
        #expect(try second.ask("GET", maps, token: "jane-token").status == 403)
        await second.stop()
    }

    @Test func `a new policy binds clients and controllers`() async throws {
        let second = try await SecondMaster(first, store)
        let policies = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolic"
        let rule: JSON = ["apiGroups": [""], "apiVersions": ["v1"], "operations": ["*"], "resources": ["configmaps"]]
        let spec: JSON = ["validations": [["expression": "false"]], "matchConstraints": ["resourceRules": [rule]]]
        try create(policies + "ies", "none", ["spec": spec])
        let map: JSON = ["apiVersion": "v1", "kind": "ConfigMap", "metadata": ["generateName": "a"]]
        for isInProcess in [false, true] {
            #expect(try second.ask("POST", maps, map).status == 201)
            store.lag()
            try create(policies + "ybindings", "none", ["spec": ["policyName": "none", "validationActions": ["Deny"]]])
            if isInProcess {
                let refusal = await #expect(throws: StatusError.self) {
                    _ = try await second.api.client().create(.configMaps, namespace: "default", map)
                }
                #expect(refusal?.code == 422)
            } else {
                #expect(try second.ask("POST", maps, map).status == 422)
            }
            #expect(try first.curl("DELETE", policies + "ybindings/none").status == 200)
        }
        await second.stop()
    }

    @Test func `a new LimitRange, budget and quota apply to the next write`() async throws {
        let second = try await SecondMaster(first, store)
        try create("\(core)/serviceaccounts", "default")
        store.lag()
        try create("\(core)/limitranges", "l", ["spec": ["limits": [["type": "Container", "default": ["cpu": "7m"]]]]])
        let pod: JSON = ["metadata": ["name": "p"], "spec": ["containers": [["name": "a", "image": "a"]]]]
        #expect(try second.ask("POST", "\(core)/pods", pod).body.contains(#""cpu":"7m""#))
        let ready: JSON = ["status": ["phase": "Running", "conditions": [["type": "Ready", "status": "True"]]]]
        #expect(try second.ask("PATCH", "\(core)/pods/p/status", ready).status == 200)
        store.lag()
        let budget: JSON = ["spec": ["minAvailable": 1, "selector": [:]]]
        try create("/apis/policy/v1/namespaces/default/poddisruptionbudgets", "b", budget)
        let eviction: JSON = ["apiVersion": "policy/v1", "kind": "Eviction", "metadata": ["name": "p"]]
        #expect(try second.ask("POST", "\(core)/pods/p/eviction", eviction).status == 429)
        store.lag()
        try await first.limitConfigMaps(to: 0)
        #expect(try second.ask("POST", maps, ["metadata": ["name": "a"]]).status == 403)
        await second.stop()
    }

    @Test func `dry runs, reviews and the served kinds show the newest state`() async throws {
        let second = try await SecondMaster(first, store)
        try create(maps, "a", ["data": ["k": "old"]])
        store.lag()
        #expect(
            try first.json("PUT", "\(maps)/a", body: ["metadata": ["name": "a"], "data": ["k": "new"]]).status == 200)
        #expect(try second.ask("PATCH", "\(maps)/a?dryRun=All", ["data": ["b": "1"]]).body.contains(#""k":"new""#))
        store.lag()
        let review: JSON = ["spec": ["token": .string(try newToken())]]
        let reviewed = try second.ask("POST", "/apis/authentication.k8s.io/v1/tokenreviews", review)
        #expect(reviewed.body.contains(#""authenticated":true"#))
        store.lag()
        let loops = first.startLoops()
        try await CustomResourceTests.define(first, CustomResourceTests.definition(CustomResourceTests.plain))
        loops.stop()
        #expect(try second.ask("GET", "/apis/example.com/v1").body.contains("widgets"))
        #expect(try second.ask("GET", CustomResourceTests.objects).status == 200)
        await second.stop()
    }

    @Test func `without a majority a token reads old state, and gets no dry run and no later change`() async throws {
        try permitAll()
        try create(maps, "kept")
        let alone = try await SecondMaster(first, CutOffStore(replica: first.replica))
        for path in ["\(maps)?resourceVersion=0", "\(maps)/kept?resourceVersion=1", "/apis", "/metrics", "/livez"] {
            #expect(try alone.ask("GET", path, token: "jane-token").status == 200, "\(path)")
        }
        for (method, path) in [("GET", maps), ("DELETE", "\(maps)/kept?dryRun=All&resourceVersion=0")] {
            #expect(try alone.ask(method, path, token: "jane-token").status == 503, "\(path)")
        }
        // The master ends the watch; curl would add a line about its time limit.
        let watched = try alone.ask("GET", "\(maps)?watch=1&resourceVersion=0", token: "jane-token")
        #expect(try JSON.parse(watched.body)["object", "metadata", "name"] == "kept")
        await alone.stop()
    }

    @Test func `a request that was judged on local state reads nothing newer`() async throws {
        let judged = first.replica.view().revision
        func read(_ freshness: Freshness) async -> Revision? {
            await withCheckedContinuation { continuation in
                RequestState.local(judged).read(freshness, from: first.replica) { result in
                    guard case .success(let read) = result else { return continuation.resume(returning: nil) }
                    continuation.resume(returning: read.view.revision)
                }
            }
        }
        for old in [Freshness.any, .atLeast(judged), .exactly(judged, KeyRange(Key("a")))] {
            #expect(await read(old) == judged)
        }
        try create(maps, "later")
        for new in [Freshness.linearizable, .any, .atLeast(judged.next), .exactly(judged.next, KeyRange(Key("a")))] {
            #expect(await read(new) == nil)
        }
        await first.stop()
    }
}

extension TestServer {
    /// Makes a quota in `default`, with the status that its controller would write.
    func limitConfigMaps(to count: Int) async throws {
        let hard: JSON = ["configmaps": .string("\(count)")]
        var quota: JSON = ["apiVersion": "v1", "kind": "ResourceQuota", "metadata": ["name": "q"]]
        quota["spec"] = ["hard": hard]
        quota = try await client.create(.resourceQuotas, namespace: "default", quota)
        quota["status"] = ["hard": hard, "used": ["configmaps": "0"]]
        _ = try await client.updateStatus(.resourceQuotas, namespace: "default", name: "q", quota)
    }
}
