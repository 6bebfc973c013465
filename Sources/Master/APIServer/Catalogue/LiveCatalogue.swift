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
    /// The catalogue that requests see.
    private struct Published {
        var catalogue: Catalogue
        /// The catalogue contains all definitions up to this revision.
        var revision: Int64 = -1
    }
    /// The inputs of a new catalogue, and the callbacks for its changes.
    fileprivate struct Builder {
        var builtIn: SchemaTable
        /// The CRDs by store key: the revision of each, and the resources that it defines, one for each version.
        var definitions: [Key: (revision: Revision, resources: [ResourceSchema])] = [:]
        /// The resources of all `definitions`, in the order of their keys.
        var defined: [(key: Key, resource: ResourceSchema)] = []
        var cursor: ChangeCursor = ChangeCursor()
        /// Called before a request can see the new catalogue.
        var beforeChangeCallbacks: [@Sendable (SchemaTable) -> Void] = []
        /// Called after requests can see the new catalogue.
        var afterChangeCallbacks: [@Sendable () -> Void] = []
    }

    private let published: Mutex<Published>
    /// Locked while a new catalogue is built.
    private let builder: Mutex<Builder>
    private let store = Mutex<(any ReplicatedStore)?>(nil)
    /// The revision of the last change of a definition; negative while the store is not watched.
    private let lastChangeRevision = Atomic<Int64>(-1)
    /// The compiled schemas of custom resources.
    let schemaCache: SchemaCache
    private let definitionChanges: ChangeStamp = ChangeStamp(prefix: StoreKey.prefix(Definition.resource))

    init(_ first: Catalogue, schemaCache: SchemaCache) {
        published = Mutex(Published(catalogue: first))
        builder = Mutex(Builder(builtIn: first.schema))
        self.schemaCache = schemaCache
    }

    package var current: Catalogue {
        let lastChangeRevision = lastChangeRevision.load(ordering: .acquiring)
        let published = published.withLock { $0 }
        let isUpToDate = lastChangeRevision >= 0 && lastChangeRevision <= published.revision
        return isUpToDate ? published.catalogue : refresh()
    }

    /// Loads the definitions that have changed since the last call, and runs the callbacks on this thread.
    private func refresh() -> Catalogue {
        guard let store = store.withLock({ $0 }) else { return published.withLock { $0.catalogue } }
        let callbacks = builder.withLock { builder -> [@Sendable () -> Void] in
            let view = store.view()
            guard published.withLock({ $0.revision }) < view.revision.rawValue else { return [] }
            guard builder.reloadDefinitions(view, schemaCache) else {
                published.withLock { $0.revision = view.revision.rawValue }
                return []
            }
            let before: SchemaTable = published.withLock { $0.catalogue.schema }
            let schema = builder.schema(after: before)
            for callback in builder.beforeChangeCallbacks { callback(schema) }
            published.withLock {
                $0 = Published(catalogue: $0.catalogue.replacing(schema), revision: view.revision.rawValue)
            }
            let servesTheSame: Bool = before.served.elementsEqual(schema.served) { old, new in
                old === new
                    || (old.resource, old.kind, old.isNamespaced, old.verbs)
                        == (new.resource, new.kind, new.isNamespaced, new.verbs)
            }
            return servesTheSame ? [] : builder.afterChangeCallbacks
        }
        for callback in callbacks { callback() }
        return published.withLock { $0.catalogue }
    }

    /// Makes `current` at least as new as the view, even if the watch has not delivered its changes yet.
    func catchUp(with view: KVView) {
        if definitionChanges.stamp(in: view).rawValue > published.withLock({ $0.revision }) { _ = refresh() }
    }

    /// Replaces the built-in kinds.
    package func replace(_ schema: SchemaTable) {
        let callbacks = builder.withLock { builder -> [@Sendable () -> Void] in
            builder.builtIn = schema
            let schema = builder.schema(after: published.withLock { $0.catalogue.schema })
            for callback in builder.beforeChangeCallbacks { callback(schema) }
            published.withLock { $0.catalogue = $0.catalogue.replacing(schema) }
            return builder.afterChangeCallbacks
        }
        for callback in callbacks { callback() }
    }

    /// Replaces the API versions that aggregated servers serve.
    func replace(remote: [RemoteVersion]) {
        let callbacks = builder.withLock { builder -> [@Sendable () -> Void] in
            let isNew = published.withLock { published in
                if published.catalogue.remote == remote { return false }
                published.catalogue = published.catalogue.replacing(remote: remote)
                return true
            }
            return isNew ? builder.afterChangeCallbacks : []
        }
        for callback in callbacks { callback() }
    }

    /// `GROUP/VERSION` of all built-in kinds.
    var builtInVersions: Set<String> {
        builder.withLock { Set($0.builtIn.served.map { "\($0.group)/\($0.version)" }) }
    }

    /// Registers a callback that gets the new kinds before any request sees them. It must not block or read the
    /// catalogue.
    func beforeChange(_ callback: @escaping @Sendable (SchemaTable) -> Void) {
        builder.withLock { $0.beforeChangeCallbacks.append(callback) }
    }

    /// Registers a callback that runs after each change of the served names, scopes or verbs, on any thread. It must
    /// not block.
    package func onChange(_ callback: @escaping @Sendable () -> Void) {
        builder.withLock { $0.afterChangeCallbacks.append(callback) }
    }
}

