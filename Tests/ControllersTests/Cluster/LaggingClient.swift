// A client whose watch of pods is late, as it is on a busy machine. Some of its lists may fail.
import API
import APIServer
import Synchronization

/// The resources whose lists fail, as when their values cannot be decrypted or converted.
final class BrokenLists: Sendable {
    let resources: Mutex<Set<GroupVersionResource>>

    init(_ resources: Set<GroupVersionResource> = []) { self.resources = Mutex(resources) }
}

struct LaggingClient: ObjectClient {
    let base: InProcessClient
    let lag: Duration
    var broken = BrokenLists()

    func watch(
        _ resource: GroupVersionResource, namespace: String?, _ options: ListOptions
    ) async throws(StatusError) -> WatchStream {
        let events = try await base.watch(resource, namespace: namespace, options)
        guard resource == .pods, lag > .zero else { return events }
        let (late, waiting) = AsyncThrowingStream.makeStream(of: (WatchEvent, ContinuousClock.Instant).self)
        let (shown, output) = WatchStream.makeStream()
        let reader = Task {
            do {
                for try await event in events { waiting.yield((event, .now + lag)) }
                waiting.finish()
            } catch { waiting.finish(throwing: error) }
        }
        let writer = Task {
            do {
                for try await (event, due) in late {
                    try await Task.sleep(until: due, clock: .continuous)
                    output.yield(event)
                }
                output.finish()
            } catch { output.finish(throwing: error) }
        }
        output.onTermination = { _ in
            reader.cancel()
            writer.cancel()
        }
        return shown
    }

    /// The bookmarks are as late as the other events.
    func requestBookmarks() async throws(StatusError) -> String { try await base.requestBookmarks() }

    func get(_ resource: GroupVersionResource, namespace: String?, name: String) async throws(StatusError) -> JSON {
        try await base.get(resource, namespace: namespace, name: name)
    }

    func list(
        _ resource: GroupVersionResource, namespace: String?, _ options: ListOptions
    ) async throws(StatusError) -> ObjectList {
        if broken.resources.withLock({ $0.contains(resource) }) { throw Status.internalError("broken") }
        return try await base.list(resource, namespace: namespace, options)
    }

    func create(
        _ resource: GroupVersionResource, namespace: String?, name: String?, subresource: String?, _ object: JSON
    ) async throws(StatusError) -> JSON {
        try await base.create(resource, namespace: namespace, name: name, subresource: subresource, object)
    }

    func update(
        _ resource: GroupVersionResource, namespace: String?, name: String, subresource: String?, _ object: JSON
    ) async throws(StatusError) -> JSON {
        try await base.update(resource, namespace: namespace, name: name, subresource: subresource, object)
    }

    func patch(
        _ resource: GroupVersionResource, namespace: String?, name: String, subresource: String?, type: PatchType,
        _ patch: JSON
    ) async throws(StatusError) -> JSON {
        try await base.patch(resource, namespace: namespace, name: name, subresource: subresource, type: type, patch)
    }

    func delete(
        _ resource: GroupVersionResource, namespace: String?, name: String, _ options: DeleteOptions
    ) async throws(StatusError) { try await base.delete(resource, namespace: namespace, name: name, options) }

    func deleteCollection(
        _ resource: GroupVersionResource, namespace: String?, _ list: ListOptions, _ options: DeleteOptions
    ) async throws(StatusError) {
        try await base.deleteCollection(resource, namespace: namespace, list, options)
    }
}
