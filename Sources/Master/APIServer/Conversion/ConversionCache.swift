// A cache of webhook-converted objects by key, revision and version. It has two generations: when the new one is full,
// it replaces the old one, which drops the objects that were not read in the meantime. Not thread-safe; no I/O.
import KVCore
import Objects

struct ConversionCache {
    /// The size limit for all cached objects together.
    static let bytesMax = 32 << 20

    struct CacheKey: Hashable, Sendable {
        var key: Key
        var version: String
    }

    private struct Entry {
        var edition: String
        var object: StoredObject
    }

    private var newGeneration: [CacheKey: Entry] = [:]
    private var oldGeneration: [CacheKey: Entry] = [:]
    private var newGenerationBytes = 0

    /// `edition` identifies the CRD's current state. Objects that were converted under another edition are not
    /// returned.
    mutating func find(_ cacheKey: CacheKey, _ revision: Revision, edition: String) -> StoredObject? {
        if let entry = newGeneration[cacheKey] { return Self.objectIfCurrent(entry, revision, edition) }
        guard let entry = oldGeneration.removeValue(forKey: cacheKey),
            let object = Self.objectIfCurrent(entry, revision, edition)
        else {
            return nil
        }
        put(cacheKey, object, edition: edition)
        return object
    }

    private static func objectIfCurrent(_ entry: Entry, _ revision: Revision, _ edition: String) -> StoredObject? {
        entry.object.revision == revision && entry.edition == edition ? entry.object : nil
    }

    mutating func put(_ cacheKey: CacheKey, _ object: StoredObject, edition: String) {
        if let existing = newGeneration[cacheKey] {
            // A late result for an older revision must not replace a newer one.
            if existing.edition == edition && existing.object.revision > object.revision { return }
            newGenerationBytes -= existing.object.bytes.count
        }
        if newGenerationBytes + object.bytes.count > Self.bytesMax / 2 {
            oldGeneration = newGeneration
            newGeneration = [:]
            newGenerationBytes = 0
        }
        newGeneration[cacheKey] = Entry(edition: edition, object: object)
        newGenerationBytes += object.bytes.count
    }
}
