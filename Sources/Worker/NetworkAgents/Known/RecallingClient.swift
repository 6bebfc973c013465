// An API client for the network's informers that notes what they list and watch. If the masters do not answer an
// informer's first list, it returns the last known objects instead, and makes the informer list again until they do.
// It never returns them later, when the informer knows better.
import API
import Logging
import Synchronization

package final class RecallingClient: ObjectClient {
    private enum Source { case recalled, masters }

    /// Hands on a watch's events in the task that reads them.
    private final class Relay: @unchecked Sendable {
        var events: WatchStream.Iterator
        init(_ stream: WatchStream) { events = stream.makeAsyncIterator() }
    }

    /// A first list that takes longer counts as unanswered.
    private static let answerWaitMax: Duration = .seconds(3)

    private let client: any ObjectClient
    private let known: LastKnown
    private let emptyNode: String?
    private let mayRecall: @Sendable () -> Bool
    /// Where the informer of each collection has its objects from; no entry before its first list.
    private let sources = Mutex<[ObjectIdentifier: Source]>([:])

    /// `emptyNode` names this node if none of its pods runs, as after a reboot.
    package init(
        _ client: any ObjectClient, _ known: LastKnown, emptyNode: String? = nil,
        mayRecall: @escaping @Sendable () -> Bool = { true }
    ) {
        (self.client, self.known, self.emptyNode, self.mayRecall) = (client, known, emptyNode, mayRecall)
    }

    /// Whether no informer relies on the last known objects.
    package var isCurrent: Bool { sources.withLock { !$0.values.contains(.recalled) } }

    package func list(
        _ resource: GroupVersionResource, namespace: String?, _ options: ListOptions
    ) async throws(StatusError) -> ObjectList {
        let collection = known.collection(resource, options)
        let id = ObjectIdentifier(collection)
        let isFirst = sources.withLock { $0[id] == nil }
        if isFirst { sources.withLock { $0[id] = .masters } }
        let request = Task { [client] () -> Result<ObjectList, StatusError> in
            do throws(StatusError) {
                return .success(try await client.list(resource, namespace: namespace, options))
            } catch {
                return .failure(error)
            }
        }
        if isFirst, await !Self.isAnswered(request), mayRecall(), let objects = recall(collection, resource) {
            request.cancel()
            sources.withLock { $0[id] = .recalled }
            return ObjectList(items: objects, resourceVersion: "")
        }
        let result = await withTaskCancellationHandler {
            await request.value
        } onCancel: {
            request.cancel()
        }
        // Masters that refuse the collection, as earlier ones may, will never replace the recalled objects.
        if case .failure(let error) = result, error.code == 403 { sources.withLock { $0[id] = .masters } }
        let page = try result.get()
        collection.record(page: page.items, isFirst: options.continueToken.isEmpty, isLast: page.continueToken.isEmpty)
        return page
    }

    package func watch(
        _ resource: GroupVersionResource, namespace: String?, _ options: ListOptions
    ) async throws(StatusError) -> WatchStream {
        guard !options.resourceVersion.isEmpty else { throw Status.expired("the last known objects have no revision") }
        let collection = known.collection(resource, options)
        sources.withLock { $0[ObjectIdentifier(collection)] = .masters }
        let relay = Relay(try await client.watch(resource, namespace: namespace, options))
        return WatchStream(unfolding: {
            let event = try await relay.events.next()
            switch event {
            case .added(let object), .modified(let object): collection.record(object, isDeleted: false)
            case .deleted(let object): collection.record(object, isDeleted: true)
            case .bookmark, nil: break
            }
            return event
        })
    }

    /// Whether the masters answer in time, be it with a refusal.
    private static func isAnswered(_ request: Task<Result<ObjectList, StatusError>, Never>) async -> Bool {
        let (answers, signal) = AsyncStream.makeStream(of: Bool.self)
        let timer = Task {
            do { try await Task.sleep(for: answerWaitMax) } catch { return }
            signal.yield(false)
        }
        defer { timer.cancel() }
        Task {
            if case .failure(let error) = await request.value, error.isTransient { signal.yield(false) }
            signal.yield(true)
        }
        for await isAnswered in answers { return isAnswered }
        return true
    }

    private func recall(_ collection: KnownCollection, _ resource: GroupVersionResource) -> [JSON]? {
        do {
            guard let objects = try collection.recall() else { return nil }
            known.logger.notice("no master lists the \(resource.resource); starting with the last known ones")
            guard resource == .endpointSlices, let emptyNode else { return objects }
            return objects.map { saved in
                var slice: JSON = saved
                slice["endpoints"] = .array(
                    (saved["endpoints"]?.elements ?? []).filter { $0["nodeName"]?.string != emptyNode })
                return slice
            }
        } catch {
            known.logger.warning("cannot read the last known \(resource.resource): \(error)")
            return nil
        }
    }
}

/// All other requests pass through.
extension RecallingClient {
    package func reportStall(of scope: InformerScope, _ error: any Error) { client.reportStall(of: scope, error) }

    package func get(
        _ resource: GroupVersionResource, namespace: String?, name: String
    ) async throws(StatusError) -> JSON {
        try await client.get(resource, namespace: namespace, name: name)
    }

    package func create(
        _ resource: GroupVersionResource, namespace: String?, name: String?, subresource: String?, _ object: JSON
    ) async throws(StatusError) -> JSON {
        try await client.create(resource, namespace: namespace, name: name, subresource: subresource, object)
    }

    package func update(
        _ resource: GroupVersionResource, namespace: String?, name: String, subresource: String?, _ object: JSON
    ) async throws(StatusError) -> JSON {
        try await client.update(resource, namespace: namespace, name: name, subresource: subresource, object)
    }

    package func patch(
        _ resource: GroupVersionResource, namespace: String?, name: String, subresource: String?, type: PatchType,
        _ patch: JSON
    ) async throws(StatusError) -> JSON {
        try await client.patch(resource, namespace: namespace, name: name, subresource: subresource, type: type, patch)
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
