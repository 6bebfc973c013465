// The controllers' cache of one kind: an informer with indexes, so that a plan can find its objects without
// a scan. Caches are filled on every master, not only on the leader. Handlers run in the order of the changes and must
// not block.

import API
import Synchronization

/// The part of an `IndexedCache` that `Caches` uses for every kind.
package protocol AnyIndexedCache: Sendable {
    var resource: GroupVersionResource { get }
    /// The store revision that the cache has reached.
    var revision: UInt64 { get }
    /// The informer, as `ObjectClient.bringUpToDate` takes it.
    var copy: any InformerCache { get }
    var gate: CacheGate { get }
    /// Whether the cache has an object with this name and UID that is not being deleted.
    func containsLiveObject(_ target: Target) -> Bool
    func start()
    func stop()
}

/// The list of all caches. Every cache registers here when it is created, so that none is forgotten when the caches
/// are started or synced.
final class CacheRegistry {
    let client: any ObjectClient
    private(set) var all: [any AnyIndexedCache] = []

    init(_ client: any ObjectClient) { self.client = client }

    fileprivate func add(_ cache: any AnyIndexedCache) { all.append(cache) }
}

/// The cached objects of one resource. They can be looked up by key, or by the index entries that `indexes` computes
/// for each object.
package final class IndexedCache<Value: Sendable>: AnyIndexedCache {
    package let resource: GroupVersionResource
    package let gate: CacheGate
    private let informer: Informer<Value>
    private let identity: @Sendable (Value) -> (uid: String, isBeingDeleted: Bool)

    /// `transform` reduces an object to the value that is cached. `identity` reads from a value what
    /// `containsLiveObject` needs.
    init(
        _ registry: CacheRegistry, _ scope: InformerScope, transform: @escaping @Sendable (JSON) -> Value?,
        identity: @escaping @Sendable (Value) -> (uid: String, isBeingDeleted: Bool),
        indexes: (@Sendable (Value) -> [String])? = nil
    ) {
        resource = scope.resource
        self.identity = identity
        informer = Informer(registry.client, scope, transform: transform, indexes: indexes)
        gate = CacheGate(resource, informer)
        registry.add(self)
    }

    /// The informer, for every read on which a controller may act.
    private var content: Informer<Value> {
        gate.noteRead()
        return informer
    }

    /// Registers a handler that receives the key, the old value and the new value. The old value is nil for an
    /// addition, and the new value is nil for a deletion.
    func onChange(_ handler: @escaping @Sendable (String, Value?, Value?) -> Void) {
        informer.onChange { change in
            switch change {
            case .added(let key, let value): handler(key, nil, value)
            case .updated(let key, let old, let new): handler(key, old, new)
            case .deleted(let key, let old): handler(key, old, nil)
            }
        }
    }

    package func get(_ key: String) -> Value? { content.get(key) }
    var count: Int { content.count }
    package var isEmpty: Bool { content.count == 0 }
    package var keys: [String] { content.keys }
    /// All values, ordered by key.
    package var all: [Value] { content.all }
    /// The wanted values, ordered by key. `isWanted` must not use any cache.
    func all(where isWanted: (Value) -> Bool) -> [Value] { content.all(where: isWanted) }
    /// The values under an index entry, ordered by key.
    package func values(_ entry: String) -> [Value] { content.values(entry) }
    /// The values under whichever of the index entries has the fewest values.
    func values(underShortestOf entries: [String]) -> [Value] { content.values(underShortestOf: entries) }

    /// The objects that `owner` controls, and the orphans in its namespace that it might adopt.
    package func ownedOrAdoptable(by owner: JSON) -> [Value] {
        values("owner:\(owner.uid)") + values("orphan:\(owner.namespace)")
    }

    package var copy: any InformerCache { informer }
    package var revision: UInt64 { UInt64(informer.resourceVersion) ?? 0 }

    package func containsLiveObject(_ target: Target) -> Bool {
        guard let value = get(target.namespace.isEmpty ? target.name : "\(target.namespace)/\(target.name)") else {
            return false
        }
        let identity = identity(value)
        return identity.uid == target.uid && !identity.isBeingDeleted
    }

    package func start() { informer.start() }
    package func stop() { informer.stop() }
}

extension IndexedCache where Value == JSON {
    /// Creates a cache that holds whole objects, except for their managedFields.
    static func wholeObjects(
        _ registry: CacheRegistry, _ scope: InformerScope,
        indexes: @escaping @Sendable (JSON) -> [String] = IndexedCache.byNamespaceAndOwner
    ) -> IndexedCache<JSON> {
        IndexedCache(
            registry, scope,
            transform: { json in
                var json = json
                json["metadata", "managedFields"] = nil
                return json
            }, identity: { ($0.uid, $0.isBeingDeleted) }, indexes: indexes)
    }

    /// The default index entries: `ns:NAMESPACE`, and `owner:UID` or, without a controller, `orphan:NAMESPACE`.
    @Sendable static func byNamespaceAndOwner(_ json: JSON) -> [String] {
        let owner = json.controllerReference?["uid"]?.string
        return ["ns:\(json.namespace)", owner.map { "owner:\($0)" } ?? "orphan:\(json.namespace)"]
    }
}

/// A value behind a mutex. Unlike a `Mutex`, the reference can be copied into several closures.
final class Locked<Value: Sendable>: Sendable {
    private let mutex: Mutex<Value>

    init(_ value: Value) { mutex = Mutex(value) }

    func withLock<R: Sendable>(_ body: (inout Value) -> R) -> R { mutex.withLock { body(&$0) } }
}
