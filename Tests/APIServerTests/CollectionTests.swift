// Deleting many objects and evicting one: what watchers see, what stays, and that other writers have their turn.
import API
import APIServer
import Foundation
import Testing

@Suite(.serialized) struct CollectionTests {
    private static let configMaps = GroupVersionResource("", "v1", "configmaps")

    private func fill(_ server: TestServer, _ count: Int) async throws {
        try await withThrowingTaskGroup(of: Void.self) { group in
            for number in 0..<count {
                var object: JSON = [
                    "apiVersion": "v1", "kind": "ConfigMap", "metadata": ["name": .string("c\(number)")]
                ]
                if number % 100 == 0 { object["metadata", "finalizers"] = ["example.com/hold"] }
                let made = object
                group.addTask { _ = try await server.client.create(Self.configMaps, namespace: "default", made) }
            }
            try await group.waitForAll()
        }
    }

    @Test func `a collection is deleted object by object: each has a revision of its own, finalizers hold theirs`()
        async throws
    {
        let server = try await TestServer()
        try await fill(server, 1000)
        let start = try server.json("GET", "/api/v1/namespaces/default/configmaps?limit=1").body
        let watch = try server.watch(
            "/api/v1/namespaces/default/configmaps?watch=1&resourceVersion=\(start["metadata", "resourceVersion"]?.string ?? "")"
        )
        let answer = try server.json("DELETE", "/api/v1/namespaces/default/configmaps")
        #expect(answer.status == 200 && answer.body["items"]?.elements.count == 1000)
        let events = try await watch.events { $0.count >= 1000 }
        watch.end()
        #expect(events.filter { $0["type"] == "DELETED" }.count == 990)
        #expect(events.filter { $0["type"] == "MODIFIED" }.count == 10)
        #expect(Set(events.compactMap { $0["object"]?.resourceVersion }).count == 1000)
        let left = try server.json("GET", "/api/v1/namespaces/default/configmaps").body["items"]?.elements ?? []
        #expect(left.count == 10 && left.allSatisfy(\.isBeingDeleted))
        await server.stop()
    }

    @Test func `watchers see a pod without a node as terminating before it goes`() async throws {
        let server = try await TestServer()
        let pods = "/api/v1/namespaces/default/pods"
        _ = try server.json(
            "POST", "/api/v1/namespaces/default/serviceaccounts", body: ["metadata": ["name": "default"]])
        let pod: JSON = ["metadata": ["name": "a"], "spec": ["containers": [["name": "c", "image": "i"]]]]
        let created = try server.json("POST", pods, body: pod)
        try #require(created.status == 201, "\(created.body)")
        let watch = try server.watch("\(pods)?watch=1&resourceVersion=\(created.body.resourceVersion)")
        let answer = try server.json("DELETE", "\(pods)/a")
        #expect(try server.json("GET", "\(pods)/a").status == 404)
        let events = try await watch.events { $0.last?["type"] == "DELETED" }
        watch.end()
        #expect(events.map { $0["type"]?.string } == ["MODIFIED", "DELETED"])
        #expect(events.allSatisfy { $0["object"]?.isBeingDeleted == true })
        #expect(answer.body.resourceVersion == events.last?["object"]?.resourceVersion)
        await server.stop()
    }

    @Test func `one account cannot take all watches, and another still gets one`() async throws {
        let server = try await TestServer(limits: { $0.watchersMax = 4 })
        let role: JSON = [
            "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRole", "metadata": ["name": "reader"],
            "rules": [["apiGroups": [""], "resources": ["configmaps"], "verbs": ["list", "watch"]]]
        ]
        let binding: JSON = [
            "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRoleBinding", "metadata": ["name": "reader"],
            "roleRef": ["apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "reader"],
            "subjects": [["kind": "User", "apiGroup": "rbac.authorization.k8s.io", "name": "jane"]]
        ]
        let group = "/apis/rbac.authorization.k8s.io/v1"
        #expect(try server.json("POST", group + "/clusterroles", body: role).status == 201)
        #expect(try server.json("POST", group + "/clusterrolebindings", body: binding).status == 201)
        let path = "/api/v1/configmaps?watch=1&allowWatchBookmarks=true"
        let held = try (0..<2).map { _ in try server.watch(path, user: "jane-token") }
        for watch in held { _ = try await watch.events { !$0.isEmpty } }
        #expect(try server.curl("GET", path + "&timeoutSeconds=1", user: "jane-token").status == 429)
        #expect(try server.curl("GET", path + "&timeoutSeconds=1").status == 200)
        for watch in held { watch.end() }
        await server.stop()
    }

    @Test func `an eviction marks the pod and begins its end in one change`() async throws {
        let server = try await TestServer()
        _ = try server.json(
            "POST", "/api/v1/namespaces/default/serviceaccounts", body: ["metadata": ["name": "default"]])
        let pods = "/api/v1/namespaces/default/pods"
        let pod: JSON = [
            "metadata": ["name": "p"], "spec": ["nodeName": "w1", "containers": [["name": "c", "image": "i"]]]
        ]
        var made = try server.json("POST", pods, body: pod).body
        made["status", "phase"] = "Running"
        let running = try server.json("PUT", pods + "/p/status", body: made).body
        let watch = try server.watch(pods + "?watch=1&resourceVersion=\(running.resourceVersion)")
        let evicted = try server.json(
            "POST", pods + "/p/eviction",
            body: ["apiVersion": "policy/v1", "kind": "Eviction", "metadata": ["name": "p"]])
        #expect(evicted.status == 201, "\(evicted.body)")
        let events = try await watch.events { !$0.isEmpty }
        watch.end()
        let first = events.first?["object"]
        #expect(first?.isBeingDeleted == true)
        #expect(first?["status", "conditions"]?.elements.contains { $0["type"] == "DisruptionTarget" } == true)
        await server.stop()
    }
}
