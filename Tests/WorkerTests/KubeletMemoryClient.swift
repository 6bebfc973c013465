// An object client in memory, so that a kubelet can be fed by hand. It is no API server: no validation, no versions
// beyond a counter; a watch shows everything of its resource that changed after the version at which it begins.
import API
import Synchronization

final class MemoryClient: ObjectClient {
    private struct State {
        var objects: [String: JSON] = [:]
        var version: Int64 = 1
        /// All changes, in the order of their versions.
        var changes: [(version: Int64, of: GroupVersionResource, event: WatchEvent)] = []
        var watchers: [(of: GroupVersionResource, tell: AsyncThrowingStream<WatchEvent, any Error>.Continuation)] = []
        var isAway = false
        var token: JSON = ["token": "a-token", "expirationTimestamp": "2100-01-01T00:00:00Z"]

        mutating func tell(_ resource: GroupVersionResource, _ event: WatchEvent) {
            changes.append((version, resource, event))
            for watcher in watchers where watcher.of == resource { watcher.tell.yield(event) }
        }
    }
    private let state = Mutex(State())

    private func key(_ resource: GroupVersionResource, _ namespace: String?, _ name: String) -> String {
        "\(resource.resource)/\(namespace ?? "")/\(name)"
    }
    private func away() throws(StatusError) {
        if state.withLock({ $0.isAway }) {
            throw StatusError(status: ["code": 503, "reason": "ServiceUnavailable", "message": "away"])
        }
    }
    private static func refusal(_ code: Int64, _ reason: String) -> StatusError {
        StatusError(status: ["code": .int(code), "reason": .string(reason), "message": .string(reason)])
    }

    /// From now on every call is refused.
    func setAway(_ isAway: Bool) { state.withLock { $0.isAway = isAway } }

    /// From now on a request for a token gets this one. `end` is in seconds since 1970.
    func issue(_ token: String, until end: Double) {
        state.withLock { $0.token = ["token": .string(token), "expirationTimestamp": .string(Timestamp.text(end))] }
    }

    @discardableResult
    func put(_ resource: GroupVersionResource, _ object: JSON) -> JSON {
        state.withLock { state in
            state.version += 1
            var stored = object
            stored["metadata", "resourceVersion"] = .string(String(state.version))
            let key = key(resource, object.namespace, object.name)
            let isNew = state.objects[key] == nil
            state.objects[key] = stored
            state.tell(resource, isNew ? .added(stored) : .modified(stored))
            return stored
        }
    }

    func object(_ resource: GroupVersionResource, _ namespace: String, _ name: String) -> JSON? {
        state.withLock { $0.objects[key(resource, namespace, name)] }
    }
    func all(_ resource: GroupVersionResource) -> [JSON] {
        state.withLock { Self.all(resource, in: $0) }
    }
    private static func all(_ resource: GroupVersionResource, in state: State) -> [JSON] {
        state.objects.filter { $0.key.hasPrefix("\(resource.resource)/") }.sorted { $0.key < $1.key }.map(\.value)
    }
    func remove(_ resource: GroupVersionResource, _ namespace: String, _ name: String) {
        state.withLock { state in
            guard var gone = state.objects.removeValue(forKey: key(resource, namespace, name)) else { return }
            state.version += 1
            gone["metadata", "resourceVersion"] = .string(String(state.version))
            state.tell(resource, .deleted(gone))
        }
    }

    func get(_ resource: GroupVersionResource, namespace: String?, name: String) async throws(StatusError) -> JSON {
        try away()
        guard let found = object(resource, namespace ?? "", name) else { throw Self.refusal(404, "NotFound") }
        return found
    }

    func list(
        _ resource: GroupVersionResource, namespace: String?, _ options: ListOptions
    ) async throws(StatusError)
        -> ObjectList
    {
        try away()
        let (all, version) = state.withLock { (Self.all(resource, in: $0), $0.version) }
        let items = all.filter { namespace == nil || $0.namespace == namespace }
        return ObjectList(items: items, resourceVersion: String(version))
    }

    func watch(
        _ resource: GroupVersionResource, namespace: String?, _ options: ListOptions
    ) async throws(StatusError)
        -> WatchStream
    {
        try away()
        let (stream, continuation) = WatchStream.makeStream()
        state.withLock { state in
            // Whatever changed between the caller's list and this call belongs to the watch.
            let from = Int64(options.resourceVersion) ?? state.version
            for change in state.changes where change.of == resource && change.version > from {
                continuation.yield(change.event)
            }
            state.watchers.append((resource, continuation))
        }
        return stream
    }

    func create(
        _ resource: GroupVersionResource, namespace: String?, name: String?, subresource: String?, _ object: JSON
    ) async throws(StatusError) -> JSON {
        try away()
        if subresource == "token" { return ["status": state.withLock { $0.token }] }
        if self.object(resource, namespace ?? "", object.name) != nil { throw Self.refusal(409, "AlreadyExists") }
        var object = object
        if object.uid.isEmpty { object["metadata", "uid"] = .string("uid-\(object.name)") }
        return put(resource, object)
    }

    func update(
        _ resource: GroupVersionResource, namespace: String?, name: String, subresource: String?, _ object: JSON
    ) async throws(StatusError) -> JSON {
        try away()
        return put(resource, object)
    }

    func patch(
        _ resource: GroupVersionResource, namespace: String?, name: String, subresource: String?, type: PatchType,
        _ patch: JSON
    ) async throws(StatusError) -> JSON {
        try away()
        guard let found = object(resource, namespace ?? "", name) else { throw Self.refusal(404, "NotFound") }
        if patch.serialized().count > 3 << 20 { throw Self.refusal(413, "RequestEntityTooLarge") }
        if let uid = patch["metadata", "uid"]?.string, uid != found.uid { throw Self.refusal(409, "Conflict") }
        if let version = patch["metadata", "resourceVersion"]?.string, version != found.resourceVersion {
            throw Self.refusal(409, "Conflict")
        }
        return put(resource, try Patch.merge(patch, into: found))
    }

    func delete(
        _ resource: GroupVersionResource, namespace: String?, name: String, _ options: DeleteOptions
    )
        async throws(StatusError)
    {
        try away()
        guard let found = object(resource, namespace ?? "", name) else { throw Self.refusal(404, "NotFound") }
        if let uid = options.uid, uid != found.uid { throw Self.refusal(409, "Conflict") }
        remove(resource, namespace ?? "", name)
    }

    func deleteCollection(
        _ resource: GroupVersionResource, namespace: String?, _ list: ListOptions, _ options: DeleteOptions
    ) async throws(StatusError) { throw Self.refusal(405, "MethodNotAllowed") }
}
