// A client that writes for one term of a leader only. The real store refuses the writes of past terms by their fence; a
// store with one peer stays in its first term, so this client refuses them. It can also let a write time out.
import API
import APIServer
import Synchronization
import TestSupport
import Testing

final class TermClient: ObjectClient {
    private struct State {
        var isOver = false
        var writes = 0
        var timesOut: (resource: GroupVersionResource, subresource: String?)?
        /// The write that timed out.
        var late: LateWrite?
        var bindingRefusals: [StatusError] = []
    }
    private struct LateWrite {
        var resource: GroupVersionResource
        var run: @Sendable () async throws -> Void
        var task: Task<Void, any Error>?
    }
    private let base: InProcessClient
    private let beforeList: @Sendable () async -> Void
    private let afterList: @Sendable (GroupVersionResource) async -> Void
    private let state = Mutex(State())

    init(
        _ base: InProcessClient, beforeList: @escaping @Sendable () async -> Void = {},
        afterList: @escaping @Sendable (GroupVersionResource) async -> Void = { _ in }
    ) {
        (self.base, self.beforeList, self.afterList) = (base, beforeList, afterList)
    }

    /// Ends the term. Returns when the writes under way are done: a new leader applies them before it acts.
    func end() async throws {
        state.withLock { $0.isOver = true }
        try await eventually("the writes end") { state.withLock { $0.writes == 0 } }
    }

    /// The next creation or deletion of this kind gets the answer 504. As in an ordered log, it commits before the next
    /// such write, or before the next patch of a lease.
    func timeOutNextWrite(of resource: GroupVersionResource, subresource: String? = nil) {
        state.withLock { $0.timesOut = (resource, subresource) }
    }

    /// The next bindings get these answers, and have no effect.
    func refuseBindings(with errors: [StatusError]) { state.withLock { $0.bindingRefusals = errors.reversed() } }

    private func timeOutOrKeepOrder(
        _ resource: GroupVersionResource, _ subresource: String?, _ run: @escaping @Sendable () async throws -> Void
    ) async throws(StatusError) {
        let isChosen = state.withLock { state in
            guard let chosen = state.timesOut, chosen == (resource, subresource) else { return false }
            (state.timesOut, state.late) = (nil, LateWrite(resource: resource, run: run))
            return true
        }
        if isChosen { throw Status.timeout("the write may still be executed") }
        if state.withLock({ $0.late?.resource == resource }) { await commitLateWrite() }
    }

    private func commitLateWrite() async {
        let task = state.withLock { state in
            if let late = state.late, late.task == nil { state.late?.task = Task { try await late.run() } }
            return state.late?.task
        }
        do { try await task?.value } catch { Issue.record(error) }
    }

    private func write<T: Sendable>(
        _ body: () async throws(StatusError) -> T
    ) async throws(StatusError) -> T {
        let isOver = state.withLock { state in
            if !state.isOver { state.writes += 1 }
            return state.isOver
        }
        if isOver { throw Status.serviceUnavailable("leadership moved to another master") }
        defer { state.withLock { $0.writes -= 1 } }
        return try await body()
    }

    func get(_ resource: GroupVersionResource, namespace: String?, name: String) async throws(StatusError) -> JSON {
        try await base.get(resource, namespace: namespace, name: name)
    }

    func get(
        _ resource: GroupVersionResource, namespace: String?, name: String, subresource: String?,
        parameters: [String: String]
    ) async throws(StatusError) -> JSON {
        try await base.get(
            resource, namespace: namespace, name: name, subresource: subresource, parameters: parameters)
    }

    func list(
        _ resource: GroupVersionResource, namespace: String?, _ options: ListOptions
    ) async throws(StatusError) -> ObjectList {
        await beforeList()
        let list = try await base.list(resource, namespace: namespace, options)
        await afterList(resource)
        return list
    }

    func watch(
        _ resource: GroupVersionResource, namespace: String?, _ options: ListOptions
    ) async throws(StatusError) -> WatchStream { try await base.watch(resource, namespace: namespace, options) }

    func requestBookmarks() async throws(StatusError) -> String { try await base.requestBookmarks() }

    func create(
        _ resource: GroupVersionResource, namespace: String?, name: String?, subresource: String?, _ object: JSON
    ) async throws(StatusError) -> JSON {
        if subresource == "binding", let refusal = state.withLock({ $0.bindingRefusals.popLast() }) { throw refusal }
        try await timeOutOrKeepOrder(resource, subresource) { [base] in
            _ = try await base.create(resource, namespace: namespace, name: name, subresource: subresource, object)
        }
        return try await write { () async throws(StatusError) in
            try await base.create(resource, namespace: namespace, name: name, subresource: subresource, object)
        }
    }

    func update(
        _ resource: GroupVersionResource, namespace: String?, name: String, subresource: String?, _ object: JSON
    ) async throws(StatusError) -> JSON {
        try await write { () async throws(StatusError) in
            try await base.update(resource, namespace: namespace, name: name, subresource: subresource, object)
        }
    }

    func patch(
        _ resource: GroupVersionResource, namespace: String?, name: String, subresource: String?, type: PatchType,
        _ patch: JSON
    ) async throws(StatusError) -> JSON {
        if resource == .leases { await commitLateWrite() }
        return try await write { () async throws(StatusError) in
            try await base.patch(
                resource, namespace: namespace, name: name, subresource: subresource, type: type, patch)
        }
    }

    func delete(
        _ resource: GroupVersionResource, namespace: String?, name: String, _ options: DeleteOptions
    ) async throws(StatusError) {
        try await timeOutOrKeepOrder(resource, nil) { [base] in
            try await base.delete(resource, namespace: namespace, name: name, options)
        }
        try await write { () async throws(StatusError) in
            try await base.delete(resource, namespace: namespace, name: name, options)
        }
    }

    func deleteCollection(
        _ resource: GroupVersionResource, namespace: String?, _ list: ListOptions, _ options: DeleteOptions
    ) async throws(StatusError) {
        try await write { () async throws(StatusError) in
            try await base.deleteCollection(resource, namespace: namespace, list, options)
        }
    }
}
