// The current catalogue (the kinds that this master serves), and the callbacks for its changes. Routing, discovery,
// OpenAPI, watches, metrics, garbage collection and namespace deletion read the kinds here and keep no list of their
// own. CustomResourceDefinitions come from the stream of applied changes: the replica's thread only records that some
// have changed, and the next reader of the catalogue loads them. So a master always serves all definitions that it has
// applied.
import API
import KVCore
import KVReplica
import NIOCore
import Objects
import Synchronization

package final class LiveCatalogue: Sendable {
    private struct Known {
        var catalogue: Catalogue
        /// The catalogue contains all definitions up to this revision.
        var revision: Int64 = -1
    }
    /// The inputs of a new catalogue, and the callbacks for its changes.
    fileprivate struct Making {
        var builtIn: SchemaTable
        var definitions: [Key: (revision: Revision, resources: [ResourceSchema])] = [:]
        /// Called before a request can see the new catalogue.
        var preparing: [@Sendable (SchemaTable) -> Void] = []
        /// Called after requests can see the new catalogue.
        var following: [@Sendable () -> Void] = []
    }

    private let known: Mutex<Known>
    /// Locked while a new catalogue is built.
    private let making: Mutex<Making>
    private let store = Mutex<(any ReplicatedStore)?>(nil)
    /// The revision of the last change of a definition; negative while the store is not watched.
    private let changed = Atomic<Int64>(-1)
    let shelf: SchemaShelf

    init(_ first: Catalogue, shelf: SchemaShelf) {
        known = Mutex(Known(catalogue: first))
        making = Mutex(Making(builtIn: first.schema))
        self.shelf = shelf
    }

    package var current: Catalogue {
        let changed = changed.load(ordering: .acquiring)
        let known = known.withLock { $0 }
        return changed >= 0 && changed <= known.revision ? known.catalogue : refresh()
    }

    /// Loads the definitions that have changed since the last call, and runs the callbacks on this thread.
    private func refresh() -> Catalogue {
        guard let store = store.withLock({ $0 }) else { return known.withLock { $0.catalogue } }
        let followers = making.withLock { making -> [@Sendable () -> Void] in
            let view = store.view()
            guard known.withLock({ $0.revision }) < view.revision.rawValue else { return [] }
            guard making.read(view, shelf) else {
                known.withLock { $0.revision = view.revision.rawValue }
                return []
            }
            let schema = making.schema
            for follower in making.preparing { follower(schema) }
            known.withLock { $0 = Known(catalogue: $0.catalogue.next(schema), revision: view.revision.rawValue) }
            return making.following
        }
        for follower in followers { follower() }
        return known.withLock { $0.catalogue }
    }

    /// Replaces the built-in kinds.
    package func replace(_ schema: SchemaTable) {
        let followers = making.withLock { making -> [@Sendable () -> Void] in
            making.builtIn = schema
            let schema = making.schema
            for follower in making.preparing { follower(schema) }
            known.withLock { $0.catalogue = $0.catalogue.next(schema) }
            return making.following
        }
        for follower in followers { follower() }
    }

    /// Replaces the API versions that aggregated servers serve.
    func replace(remote: [RemoteVersion]) {
        let followers = making.withLock { making -> [@Sendable () -> Void] in
            let isNew = known.withLock { known in
                if known.catalogue.remote == remote { return false }
                known.catalogue = known.catalogue.next(remote: remote)
                return true
            }
            return isNew ? making.following : []
        }
        for follower in followers { follower() }
    }

    /// `GROUP/VERSION` of all built-in kinds.
    var builtInVersions: Set<String> {
        making.withLock { Set($0.builtIn.served.map { "\($0.group)/\($0.version)" }) }
    }

    /// Registers a callback that gets the new kinds before any request sees them. It must not block or read the
    /// catalogue.
    func prepare(_ follower: @escaping @Sendable (SchemaTable) -> Void) {
        making.withLock { $0.preparing.append(follower) }
    }

    /// Registers a callback that runs after each change, on any thread. It must not block.
    package func onChange(_ follower: @escaping @Sendable () -> Void) {
        making.withLock { $0.following.append(follower) }
    }
}

/// Custom resource definitions.
extension LiveCatalogue {
    /// Starts to watch the definitions in the store.
    func follow(_ store: any ReplicatedStore, on eventLoop: any EventLoop) {
        self.store.withLock { $0 = store }
        let prefix = StoreKey.prefix(Definition.resource)
        StoreFollower(store, prefix: prefix, on: eventLoop) { [weak self] news in
            guard let self else { return }
            switch news {
            case .began(let revision):
                changed.store(revision.rawValue, ordering: .releasing)
                _ = current
            case .changed(let revision, _):
                changed.store(revision.rawValue, ordering: .releasing)
                // Update the catalogue now, so that the callbacks run even if no request reads it.
                eventLoop.execute { _ = self.current }
            case .reached: break
            case .lost: changed.store(-1, ordering: .releasing)
            }
        }.start()
    }

    /// A resource as defined in `view`, which may be newer than the catalogue; nil if it is not defined.
    func resource(_ name: GroupVersionResource, in view: KVView) -> ResourceSchema? {
        guard let kv = view.get(Definition.key(name.groupResource)) else { return nil }
        let found = making.withLock { making -> [ResourceSchema] in
            if let known = making.definitions[kv.key], known.revision == kv.modRevision { return known.resources }
            return Definition.resources(kv, shelf)
        }
        return found.first { $0.resource == name }
    }
}

extension LiveCatalogue.Making {
    /// Reloads the CRDs from `view`, and returns whether any has changed.
    fileprivate mutating func read(_ view: KVView, _ shelf: SchemaShelf) -> Bool {
        var found: [Key: (revision: Revision, resources: [ResourceSchema])] = [:]
        var isNew = false
        view.forEach(.prefix(Key(StoreKey.prefix(Definition.resource)))) { kv in
            if let known = definitions[kv.key], known.revision == kv.modRevision {
                found[kv.key] = known
            } else {
                found[kv.key] = (kv.modRevision, Definition.resources(kv, shelf))
                isNew = true
            }
            return true
        }
        if !isNew && found.count == definitions.count { return false }
        definitions = found
        return true
    }

    /// The built-in kinds plus the defined ones. A definition of a built-in resource is ignored.
    fileprivate var schema: SchemaTable {
        let taken = Set(builtIn.resources.map(\.resource.groupResource))
        let defined = definitions.sorted { $0.key < $1.key }.flatMap(\.value.resources)
        return builtIn.adding(defined.filter { !taken.contains($0.resource.groupResource) })
    }
}
