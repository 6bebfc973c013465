// A cache of parsed schemas. When their total source size exceeds the limit, the least recently used ones are removed,
// and parsed again on their next use.
import Synchronization

package final class SchemaCache: Sendable {
    /// The limit on the total source size of the cached schemas. A parsed schema takes about five times as much memory.
    static let sourceBytesMax = 3 << 20

    fileprivate struct Entry {
        var schema: StructuralSchema
        var bytes: Int
        /// The value of `State.useCounter` at the last use.
        var lastUse: Int
    }
    fileprivate struct State {
        var entries: [String: Entry] = [:]
        var bytes = 0
        var useCounter = 0
    }

    /// Compiles the regular expressions and CEL rules in a schema.
    private let language: any SchemaLanguage
    private let state = Mutex(State())

    package init(_ language: any SchemaLanguage) { self.language = language }

    /// The cached schema for `key`, or else the parsed result of `load`. `CustomKind` is the only caller.
    func schema(_ key: String, _ load: () -> JSON) -> StructuralSchema {
        if let cached = state.withLock({ $0.lookUp(key) }) { return cached }
        let json = load()
        let schema = StructuralSchema(json, language, isRoot: true)
        let entry = Entry(schema: schema, bytes: json.serialized().count, lastUse: 0)
        state.withLock { $0.insert(key, entry) }
        return schema
    }
}

extension SchemaCache.State {
    /// Returns a cached schema and marks it as recently used. The schema stays in the cache.
    fileprivate mutating func lookUp(_ key: String) -> StructuralSchema? {
        useCounter += 1
        guard let index = entries.index(forKey: key) else { return nil }
        entries.values[index].lastUse = useCounter
        return entries.values[index].schema
    }

    fileprivate mutating func insert(_ key: String, _ entry: SchemaCache.Entry) {
        remove(key)
        while !entries.isEmpty, bytes + entry.bytes > SchemaCache.sourceBytesMax,
            let oldest = entries.min(by: { $0.value.lastUse < $1.value.lastUse })
        {
            remove(oldest.key)
        }
        entries[key] = entry
        entries[key]?.lastUse = useCounter
        bytes += entry.bytes
    }

    private mutating func remove(_ key: String) {
        if let removed = entries.removeValue(forKey: key) { bytes -= removed.bytes }
    }
}
