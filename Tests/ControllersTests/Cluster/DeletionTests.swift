// The effects of deletions on dependent objects, on a real API server.
import API
import APIServer
import Controllers
import Testing

private let configMap: JSON = ["apiVersion": "v1", "kind": "ConfigMap", "metadata": ["name": "settings"]]

private func plainPod(_ name: String, finalizers: [JSON] = []) -> JSON {
    var pod: JSON = [
        "apiVersion": "v1", "kind": "Pod", "metadata": ["name": .string(name)],
        "spec": ["containers": [["name": "c", "image": "web:1"]], "terminationGracePeriodSeconds": 1]
    ]
    if !finalizers.isEmpty { pod["metadata", "finalizers"] = .array(finalizers) }
    return pod
}

@Suite(.serialized, .timeLimit(.minutes(3)))
struct DeletionTests {
    private func withCluster(
        lag: Duration = .zero, _ body: (LoopsCluster) async throws -> Void
    ) async throws {
        let cluster = try await LoopsCluster(lag: lag)
        do {
            try await cluster.join("w1")
            try await cluster.join("w2")
            try await body(cluster)
        } catch {
            await cluster.stop()
            throw error
        }
        await cluster.stop()
    }

    private func isGone(
        _ client: InProcessClient, _ resource: GroupVersionResource, _ name: String
    ) async throws
        -> Bool
    {
        do throws(StatusError) {
            _ = try await client.get(resource, namespace: resource == .namespaces ? nil : "default", name: name)
            return false
        } catch {
            guard error.isNotFound else { throw error }
            return true
        }
    }

    @Test func `pods that have just started outlive a controller that is deleted with the policy Orphan`() async throws
    {
        try await withCluster(lag: .milliseconds(300)) { cluster in
            let client = cluster.client
            let template: JSON = [
                "metadata": ["labels": ["app": "rc"]], "spec": ["containers": [["name": "c", "image": "web:1"]]]
            ]
            let controller: JSON = [
                "apiVersion": "v1", "kind": "ReplicationController", "metadata": ["name": "rc"],
                "spec": ["replicas": 100, "selector": ["app": "rc"], "template": template]
            ]
            _ = try await cluster.make(.replicationControllers, controller)
            try await cluster.until("100 pods") { try await cluster.pods("app=rc").count == 100 }
            let pods = Set(try await cluster.pods("app=rc").map(\.uid))
            try await client.delete(
                .replicationControllers, namespace: "default", name: "rc", DeleteOptions(propagationPolicy: "Orphan"))
            try await cluster.until("end of the controller") { try await isGone(client, .replicationControllers, "rc") }
            // When the collector has taken real garbage that came later, it has judged the pods too.
            var garbage = plainPod("garbage")
            garbage["metadata", "ownerReferences"] = [
                ["apiVersion": "v1", "kind": "ReplicationController", "name": "rc", "uid": "gone"]
            ]
            _ = try await cluster.make(.pods, garbage)
            try await cluster.until("end of the garbage") { try await isGone(client, .pods, "garbage") }
            let left = try await cluster.pods("app=rc")
            #expect(Set(left.map(\.uid)) == pods)
            #expect(left.allSatisfy { $0.ownerReferences.isEmpty && !$0.isBeingDeleted })
        }
    }

    @Test func `a pod is orphaned although its cache catches up while the collector lists other kinds`() async throws {
        try await withCluster(lag: .seconds(1)) { cluster in
            let client = cluster.client
            let slow = TermClient(client) {
                do {
                    try await cluster.until("the caches show the later pod") {
                        cluster.controllers.caches.pods.get("default/later") != nil
                    }
                } catch { Issue.record(error) }
            }
            try await cluster.deactivate()
            cluster.controllers.activate(client: slow)
            func makePod(_ name: String, ownerUID: String) async throws {
                var pod = plainPod(name)
                pod["metadata", "ownerReferences"] = [
                    ["apiVersion": "v1", "kind": "ConfigMap", "name": "settings", "uid": .string(ownerUID)]
                ]
                _ = try await cluster.make(.pods, pod)
            }
            try await makePod("garbage", ownerUID: "gone")
            try await cluster.until("the collector works") { try await isGone(client, .pods, "garbage") }
            let owner = try await cluster.make(.configMaps, configMap)
            try await makePod("kept", ownerUID: owner.uid)
            try await client.delete(
                .configMaps, namespace: "default", name: "settings", DeleteOptions(propagationPolicy: "Orphan"))
            _ = try await cluster.make(.pods, plainPod("later"))
            try await cluster.until("end of the owner") { try await isGone(client, .configMaps, "settings") }
            let kept = try await client.get(.pods, namespace: "default", name: "kept")
            #expect(kept.ownerReferences.isEmpty)
        }
    }

