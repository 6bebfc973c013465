// A resize that no state of the pod's node allows is refused at once.
import API
import APIServer
import Testing

@Suite struct ResizeAdmissionTests {
    private static func pod(on node: String) -> JSON {
        let amounts: JSON = ["requests": ["cpu": "500m", "memory": "1Gi"]]
        return [
            "apiVersion": "v1", "kind": "Pod", "metadata": ["name": .string("on-\(node)")],
            "spec": [
                "nodeName": .string(node), "containers": [["name": "c", "image": "img", "resources": amounts]]
            ]
        ]
    }

    private static func node(_ name: String, system: String) -> JSON {
        [
            "apiVersion": "v1", "kind": "Node",
            "metadata": ["name": .string(name), "labels": ["kubernetes.io/os": .string(system)]],
            "status": ["allocatable": ["cpu": "2", "memory": "2Gi"]]
        ]
    }

    /// Asks for other amounts; returns the refusal.
    private static func resize(_ client: InProcessClient, on node: String, _ requests: JSON) async -> StatusError? {
        do throws(StatusError) {
            var pod = try await client.get(.pods, namespace: "default", name: "on-\(node)")
            pod["spec", "containers"] = pod["spec", "containers"].map { list in
                .array(
                    list.elements.map { container in
                        var container = container
                        container["resources", "requests"] = requests
                        return container
                    })
            }
            _ = try await client.update(.pods, namespace: "default", name: pod.name, subresource: "resize", pod)
            return nil
        } catch { return error }
    }

    @Test func `a resize of the whole pod needs a kubelet that declares it`() async throws {
        let server = try await TestServer()
        let (core, patchType) = ("/api/v1/namespaces/default", "application/merge-patch+json")
        var node = Self.node("stock", system: "linux")
        node["status", "nodeInfo", "kubeletVersion"] = "v1.34.3"
        var pod = Self.pod(on: "stock")
        pod["spec", "resources"] = ["requests": ["cpu": "1"]]
        #expect(
            try server.json("POST", "\(core)/serviceaccounts", body: ["metadata": ["name": "default"]]).status == 201)
        #expect(try server.json("POST", "/api/v1/nodes", body: node).status == 201)
        #expect(try server.json("POST", "\(core)/pods", body: pod).status == 201)
        func declare(_ features: JSON) throws -> Int {
            let patch: JSON = ["status": ["declaredFeatures": features]]
            return try server.json("PATCH", "/api/v1/nodes/stock/status", body: patch, contentType: patchType).status
        }
        func resize() throws -> JSON {
            let patch: JSON = ["spec": ["resources": ["requests": ["cpu": "2"]]]]
            return try server.json("PATCH", "\(core)/pods/on-stock/resize", body: patch, contentType: patchType).body
        }
        let feature = "InPlacePodLevelResourcesVerticalScaling"
        #expect(try resize()["message"]?.string?.contains("requires features \(feature) which") == true)
        #expect(try [["a"], ["A/"], ["B", "A"], ["A", "A"]].map(declare) == [422, 422, 422, 422])
        #expect(try declare(["A/b1", .string(feature)]) == 200)
        #expect(try resize()["spec", "resources", "requests", "cpu"] == "2")
        await server.stop()
    }

    @Test func `a resize beyond the node, or on a node without Linux, is refused`() async throws {
        let server = try await TestServer()
        let client = server.client
        let account: JSON = ["apiVersion": "v1", "kind": "ServiceAccount", "metadata": ["name": "default"]]
        _ = try await client.create(.serviceAccounts, namespace: "default", account)
        for (name, system) in [("small", "linux"), ("other", "windows")] {
            _ = try await client.create(.nodes, namespace: nil, Self.node(name, system: system))
            _ = try await client.create(.pods, namespace: "default", Self.pod(on: name))
        }
        #expect(await Self.resize(client, on: "small", ["cpu": "1", "memory": "1Gi"]) == nil)
        let tooLarge = await Self.resize(client, on: "small", ["cpu": "4", "memory": "3Gi"])
        #expect(tooLarge?.code == 403)
        #expect(
            tooLarge?.message.hasSuffix(
                "node didn't have enough allocatable resources: cpu, requested: 4000, allocatable: 2000; "
                    + "memory, requested: 3221225472, allocatable: 2147483648") == true)
        #expect(tooLarge?.status["details", "causes"]?[0]?["reason"] == "NodeCapacity")
        let foreign = await Self.resize(client, on: "other", ["cpu": "1", "memory": "1Gi"])
        #expect(foreign?.status["details", "causes"]?[0]?["reason"] == "UnsupportedPlatform")
        await server.stop()
    }
}
