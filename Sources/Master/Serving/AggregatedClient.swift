// The controllers' API client. It accesses built-in and custom resources directly in this process. Resources of
// aggregated API servers go through this master's HTTP API, which proxies them.
import API
import APIClient
import APIServer

package struct AggregatedClient: ObjectClient {
    /// The client for built-in and custom resources.
    let local: InProcessClient
    /// The client for the resources of aggregated API servers.
    let remote: RESTClient
    /// The kinds that the API serves; it knows which resources belong to aggregated API servers.
    package let catalogue: LiveCatalogue

    package init(local: InProcessClient, remote: RESTClient, catalogue: LiveCatalogue) {
        self.local = local
        self.remote = remote
        self.catalogue = catalogue
    }

    private func client(_ resource: GroupVersionResource) -> any ObjectClient {
        catalogue.current.isRemote(resource) ? remote : local
    }

    package func get(
        _ resource: GroupVersionResource, namespace: String?, name: String
    ) async throws(StatusError) -> JSON {
        LoopMonitor.beginRequest()
        defer { LoopMonitor.endRequest() }
        return try await client(resource).get(resource, namespace: namespace, name: name)
    }

    package func get(
        _ resource: GroupVersionResource, namespace: String?, name: String, subresource: String?,
        parameters: [String: String]
    ) async throws(StatusError) -> JSON {
        LoopMonitor.beginRequest()
        defer { LoopMonitor.endRequest() }
        return try await client(resource).get(
            resource, namespace: namespace, name: name, subresource: subresource, parameters: parameters)
    }

    package func list(
        _ resource: GroupVersionResource, namespace: String?, _ options: ListOptions
    ) async throws(StatusError) -> ObjectList {
        LoopMonitor.beginRequest()
        defer { LoopMonitor.endRequest() }
        return try await client(resource).list(resource, namespace: namespace, options)
    }

    package func watch(
        _ resource: GroupVersionResource, namespace: String?, _ options: ListOptions
    ) async throws(StatusError) -> WatchStream {
        LoopMonitor.beginRequest()
        defer { LoopMonitor.endRequest() }
        return try await client(resource).watch(resource, namespace: namespace, options)
    }

    /// Concerns only the watches of built-in and custom resources.
    package func requestBookmarks() async throws(StatusError) -> String { try await local.requestBookmarks() }

    package func create(
        _ resource: GroupVersionResource, namespace: String?, name: String?, subresource: String?, _ object: JSON
    ) async throws(StatusError) -> JSON {
        LoopMonitor.beginRequest()
        defer { LoopMonitor.endRequest() }
        return try await client(resource).create(
            resource, namespace: namespace, name: name, subresource: subresource, object)
    }

    package func update(
        _ resource: GroupVersionResource, namespace: String?, name: String, subresource: String?, _ object: JSON
    ) async throws(StatusError) -> JSON {
        LoopMonitor.beginRequest()
        defer { LoopMonitor.endRequest() }
        return try await client(resource).update(
            resource, namespace: namespace, name: name, subresource: subresource, object)
    }

    package func patch(
        _ resource: GroupVersionResource, namespace: String?, name: String, subresource: String?, type: PatchType,
        _ patch: JSON
    ) async throws(StatusError) -> JSON {
        LoopMonitor.beginRequest()
        defer { LoopMonitor.endRequest() }
        return try await client(resource).patch(
            resource, namespace: namespace, name: name, subresource: subresource, type: type, patch)
    }

    package func delete(
        _ resource: GroupVersionResource, namespace: String?, name: String, _ options: DeleteOptions
    ) async throws(StatusError) {
        LoopMonitor.beginRequest()
        defer { LoopMonitor.endRequest() }
        return try await client(resource).delete(resource, namespace: namespace, name: name, options)
    }

    package func deleteCollection(
        _ resource: GroupVersionResource, namespace: String?, _ list: ListOptions, _ options: DeleteOptions
    ) async throws(StatusError) {
        LoopMonitor.beginRequest()
        defer { LoopMonitor.endRequest() }
        return try await client(resource).deleteCollection(resource, namespace: namespace, list, options)
    }

    package func reportStall(of scope: InformerScope, _ error: any Error) { local.reportStall(of: scope, error) }
}
