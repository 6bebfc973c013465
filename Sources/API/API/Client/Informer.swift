// Keeps a local copy of a collection up to date, using a `Follower`. The copy holds compact values (made by
// `transform`), never whole JSON trees. Changes are delivered in order, one at a time. It must never deliver a change
// that the local copy does not show yet, nor drop one silently.
import Synchronization

/// A change of the local copy. `key` is `namespace/name`, or `name` for cluster-scoped objects.
package enum InformerChange<Value: Sendable>: Sendable {
    case added(key: String, Value)
    case updated(key: String, old: Value, new: Value)
    case deleted(key: String, Value)

    package var key: String {
        switch self {
        case .added(let key, _), .updated(let key, _, _), .deleted(let key, _): key
        }
    }
}

/// A local copy of a collection that keeps itself up to date between `start()` and `stop()`.
package final class Informer<Value: Sendable>: Sendable {
    package typealias Handler = @Sendable (InformerChange<Value>) -> Void
    private let client: any ObjectClient
    private let scope: InformerScope
    private let transform: @Sendable (JSON) -> Value?
    private let state: Mutex<InformerState<Value>>
    /// Held while a change is made and delivered, so that handlers see changes in order.
    private let handlers: Mutex<[Handler]>

    /// `transform` makes the value that is kept; if it returns nil, the object counts as deleted. `indexes` returns the
    /// index entries under which `values` finds a value.
    package init(
        _ client: any ObjectClient, _ scope: InformerScope, transform: @escaping @Sendable (JSON) -> Value?,
        indexes: (@Sendable (Value) -> [String])? = nil
    ) {
        self.client = client
        self.scope = scope
        self.transform = transform
        state = Mutex(InformerState(values: IndexedValues(entries: indexes)))
        handlers = Mutex([])
    }

    /// Adds a handler, which first receives all existing values as `.added`. Handlers run on the informer's task, may
    /// read the local copy, and must neither block nor add handlers.
    package func onChange(_ handler: @escaping Handler) {
        handlers.withLock { handlers in
            let values = state.withLock { $0.values.byKey }
            for (key, value) in values.sorted(by: { $0.key < $1.key }) { handler(.added(key: key, value)) }
            handlers.append(handler)
        }
    }

    /// Starts following the collection, unless it has already started.
    package func start() {
        state.withLock { state in
            guard state.task == nil else { return }
            // Each task priority has threads of its own. So requests do not queue behind the filling of a large
            // cache, nor the cache behind a flood of requests.
            state.task = Task(priority: .utility) { [self] in
                let item: @Sendable (JSON) -> (String, Value)? = { [transform] object in
                    transform(object).map { (Self.key(of: object), $0) }
                }
                await Follower(client, scope, item: item) { self.handle($0) }.run()
            }
        }
    }

    /// Starts the informer and returns once the first list has been delivered. Cancelling the caller's task stops it.
    package func startAndSync() async {
        start()
        await withTaskCancellationHandler {
            await waitForSync()
        } onCancel: {
            stop()
        }
    }

    /// Stops permanently. The local copy stays as it is.
    package func stop() {
        let (task, waiters) = state.withLock { state in
            let waiters = state.syncWaiters
            state.syncWaiters = []
            return (state.task, waiters)
        }
        task?.cancel()
        for waiter in waiters { waiter.resume() }
    }

    /// Whether the first list has been delivered completely.
    package var hasSynced: Bool { state.withLock { $0.hasSynced } }

    /// Returns once the first list has been delivered, or the informer was stopped.
    package func waitForSync() async {
        await withCheckedContinuation { continuation in
            let isDone = state.withLock { state in
                if state.hasSynced || state.task?.isCancelled == true { return true }
                state.syncWaiters.append(continuation)
                return false
            }
            if isDone { continuation.resume() }
        }
    }

    package func get(_ key: String) -> Value? { state.withLock { $0.values.byKey[key] } }
    package var keys: [String] { state.withLock { $0.values.keys } }
    /// All values, ordered by key.
    package var all: [Value] { state.withLock { $0.values.all } }
    /// The wanted values, ordered by key. `isWanted` must not use this informer.
    package func all(where isWanted: (Value) -> Bool) -> [Value] { state.withLock { $0.values.all(where: isWanted) } }
    package var count: Int { state.withLock { $0.values.byKey.count } }
    /// The values under an index entry, ordered by key.
    package func values(_ entry: String) -> [Value] { state.withLock { $0.values.values(entry) } }
    /// The values under whichever of these index entries has the fewest values, ordered by key.
    package func values(underShortestOf entries: [String]) -> [Value] {
        state.withLock { $0.values.values(underShortestOf: entries) }
    }
    /// The revision that the local copy shows.
    package var resourceVersion: String { state.withLock { $0.resourceVersion } }
    /// The number of relists after the first list; for metrics and tests.
    package var relists: Int { state.withLock { max(0, $0.listCount - 1) } }

    /// The key of an object: `namespace/name`, or `name` if it is cluster-scoped.
    package static func key(of object: JSON) -> String {
        object.namespace.isEmpty ? object.name : "\(object.namespace)/\(object.name)"
    }
}

