// A cache of parsed schemas. When their total source size exceeds the limit, the least recently used ones are removed,
// and parsed again on their next use.
import Synchronization

package final class SchemaShelf: Sendable {
    /// The limit on the total source size of the cached schemas. A parsed schema takes about five times as much memory.
    static let sourceBytesMax = 3 << 20

    fileprivate struct Entry {
        var schema: StructuralSchema
        var bytes: Int
        /// The value of `Content.clock` at the last use.
        var used: Int
    }
    fileprivate struct Content {
        var entries: [String: Entry] = [:]
        var bytes = 0
        var clock = 0
    }

    private let language: any SchemaLanguage
    private let content = Mutex(Content())

    package init(_ language: any SchemaLanguage) { self.language = language }

    func schema(_ name: String, _ load: () -> JSON) -> StructuralSchema {
        if let found = content.withLock({ $0.take(name) }) { return found }
        let tree = load()
        let made = StructuralSchema(tree, language, isRoot: true)
        let entry = Entry(schema: made, bytes: tree.serialized().count, used: 0)
        content.withLock { $0.put(name, entry) }
        return made
    }
}

extension SchemaShelf.Content {
    /// Returns a cached schema and marks it as recently used. The schema stays in the cache.
    fileprivate mutating func take(_ name: String) -> StructuralSchema? {
        clock += 1
        guard let index = entries.index(forKey: name) else { return nil }
        entries.values[index].used = clock
        return entries.values[index].schema
    }

    fileprivate mutating func put(_ name: String, _ entry: SchemaShelf.Entry) {
        remove(name)
        while !entries.isEmpty, bytes + entry.bytes > SchemaShelf.sourceBytesMax,
            let oldest = entries.min(by: { $0.value.used < $1.value.used })
        {
            remove(oldest.key)
        }
        entries[name] = entry
        entries[name]?.used = clock
        bytes += entry.bytes
    }

    private mutating func remove(_ name: String) {
        if let gone = entries.removeValue(forKey: name) { bytes -= gone.bytes }
    }
}
