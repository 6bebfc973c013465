// A cache of webhook-converted objects by key, revision and version. It has two generations: when the new one is full,
// it replaces the old one, which drops the objects that were not read in the meantime. Not thread-safe; no I/O.
import KVCore
import Objects

struct ConvertedObjects {
    /// The size limit for all cached objects together.
    static let bytesMax = 32 << 20

    struct Name: Hashable, Sendable {
        var key: Key
        var version: String
    }

    private struct Entry {
        var edition: String
        var object: StoredObject
    }

    private var young: [Name: Entry] = [:]
    private var old: [Name: Entry] = [:]
    private var youngBytes = 0

    /// `edition` identifies the CRD's current state. Objects that were converted under another edition are not
    /// returned.
    mutating func find(_ name: Name, _ revision: Revision, edition: String) -> StoredObject? {
        if let found = young[name] { return Self.current(found, revision, edition) }
        guard let found = old.removeValue(forKey: name), let object = Self.current(found, revision, edition) else {
            return nil
        }
        put(name, object, edition: edition)
        return object
    }

    private static func current(_ entry: Entry, _ revision: Revision, _ edition: String) -> StoredObject? {
        entry.object.revision == revision && entry.edition == edition ? entry.object : nil
    }

    mutating func put(_ name: Name, _ object: StoredObject, edition: String) {
        if let before = young[name] {
            // A late result for an older revision must not replace a newer one.
            if before.edition == edition && before.object.revision > object.revision { return }
            youngBytes -= before.object.bytes.count
        }
        if youngBytes + object.bytes.count > Self.bytesMax / 2 {
            old = young
            young = [:]
            youngBytes = 0
        }
        young[name] = Entry(edition: edition, object: object)
        youngBytes += object.bytes.count
    }
}
