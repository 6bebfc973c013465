// One change of one object, shared by all its watchers. It is parsed at most once, and encoded at most once per event
// type and format. It is confined to the watch feed's event loop, and must not change after a watcher has seen it.
import API
import KVCore
import NIOCore
import Objects

/// The types of events that a watcher gets.
enum WatchEventType: String, Sendable {
    case added = "ADDED"
    case modified = "MODIFIED"
    case deleted = "DELETED"
}

/// A stored object with the fields that selectors need, read lazily.
final class FeedObject {
    let stored: StoredObject
    let namespace: String
    let name: String
    private var cachedLabels: [String: String]?
    private var cachedTree: JSON?
    /// The node of a pod; empty if it has none.
    private(set) lazy var nodeName = stored.nodeName

    init(stored: StoredObject, namespace: String, name: String) {
        self.stored = stored
        self.namespace = namespace
        self.name = name
    }

    var labels: [String: String] {
        if let cachedLabels { return cachedLabels }
        let labels = stored.labels
        cachedLabels = labels
        return labels
    }

    /// Drops the cached parse results.
    func dropCaches() {
        cachedLabels = nil
        cachedTree = nil
    }

    /// The parsed object in the version of `resource`; null if it cannot be parsed.
    func tree(_ resource: ResourceSchema) -> JSON {
        if let cachedTree, cachedTree.apiVersion == resource.kind.apiVersion { return cachedTree }
        let json = stored.tree(resource) ?? .null
        cachedTree = json
        return json
    }

    /// An object with only the member `metadata`, which is the same in all versions of a resource. It may lack the
    /// `managedFields`, which the garbage collector does not read.
    var metadataTree: JSON {
        ["metadata": cachedTree?["metadata"] ?? stored.metadataWithoutManagers ?? .null]
    }
}

/// One change of an object. `current` is nil for a deletion, and `previous` for a creation.
final class FeedEvent {
    let revision: Revision
    let current: FeedObject?
    let previous: FeedObject?
    /// The cached encodings. There are few, so a linear search is cheaper than a hash.
    private var encoded: [(key: EncodingKey, bytes: ByteBuffer)] = []

    /// Everything that an event's bytes depend on. `rows` (`includeObject`) and `includesColumns` concern Tables.
    struct EncodingKey: Equatable {
        var type: WatchEventType
        var apiVersion: String
        var representation: Representation
        var rows: RowObject
        var includesColumns: Bool
    }

    init(revision: Revision, current: FeedObject?, previous: FeedObject?) {
        self.revision = revision
        self.current = current
        self.previous = previous
    }

    /// The stored size of the current and the previous object together.
    var storedBytes: Int { (current?.stored.bytes.count ?? 0) + (previous?.stored.bytes.count ?? 0) }

    /// The bytes of this event, made by `make` the first time.
    func bytes(_ key: EncodingKey, _ make: () -> ByteBuffer) -> ByteBuffer {
        for index in encoded.indices where encoded[index].key == key { return encoded[index].bytes }
        let newBytes = make()
        encoded.append((key, newBytes))
        return newBytes
    }

    /// Called when all watchers have the event: only the stored bytes are kept, for later watchers.
    func dropCaches() {
        encoded = []
        current?.dropCaches()
        previous?.dropCaches()
    }

    /// The event for a watcher with a filter: an object that enters the selection is added, one that leaves it is
    /// deleted.
    func filtered(by filter: ObjectFilter) -> (WatchEventType, FeedObject)? {
        let before = previous.flatMap { filter.matches($0) ? $0 : nil }
        let after = current.flatMap { filter.matches($0) ? $0 : nil }
        switch (before, after) {
        case (nil, nil): return nil
        case (nil, let object?): return (.added, object)
        case (_?, let object?): return (.modified, object)
        case (let object?, nil): return (.deleted, object)
        }
    }
}

extension FeedEvent {
    /// Creates the event from a store event; nil if neither the old nor the new value is a valid stored object.
    /// `resourcePrefixCount` is the length in bytes of the resource's key prefix.
    convenience init?(_ event: KVEvent, resourcePrefixCount: Int, isNamespaced: Bool) {
        guard let (namespace, name) = ObjectKey.split(event.current.key, resourcePrefixCount, isNamespaced) else {
            return nil
        }
        func object(_ kv: KeyValue?) -> FeedObject? {
            guard let kv, let stored = StoredObject(kv.value, revision: kv.modRevision) else { return nil }
            return FeedObject(stored: stored, namespace: namespace, name: name)
        }
        let current = event.kind == .put ? object(event.current) : nil
        let previous = object(event.previous)
        guard current != nil || previous != nil else { return nil }
        self.init(revision: event.current.modRevision, current: current, previous: previous)
    }
}

/// Extracts the namespace and the name from a store key.
enum ObjectKey {
    /// `prefixCount` is the length in bytes of the resource's key prefix. Returns nil if the key has another form.
    static func split(_ key: Key, _ prefixCount: Int, _ isNamespaced: Bool) -> (namespace: String, name: String)? {
        guard key.bytes.count > prefixCount else { return nil }
        let rest = key.bytes[prefixCount...]
        guard isNamespaced else { return ("", String(decoding: rest, as: UTF8.self)) }
        guard let slash = rest.firstIndex(of: UInt8(ascii: "/")) else { return nil }
        return (String(decoding: rest[..<slash], as: UTF8.self), String(decoding: rest[(slash + 1)...], as: UTF8.self))
    }
}