    @Test func `three pods that own each other in a circle go when one of them is deleted in the foreground`()
        async throws
    {
        try await withCluster { cluster in
            let client = cluster.client
            var made: [JSON] = []
            for name in ["pod1", "pod2", "pod3"] { made.append(try await cluster.make(.pods, plainPod(name))) }
            for (i, pod) in made.enumerated() {
                let owner = made[(i + 2) % 3]
                let reference: JSON = [
                    "apiVersion": "v1", "kind": "Pod", "name": .string(owner.name), "uid": .string(owner.uid),
                    "controller": true, "blockOwnerDeletion": true
                ]
                _ = try await client.patch(
                    .pods, namespace: "default", name: pod.name, subresource: nil, type: .strategic,
                    ["metadata": ["ownerReferences": [reference]]])
            }
            try await client.delete(
                .pods, namespace: "default", name: "pod1", DeleteOptions(propagationPolicy: "Foreground"))
            try await cluster.until("end of the circle") { try await cluster.pods().isEmpty }
        }
    }

    @Test func `a namespace under deletion keeps its other objects until its pods are gone`() async throws {
        try await withCluster { cluster in
            let client = cluster.client
            _ = try await client.create(
                .namespaces, namespace: nil, ["apiVersion": "v1", "kind": "Namespace", "metadata": ["name": "n"]])
            try await cluster.wait("account") {
                try await client.get(.serviceAccounts, namespace: "n", name: "default")
            }
            _ = try await client.create(.pods, namespace: "n", plainPod("held", finalizers: ["example.com/hold"]))
            _ = try await client.create(.configMaps, namespace: "n", configMap)
            try await client.delete(.namespaces, namespace: nil, name: "n", DeleteOptions())
            try await cluster.until("a deleted pod and conditions") {
                let namespace = try await client.get(.namespaces, namespace: nil, name: "n")
                let pod = try await client.get(.pods, namespace: "n", name: "held")
                let types = (namespace["status", "conditions"]?.elements ?? []).compactMap { $0["type"]?.string }
                return pod.isBeingDeleted && types.contains("NamespaceDeletionContentFailure")
            }
            _ = try await client.get(.configMaps, namespace: "n", name: "settings")
            _ = try await client.patch(
                .pods, namespace: "n", name: "held", subresource: nil, type: .merge,
                ["metadata": ["finalizers": .null]])
            try await cluster.until("end of the namespace") { try await isGone(client, .namespaces, "n") }
        }
    }

    @Test func `hand-written Endpoints become an EndpointSlice that follows them`() async throws {
        try await withCluster { cluster in
            let client = cluster.client
            _ = try await cluster.make(
                .services,
                [
                    "apiVersion": "v1", "kind": "Service", "metadata": ["name": "outside"],
                    "spec": ["ports": [["name": "example", "port": 80]]]
                ])
            func slices() async throws -> [JSON] {
                let options = ListOptions(labelSelector: "kubernetes.io/service-name=outside")
                return try await client.list(.endpointSlices, namespace: "default", options).items
            }
            func endpoints(_ address: String) -> JSON {
                [
                    "apiVersion": "v1", "kind": "Endpoints", "metadata": ["name": "outside"],
                    "subsets": [["addresses": [["ip": .string(address)]], "ports": [["port": 80]]]]
                ]
            }
            func shows(_ address: JSON) async throws -> Bool {
                let found = try await slices()
                return found.count == 1 && found[0]["ports"]?.elements.map { $0["port"] } == [80]
                    && found[0]["endpoints"]?.elements.map { $0["addresses"] } == [[address]]
            }
            _ = try await cluster.make(.endpoints, endpoints("10.1.2.3"))
            try await cluster.until("a mirrored slice") { try await shows("10.1.2.3") }
            _ = try await client.update(
                .endpoints, namespace: "default", name: "outside", subresource: nil, endpoints("10.2.3.4"))
            try await cluster.until("a changed slice") { try await shows("10.2.3.4") }
            try await client.delete(.endpoints, namespace: "default", name: "outside", DeleteOptions())
            try await cluster.until("no slice") { try await slices().isEmpty }
        }
    }

    /// The lag lets the collector see the pod only after the kind of its owner is gone.
    @Test func `the dependents of custom objects are deleted with the CustomResourceDefinition`() async throws {
        try await withCluster(lag: .seconds(2)) { cluster in
            let client = cluster.client
            let schema: JSON = ["openAPIV3Schema": ["type": "object"]]
            let version: JSON = ["name": "v1", "served": true, "storage": true, "schema": schema]
            var definition: JSON = ["apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition"]
            definition["metadata"] = ["name": "shops.example.com"]
            definition["spec"] = ["group": "example.com", "scope": "Namespaced", "versions": [version]]
            definition["spec", "names"] = ["plural": "shops", "kind": "Shop"]
            _ = try await client.create(.customResourceDefinitions, namespace: nil, definition)
            let shop = try await cluster.wait("the shop") { () async throws -> JSON? in
                let shop: JSON = ["apiVersion": "example.com/v1", "kind": "Shop", "metadata": ["name": "s"]]
                return try await cluster.make(GroupVersionResource("example.com", "v1", "shops"), shop)
            }
            var dependent = plainPod("till")
            dependent["metadata", "ownerReferences"] = [
                ["apiVersion": "example.com/v1", "kind": "Shop", "name": "s", "uid": .string(shop.uid)]
            ]
            _ = try await cluster.make(.pods, dependent)
            try await client.delete(.customResourceDefinitions, namespace: nil, name: definition.name, DeleteOptions())
            try await cluster.until("the pod's deletion") { try await isGone(client, .pods, "till") }
        }
    }
}
