// An `ObjectReader` over a snapshot of the store, for admission, authorization and kinds. Parsed objects go into a
// bounded cache, because every request reads the same few roles and accounts.
import API
import KVCore
import Synchronization

/// Reads objects at one revision.
package struct ViewReader: ObjectReader {
    package let view: KVView
    package let schema: SchemaTable
    package let trees: TreeCache
    package let pods: PodIndex
    private let roles: ChangeStamp?

    /// Changes with the roles, so that compiled roles can be cached.
    package var stamp: Int64? { roles?.stamp(in: view).rawValue }

    package init(view: KVView, schema: SchemaTable, trees: TreeCache, pods: PodIndex, roles: ChangeStamp? = nil) {
        self.view = view
        self.schema = schema
        self.trees = trees
        self.pods = pods
        self.roles = roles
    }

    package func resource(of kind: GroupVersionKind) -> GroupVersionResource? {
        schema.resource(kind: kind).flatMap { $0.isServed ? $0.resource : nil }
    }

    /// The objects that the pods on a node refer to, such as Secrets.
    package func uses(on node: String) -> [PodIndex.Use]? { pods.uses(on: node) ?? PodIndex.search(view, for: node) }

    package func get(_ resource: GroupVersionResource, namespace: String?, name: String) -> JSON? {
        guard let schema = schema.resource(resource) else { return nil }
        // `stored` and `forEachStored` do not decrypt; the cache does that on a miss.
        let record = view.stored(StoreKey.object(resource, namespace: namespace, name: name))
        return record.flatMap { trees.tree($0, schema, view) }
    }

    package func list(_ resource: GroupVersionResource, namespace: String?) -> [JSON] {
        guard let schema = schema.resource(resource) else { return [] }
        var items: [JSON] = []
        view.forEachStored(.prefix(Key(StoreKey.prefix(resource, namespace: namespace)))) { kv in
            if let tree = trees.tree(kv, schema, view) { items.append(tree) }
            return true
        }
        return items
    }

    package func changes(of resource: GroupVersionResource, since cursor: inout ChangeCursor) -> [ChangedObject]? {
        guard let schema = schema.resource(resource) else { return nil }
        let prefix = Key(StoreKey.prefix(resource))
        return cursor.advance(to: view, prefix: prefix).map { key in
            let record = view.stored(key)
            let object = record.flatMap { trees.tree($0, schema, view) }
            // The encryption key may arrive later.
            if record != nil, case .none = object { cursor.reportAgain(key) }
            return (String(decoding: key.bytes.dropFirst(prefix.bytes.count), as: UTF8.self), object)
        }
    }
}

/// Parsed trees by key and revision.
package final class TreeCache: Sendable {
    /// The limit on the stored size of the cached objects; a tree takes several times as much memory.
    static let storedBytesMax = 1 << 20

    private struct Entry {
        var revision: Revision
        var apiVersion: String
        /// For a custom resource, the UID and generation of its CRD. The tree is parsed again when they change.
        var edition: String?
        var tree: JSON
    }
    private struct Storage {
        var entries: [Key: Entry] = [:]
        var storedBytes = 0
    }
    private let storage = Mutex(Storage())

    package init() {}

    /// Returns the parsed object of a stored record, which may be encrypted. Only a cache miss decrypts and parses it.
    package func tree(_ record: KeyValue, _ resource: ResourceSchema, _ view: KVView) -> JSON? {
        let apiVersion = resource.kind.apiVersion
        let edition = resource.custom?.traits.edition
        let cached = storage.withLock { $0.entries[record.key] }
        if let cached, cached.revision == record.modRevision, cached.apiVersion == apiVersion, cached.edition == edition
        {
            return cached.tree
        }
        let decrypted = view.opened(record)
        guard let stored = StoredObject(decrypted.value, revision: decrypted.modRevision),
            let tree = stored.tree(resource)
        else {
            return nil
        }
        // CRDs would fill the cache, and are rarely read.
        if resource.resource == Definition.resource { return tree }
        storage.withLock { storage in
            // When the cache is full, empty it completely.
            if storage.storedBytes + stored.textBytes > Self.storedBytesMax { storage = Storage() }
            storage.storedBytes += stored.textBytes
            storage.entries[decrypted.key] = Entry(
                revision: decrypted.modRevision, apiVersion: apiVersion, edition: edition, tree: tree)
        }
        return tree
    }
}
