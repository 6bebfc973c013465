// A shelf is the controllers' cache of one kind: an informer with indexes, so that a plan can find its objects without
// a scan. Shelves are filled on every master, not only on the leader. Handlers run in the order of the changes and must
// not block.

import API
import Synchronization

/// The part of a shelf that `Caches` uses for every kind.
package protocol AnyShelf: Sendable {
    var resource: GroupVersionResource { get }
    var revision: UInt64 { get }
    var copy: any LocalCopy { get }
    func showsAlive(_ target: Target) -> Bool
    func start()
    func stop()
}

/// The list of all shelves. Every shelf registers here when it is created, so that none is forgotten when the caches
/// are started or synced.
final class ShelfRegister {
    let client: any ObjectClient
    private(set) var all: [any AnyShelf] = []

    init(_ client: any ObjectClient) { self.client = client }

    fileprivate func add(_ shelf: any AnyShelf) { all.append(shelf) }
}

/// The cached objects of one resource. They can be looked up by key, or by the index entries that `indexes` computes
/// for each object.
package final class Shelf<Value: Sendable>: AnyShelf {
    package let resource: GroupVersionResource
    private let informer: Informer<Value>
    private let identity: @Sendable (Value) -> (uid: String, isBeingDeleted: Bool)

    init(
        _ register: ShelfRegister, _ scope: InformerScope, transform: @escaping @Sendable (JSON) -> Value?,
        identity: @escaping @Sendable (Value) -> (uid: String, isBeingDeleted: Bool),
        indexes: (@Sendable (Value) -> [String])? = nil
    ) {
        resource = scope.resource
        self.identity = identity
        informer = Informer(register.client, scope, transform: transform, indexes: indexes)
        register.add(self)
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

    package func get(_ key: String) -> Value? { informer.get(key) }
    package var isEmpty: Bool { informer.count == 0 }
    package var keys: [String] { informer.keys }
    /// All values, ordered by key.
    package var all: [Value] { informer.all }
    /// The wanted values, ordered by key. `isWanted` must not use any cache.
    func all(where isWanted: (Value) -> Bool) -> [Value] { informer.all(where: isWanted) }
    /// The values under an index entry, ordered by key.
    package func values(_ entry: String) -> [Value] { informer.values(entry) }
    /// The values under whichever of the index entries has the fewest values.
    func values(underShortestOf entries: [String]) -> [Value] { informer.values(underShortestOf: entries) }

    /// The objects that `owner` controls, and the orphans in its namespace that it might adopt.
    package func family(of owner: JSON) -> [Value] {
        values("owner:\(owner.uid)") + values("orphan:\(owner.namespace)")
    }

    package var copy: any LocalCopy { informer }
    package var revision: UInt64 { UInt64(informer.resourceVersion) ?? 0 }

    package func showsAlive(_ target: Target) -> Bool {
        guard let value = get(target.namespace.isEmpty ? target.name : "\(target.namespace)/\(target.name)") else {
            return false
        }
        let identity = identity(value)
        return identity.uid == target.uid && !identity.isBeingDeleted
    }

    package func start() { informer.start() }
    package func stop() { informer.stop() }
}

extension Shelf where Value == JSON {
    /// Creates a shelf that holds whole objects, except for their managedFields.
    static func trees(
        _ register: ShelfRegister, _ scope: InformerScope,
        indexes: @escaping @Sendable (JSON) -> [String] = Shelf.byNamespaceAndOwner
    ) -> Shelf<JSON> {
        Shelf(
            register, scope,
            transform: { tree in
                var tree = tree
                tree["metadata", "managedFields"] = nil
                return tree
            }, identity: { ($0.uid, $0.isBeingDeleted) }, indexes: indexes)
    }

    @Sendable static func byNamespaceAndOwner(_ tree: JSON) -> [String] {
        let owner = tree.controllerReference?["uid"]?.string
        return ["ns:\(tree.namespace)", owner.map { "owner:\($0)" } ?? "orphan:\(tree.namespace)"]
    }
}

/// A value that several closures share.
final class Shared<Value: Sendable>: Sendable {
    private let mutex: Mutex<Value>

    init(_ value: Value) { mutex = Mutex(value) }

    func withLock<R: Sendable>(_ body: (inout Value) -> R) -> R { mutex.withLock { body(&$0) } }
}
