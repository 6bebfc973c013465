// Finds the keys of a prefix that differ between two views, in time that grows with their number and not with the
// prefix. Like `ChangeStamp`, it asks the view itself and not a watch, so derived data is exactly as old as the view.
// It keeps keys and revisions, but no view, which would keep the values of the whole store in memory.
import KVCore

/// The keys of one prefix as they were in the last view that was compared.
///
///     for key in cursor.advance(to: view, prefix: prefix) { index[key] = view.get(key).map(compile) }
package struct ChangeCursor: Sendable {
    /// A span of at most so many known keys is compared key by key.
    private static let shortSpanMax: Int = 8

    /// The known keys in order, and the revision of the last write to each.
    private var keys: [Key] = []
    private var revisions: [Revision] = []
    private var revision: Revision = .zero
    private var repeated: [Key] = []

    package init() {}

    /// Has the next `advance` return the key again, because the caller could not read its value.
    package mutating func reportAgain(_ key: Key) { repeated.append(key) }

    /// Returns, in order, the keys that were written or deleted between the last view and this one, which may be the
    /// older of the two. All views must come from one store, and `prefix` must always be the same.
    package mutating func advance(to view: KVView, prefix: Key) -> [Key] {
        let range = KeyRange.prefix(prefix)
        var written: [Key] = []
        if view.revision < revision {
            written = keys.indices.filter { revisions[$0] > view.revision }.map { keys[$0] }
        } else {
            view.forEachStored(range, modifiedAfter: revision) { record in
                written.append(record.key)
                return true
            }
        }
        for key in written { learn(key, from: view) }
        // The side that is older now has all keys of the other, so equal counts mean equal keys.
        let deleted = unmatchedKeys(keys.indices, range, view)
        for key in deleted { learn(key, from: view) }
        revision = view.revision
        return Set(written + deleted + exchange(&repeated, with: [])).sorted()
    }

    /// The keys in `range` that either the view or the cursor lacks. `span` are the positions of the known ones.
    private func unmatchedKeys(_ span: Range<Int>, _ range: KeyRange, _ view: KVView) -> [Key] {
        if view.count(range) == span.count { return [] }
        guard span.count <= Self.shortSpanMax else {
            let middle = span.lowerBound + span.count / 2
            return unmatchedKeys(span.lowerBound..<middle, KeyRange(lower: range.lower, upper: keys[middle]), view)
                + unmatchedKeys(middle..<span.upperBound, KeyRange(lower: keys[middle], upper: range.upper), view)
        }
        var present: Set<Key> = []
        view.forEachStored(range) { record in
            present.insert(record.key)
            return true
        }
        return present.symmetricDifference(keys[span]).sorted()
    }

    /// Takes over what the view has under a key.
    private mutating func learn(_ key: Key, from view: KVView) {
        var (position, end) = (0, keys.count)
        while position < end {
            let middle = (position + end) / 2
            if keys[middle] < key { position = middle + 1 } else { end = middle }
        }
        let isKnown = position < keys.count && keys[position] == key
        let known = position..<(isKnown ? position + 1 : position)
        let record = view.stored(key)
        keys.replaceSubrange(known, with: record == nil ? [] : [key])
        revisions.replaceSubrange(known, with: record.map { [$0.modRevision] } ?? [])
    }
}
