// An API client that repeats the write of an Event while no master can take it. A worker's most telling events, such
// as a failed probe during a partition, arise at just that time. Recorders write in the background, so nothing else waits.
import API

package struct PatientEventClient: ObjectClient {
    /// With the default pause, an Event is tried for two minutes, as a kubelet does.
    package static let triesMax: Int = 12

    private let client: any ObjectClient
    private let pause: Duration

    package init(_ client: any ObjectClient, pause: Duration = .seconds(10)) {
        (self.client, self.pause) = (client, pause)
    }

    package func create(
        _ resource: GroupVersionResource, namespace: String?, name: String?, subresource: String?, _ object: JSON
    ) async throws(StatusError) -> JSON {
        try await write(resource) { () async throws(StatusError) in
            try await client.create(resource, namespace: namespace, name: name, subresource: subresource, object)
        }
    }

    package func patch(
        _ resource: GroupVersionResource, namespace: String?, name: String, subresource: String?, type: PatchType,
        _ patch: JSON
    ) async throws(StatusError) -> JSON {
        try await write(resource) { () async throws(StatusError) in
            try await client.patch(
                resource, namespace: namespace, name: name, subresource: subresource, type: type, patch)
        }
    }

    /// An Event has a fixed name and an absolute count, so a write with an unknown outcome can be repeated.
    private func write(
        _ resource: GroupVersionResource, _ attempt: () async throws(StatusError) -> JSON
    ) async throws(StatusError) -> JSON {
        var tries: Int = 0
        while true {
            tries += 1
            let failure: StatusError
            do throws(StatusError) { return try await attempt() } catch { failure = error }
            guard resource == .events, [503, 504].contains(failure.code), tries < Self.triesMax else { throw failure }
            do { try await Task.sleep(for: pause) } catch { throw failure }
        }
    }
}

/// All other requests pass through.
extension PatientEventClient {
    package func reportStall(of scope: InformerScope, _ error: any Error) { client.reportStall(of: scope, error) }

    package func get(
        _ resource: GroupVersionResource, namespace: String?, name: String
    ) async throws(StatusError) -> JSON {
        try await client.get(resource, namespace: namespace, name: name)
    }

    package func get(
        _ resource: GroupVersionResource, namespace: String?, name: String, subresource: String?,
        parameters: [String: String]
    ) async throws(StatusError) -> JSON {
        try await client.get(
            resource, namespace: namespace, name: name, subresource: subresource, parameters: parameters)
    }

    package func list(
        _ resource: GroupVersionResource, namespace: String?, _ options: ListOptions
    ) async throws(StatusError) -> ObjectList {
        try await client.list(resource, namespace: namespace, options)
    }

    package func watch(
        _ resource: GroupVersionResource, namespace: String?, _ options: ListOptions
    ) async throws(StatusError) -> WatchStream {
        try await client.watch(resource, namespace: namespace, options)
    }

    package func update(
        _ resource: GroupVersionResource, namespace: String?, name: String, subresource: String?, _ object: JSON
    ) async throws(StatusError) -> JSON {
        try await client.update(resource, namespace: namespace, name: name, subresource: subresource, object)
    }

    package func delete(
        _ resource: GroupVersionResource, namespace: String?, name: String, _ options: DeleteOptions
    ) async throws(StatusError) {
        try await client.delete(resource, namespace: namespace, name: name, options)
    }

    package func deleteCollection(
        _ resource: GroupVersionResource, namespace: String?, _ list: ListOptions, _ options: DeleteOptions
    ) async throws(StatusError) {
        try await client.deleteCollection(resource, namespace: namespace, list, options)
    }
}
