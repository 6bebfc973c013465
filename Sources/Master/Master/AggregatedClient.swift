// The controllers' API client. It accesses built-in and custom resources directly in this process. Resources of
// aggregated API servers go through this master's HTTP API, which proxies them.
import API
import APIClient
import APIServer

struct AggregatedClient: ObjectClient {
    /// The client for built-in and custom resources.
    let local: InProcessClient
    /// The client for the resources of aggregated API servers.
    let remote: RESTClient
    /// The kinds that the API serves; it knows which resources belong to aggregated API servers.
    let catalogue: LiveCatalogue

    private func client(_ resource: GroupVersionResource) -> any ObjectClient {
        catalogue.current.isRemote(resource) ? remote : local
    }

    func get(_ resource: GroupVersionResource, namespace: String?, name: String) async throws(StatusError) -> JSON {
        LoopMonitor.beginRequest()
        defer { LoopMonitor.endRequest() }
        return try await client(resource).get(resource, namespace: namespace, name: name)
    }

    func get(
        _ resource: GroupVersionResource, namespace: String?, name: String, subresource: String?,
        parameters: [String: String]
    ) async throws(StatusError) -> JSON {
        LoopMonitor.beginRequest()
        defer { LoopMonitor.endRequest() }
        return try await client(resource).get(
            resource, namespace: namespace, name: name, subresource: subresource, parameters: parameters)
    }

    func list(
        _ resource: GroupVersionResource, namespace: String?, _ options: ListOptions
    ) async throws(StatusError) -> ObjectList {
        LoopMonitor.beginRequest()
        defer { LoopMonitor.endRequest() }
        return try await client(resource).list(resource, namespace: namespace, options)
    }

    func watch(
        _ resource: GroupVersionResource, namespace: String?, _ options: ListOptions
    ) async throws(StatusError) -> WatchStream {
        LoopMonitor.beginRequest()
        defer { LoopMonitor.endRequest() }
        return try await client(resource).watch(resource, namespace: namespace, options)
    }

    /// Concerns only the watches of built-in and custom resources.
    func requestBookmarks() async throws(StatusError) -> String { try await local.requestBookmarks() }

    func create(
        _ resource: GroupVersionResource, namespace: String?, name: String?, subresource: String?, _ object: JSON
    ) async throws(StatusError) -> JSON {
        LoopMonitor.beginRequest()
        defer { LoopMonitor.endRequest() }
        return try await client(resource).create(
            resource, namespace: namespace, name: name, subresource: subresource, object)
    }

    func update(
        _ resource: GroupVersionResource, namespace: String?, name: String, subresource: String?, _ object: JSON
    ) async throws(StatusError) -> JSON {
        LoopMonitor.beginRequest()
        defer { LoopMonitor.endRequest() }
        return try await client(resource).update(
            resource, namespace: namespace, name: name, subresource: subresource, object)
    }

    func patch(
        _ resource: GroupVersionResource, namespace: String?, name: String, subresource: String?, type: PatchType,
        _ patch: JSON
    ) async throws(StatusError) -> JSON {
        LoopMonitor.beginRequest()
        defer { LoopMonitor.endRequest() }
        return try await client(resource).patch(
            resource, namespace: namespace, name: name, subresource: subresource, type: type, patch)
    }

    func delete(
        _ resource: GroupVersionResource, namespace: String?, name: String, _ options: DeleteOptions
    ) async throws(StatusError) {
        LoopMonitor.beginRequest()
        defer { LoopMonitor.endRequest() }
        return try await client(resource).delete(resource, namespace: namespace, name: name, options)
    }

    func deleteCollection(
        _ resource: GroupVersionResource, namespace: String?, _ list: ListOptions, _ options: DeleteOptions
    ) async throws(StatusError) {
        LoopMonitor.beginRequest()
        defer { LoopMonitor.endRequest() }
        return try await client(resource).deleteCollection(resource, namespace: namespace, list, options)
    }

    func reportStall(of scope: InformerScope, _ error: any Error) { local.reportStall(of: scope, error) }
}