extension Informer where Value == JSON {
    /// Creates an informer that keeps whole JSON trees. Use it only for tests and small collections.
    package convenience init(_ client: any ObjectClient, _ scope: InformerScope) {
        self.init(client, scope) { $0 }
    }
}

/// The mutable state of an `Informer`, which its lock protects.
struct InformerState<Value: Sendable> {
    var values: IndexedValues<Value>
    var hasSynced = false
    var syncWaiters: [CheckedContinuation<Void, Never>] = []
    var task: Task<Void, Never>?
    var resourceVersion = ""
    var listCount = 0
}

// Handling the follower's updates.
extension Informer {
    /// Applies an update. A listed item is a key with its transformed value; a watch event has the whole object.
    private func handle(_ event: FollowerEvent<(String, Value)>) {
        switch event {
        case .listed(let items, let version): replace(with: items, at: version)
        case .changed(.added(let object)), .changed(.modified(let object)): apply(object, transform(object))
        case .changed(.deleted(let object)): apply(object, nil)
        case .changed(.bookmark(let version)): state.withLock { $0.advance(to: version) }
        // The copy stays unchanged until the follower reconnects.
        case .failed: break
        }
    }

    private func replace(with items: [(key: String, value: Value)], at version: String) {
        // A server lists objects by key, and sorting a sorted array takes one pass.
        let listed = items.sorted { $0.key < $1.key }
        commit { state in
            let listedKeys = state.values.byKey.isEmpty ? [] : Set(listed.lazy.map(\.key))
            let missingKeys = state.values.keys.filter { !listedKeys.contains($0) }
            let deletions = missingKeys.compactMap { state.set($0, nil) }
            state.values.reserveCapacity(listed.count)
            let upserts = listed.compactMap { state.set($0.key, $0.value) }
            state.resourceVersion = version
            state.listCount += 1
            return deletions + upserts
        }
        let waiters = state.withLock { state in
            state.hasSynced = true
            let waiters = state.syncWaiters
            state.syncWaiters = []
            return waiters
        }
        for waiter in waiters { waiter.resume() }
    }

    /// Stores `value` under the object's key, or removes the key if `value` is nil.
    private func apply(_ object: JSON, _ value: Value?) {
        let key = Self.key(of: object)
        commit { state in
            state.advance(to: object.resourceVersion)
            return state.set(key, value).map { [$0] } ?? []
        }
    }

    /// Changes the local copy, then calls the handlers with the changes.
    private func commit(_ change: (inout InformerState<Value>) -> [InformerChange<Value>]) {
        handlers.withLock { handlers in
            let changes = state.withLock { change(&$0) }
            for change in changes {
                for handler in handlers { handler(change) }
            }
        }
    }
}

extension InformerState {
    /// Sets the value of a key, or removes the key if `value` is nil. Returns the change, or nil if there was nothing
    /// to remove.
    mutating func set(_ key: String, _ value: Value?) -> InformerChange<Value>? {
        switch (values.set(key, value), value) {
        case (let old?, let new?): .updated(key: key, old: old, new: new)
        case (nil, let new?): .added(key: key, new)
        case (let old?, nil): .deleted(key: key, old)
        case (nil, nil): nil
        }
    }

    /// Sets the revision; an empty one is ignored.
    mutating func advance(to version: String) {
        if !version.isEmpty { resourceVersion = version }
    }
}
