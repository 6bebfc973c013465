// EndpointSlices that another controller writes, as Knative's autoscaler does for the holders of its leases.
import API
import APIServer
import Controllers
import Testing

@Suite(.serialized, .timeLimit(.minutes(3)))
struct ForeignSliceTests {
    private func service(_ name: String, selector: JSON) -> JSON {
        [
            "apiVersion": "v1", "kind": "Service", "metadata": ["name": .string(name)],
            "spec": ["ports": [["name": "http", "port": 80]], "selector": selector]
        ]
    }

    private func slice(of service: String) -> JSON {
        [
            "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
            "metadata": [
                "name": .string(service),
                "labels": [
                    "kubernetes.io/service-name": .string(service),
                    "endpointslice.kubernetes.io/managed-by": "activator.example.com"
                ]
            ],
            "endpoints": [["addresses": ["10.244.1.5"]]], "ports": [["name": "http", "port": 8012]]
        ]
    }

    private func slices(_ cluster: LoopsCluster, of service: String) async throws -> [JSON] {
        let options = ListOptions(labelSelector: "kubernetes.io/service-name=\(service)")
        return try await cluster.client.list(.endpointSlices, namespace: "default", options).items
    }

    private func run(_ cluster: LoopsCluster) async throws {
        var written: [JSON] = []
        for name in ["plain", "selecting"] { written.append(try await cluster.make(.endpointSlices, slice(of: name))) }
        _ = try await cluster.make(.services, service("plain", selector: [:]))
        _ = try await cluster.make(.services, service("selecting", selector: ["app": "web"]))
        try await cluster.until("a second slice") { try await slices(cluster, of: "selecting").count == 2 }

        try await cluster.deactivate()
        try await cluster.client.delete(.services, namespace: "default", name: "selecting", DeleteOptions())
        cluster.activate()
        try await cluster.until("one slice again") { try await slices(cluster, of: "selecting").count == 1 }
        for slice in written {
            let versions = try await slices(cluster, of: slice.name).map(\.resourceVersion)
            #expect(versions == [slice.resourceVersion])
        }
    }

    @Test func `slices of another controller stay unchanged beside a Service's own, also under a new leader`()
        async throws
    {
        let cluster = try await LoopsCluster()
        do { try await run(cluster) } catch {
            await cluster.stop()
            throw error
        }
        await cluster.stop()
    }
}