/// Custom resource definitions.
extension LiveCatalogue {
    /// Starts to watch the definitions in the store.
    func follow(_ store: any ReplicatedStore, on eventLoop: any EventLoop) {
        self.store.withLock { $0 = store }
        let prefix = StoreKey.prefix(Definition.resource)
        StoreFollower(store, prefix: prefix, on: eventLoop) { [weak self] notification in
            guard let self else { return }
            switch notification {
            // `.began` starts each subscription, also the one after a gap (`.lost`). `.reached` only reports progress.
            case .began(let revision):
                lastChangeRevision.store(revision.rawValue, ordering: .releasing)
                _ = current
            case .changed(let revision, _):
                lastChangeRevision.store(revision.rawValue, ordering: .releasing)
                // Update the catalogue now, so that the callbacks run even if no request reads it.
                eventLoop.execute { _ = self.current }
            case .reached: break
            case .lost: lastChangeRevision.store(-1, ordering: .releasing)
            }
        }.start()
    }

    /// A resource as defined in `view`, which may be newer than the catalogue; nil if it is not defined.
    func resource(_ name: GroupVersionResource, in view: KVView) -> ResourceSchema? {
        guard let kv = view.get(Definition.key(name.groupResource)) else { return nil }
        let resources = builder.withLock { builder -> [ResourceSchema] in
            if let cached = builder.definitions[kv.key], cached.revision == kv.modRevision { return cached.resources }
            return Definition.resources(kv, schemaCache)
        }
        return resources.first { $0.resource == name }
    }
}

extension LiveCatalogue.Builder {
    /// Reloads the CRDs from `view`, and returns whether their resources may have changed.
    fileprivate mutating func reloadDefinitions(_ view: KVView, _ schemaCache: SchemaCache) -> Bool {
        var hasChanged: Bool = false
        for key in cursor.advance(to: view, prefix: Key(StoreKey.prefix(Definition.resource))) {
            definitions[key] = view.get(key).map { ($0.modRevision, Definition.resources($0, schemaCache)) }
            let resources: [ResourceSchema] = definitions[key]?.resources ?? []
            let start: Int = defined.lastIndex { $0.key < key }.map { $0 + 1 } ?? 0
            let old: Range<Int> = start..<(defined[start...].firstIndex { $0.key != key } ?? defined.endIndex)
            // A CRD defines nothing until it is established.
            if !old.isEmpty || !resources.isEmpty { hasChanged = true }
            defined.replaceSubrange(old, with: resources.map { (key, $0) })
        }
        return hasChanged
    }

    /// The built-in kinds plus the defined ones. A definition of a built-in resource is ignored.
    fileprivate func schema(after earlier: SchemaTable) -> SchemaTable {
        let groupsByPlural: [String: [String]] = Dictionary(
            builtIn.resources.map { ($0.resource.resource, [$0.group]) }, uniquingKeysWith: +)
        let custom: [ResourceSchema] = defined.map(\.resource).filter {
            groupsByPlural[$0.resource.resource]?.contains($0.group) != true
        }
        return builtIn.adding(custom, earlier: earlier)
    }
}
