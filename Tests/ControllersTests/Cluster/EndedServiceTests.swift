// Endpoints that somebody wrote by hand, when their Service ends.
import API
import APIServer
import Controllers
import Testing

@Suite(.serialized, .timeLimit(.minutes(3)))
struct EndedServiceTests {
    private func endpoints(_ name: String) -> JSON {
        [
            "apiVersion": "v1", "kind": "Endpoints",
            "metadata": ["name": .string(name), "annotations": ["initialize": "7000"]], "subsets": []
        ]
    }

    private func service(_ name: String) -> JSON {
        [
            "apiVersion": "v1", "kind": "Service", "metadata": ["name": .string(name)], "spec": ["clusterIP": "None"]
        ]
    }

    private func names(_ cluster: LoopsCluster) async throws -> [String] {
        try await cluster.client.list(.endpoints, namespace: "default", ListOptions()).items.map(\.name).sorted()
    }

    private func withCluster(_ body: (LoopsCluster) async throws -> Void) async throws {
        let cluster = try await LoopsCluster()
        do { try await body(cluster) } catch {
            await cluster.stop()
            throw error
        }
        await cluster.stop()
    }

    @Test func `hand-written Endpoints end with their Service, and those without a Service stay`() async throws {
        try await withCluster { cluster in
            _ = try await cluster.make(.endpoints, endpoints("state"))
            for name in ["db", "last"] {
                _ = try await cluster.make(.services, service(name))
                _ = try await cluster.make(.endpoints, endpoints(name))
            }
            try await cluster.client.delete(.services, namespace: "default", name: "db", DeleteOptions())
            try await cluster.until("the Endpoints of db are gone") { try await !names(cluster).contains("db") }
            try await cluster.client.delete(.services, namespace: "default", name: "last", DeleteOptions())
            try await cluster.until("the Endpoints of last are gone") { try await !names(cluster).contains("last") }
            #expect(try await names(cluster).contains("state"))
        }
    }

    @Test func `the Endpoints end with their Service also when no controller sees it`() async throws {
        try await withCluster { cluster in
            try await cluster.deactivate()
            cluster.controllers.stop()
            for name in ["db", "state"] { _ = try await cluster.make(.endpoints, endpoints(name)) }
            _ = try await cluster.make(.services, service("db"))
            try await cluster.client.delete(.services, namespace: "default", name: "db", DeleteOptions())
            #expect(try await names(cluster).filter { $0 != "kubernetes" } == ["state"])
        }
    }

    @Test func `a new leader deletes the Endpoints that a finalizer kept while nobody led`() async throws {
        try await withCluster { cluster in
            var guarded = endpoints("db")
            guarded["metadata", "finalizers"] = ["example.com/backup"]
            for object in [guarded, endpoints("state")] { _ = try await cluster.make(.endpoints, object) }
            var selecting = service("seen")
            selecting["spec", "selector"] = ["app": "seen"]
            for object in [service("db"), selecting] { _ = try await cluster.make(.services, object) }
            try await cluster.until("the controller knows both Services") { try await names(cluster).contains("seen") }
            try await cluster.deactivate()
            try await cluster.client.delete(.services, namespace: "default", name: "db", DeleteOptions())
            let isDeleted = {
                try await cluster.client.get(.endpoints, namespace: "default", name: "db").isBeingDeleted
            }
            #expect(try await !isDeleted())
            cluster.activate()
            try await cluster.until("the Endpoints of db are being deleted", isDeleted)
            #expect(try await names(cluster).contains("state"))
        }
    }
}
