// The controllers' client. It refuses the writes of an attempt that has read a cache whose `CacheGate` was closed,
// and forwards everything else.

import API

struct GatedClient: ObjectClient {
    let base: any ObjectClient

    func reportStall(of scope: InformerScope, _ error: any Error) { base.reportStall(of: scope, error) }

    func get(_ resource: GroupVersionResource, namespace: String?, name: String) async throws(StatusError) -> JSON {
        try await base.get(resource, namespace: namespace, name: name)
    }

    func get(
        _ resource: GroupVersionResource, namespace: String?, name: String, subresource: String?,
        parameters: [String: String]
    ) async throws(StatusError) -> JSON {
        try await base.get(resource, namespace: namespace, name: name, subresource: subresource, parameters: parameters)
    }

    func list(
        _ resource: GroupVersionResource, namespace: String?, _ options: ListOptions
    ) async throws(StatusError) -> ObjectList { try await base.list(resource, namespace: namespace, options) }

    func watch(
        _ resource: GroupVersionResource, namespace: String?, _ options: ListOptions
    ) async throws(StatusError) -> WatchStream { try await base.watch(resource, namespace: namespace, options) }

    func requestBookmarks() async throws(StatusError) -> String { try await base.requestBookmarks() }

    func create(
        _ resource: GroupVersionResource, namespace: String?, name: String?, subresource: String?, _ object: JSON
    ) async throws(StatusError) -> JSON {
        try StaleReads.requireNone()
        return try await base.create(resource, namespace: namespace, name: name, subresource: subresource, object)
    }

    func update(
        _ resource: GroupVersionResource, namespace: String?, name: String, subresource: String?, _ object: JSON
    ) async throws(StatusError) -> JSON {
        try StaleReads.requireNone()
        return try await base.update(resource, namespace: namespace, name: name, subresource: subresource, object)
    }

    func patch(
        _ resource: GroupVersionResource, namespace: String?, name: String, subresource: String?, type: PatchType,
        _ patch: JSON
    ) async throws(StatusError) -> JSON {
        try StaleReads.requireNone()
        return try await base.patch(
            resource, namespace: namespace, name: name, subresource: subresource, type: type, patch)
    }

    func delete(
        _ resource: GroupVersionResource, namespace: String?, name: String, _ options: DeleteOptions
    ) async throws(StatusError) {
        try StaleReads.requireNone()
        try await base.delete(resource, namespace: namespace, name: name, options)
    }

    func deleteCollection(
        _ resource: GroupVersionResource, namespace: String?, _ list: ListOptions, _ options: DeleteOptions
    ) async throws(StatusError) {
        try StaleReads.requireNone()
        try await base.deleteCollection(resource, namespace: namespace, list, options)
    }
}
