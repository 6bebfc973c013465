// An in-memory window of the most recent changes, with the values that they replaced. Watches resume from it, and a
// read at a past revision undoes its changes. It is limited in revisions and bytes; older changes are only on disk. It
// is never the source of the current state.

/// All the changes of one revision.
package struct RevisionEvents: Hashable, Sendable {
    package var revision: Revision
    package var events: [KVEvent]
    package init(revision: Revision, events: [KVEvent]) {
        self.revision = revision
        self.events = events
    }
    /// The estimated memory that a revision takes besides its events.
    private static let overheadBytes = 64
    /// The size that counts against the window's limit.
    package var bytes: Int { events.reduce(Self.overheadBytes) { $0 + $1.bytes } }

    /// Splits the changes, in order, into pieces of about `bytesMax`. One revision can be large: a deletion of all keys
    /// contains all their values.
    package func parts(bytesMax: Int) -> [RevisionEvents] {
        guard events.count > 1, bytes > bytesMax else { return [self] }
        var parts: [RevisionEvents] = []
        var part = RevisionEvents(revision: revision, events: [])
        var count = 0
        for event in events {
            if count > 0, count + event.bytes > bytesMax {
                parts.append(part)
                part.events = []
                count = 0
            }
            part.events.append(event)
            count += event.bytes
        }
        return parts + [part]
    }
}

extension [RevisionEvents] {
    /// Appends a revision, or merges `item` into the last element if it is another part of the same revision.
    package mutating func join(_ item: RevisionEvents) {
        if let last = indices.last, self[last].revision == item.revision {
            self[last].events += item.events
        } else {
            append(item)
        }
    }
}

extension KVEvent {
    var bytes: Int { current.bytes + (previous?.bytes ?? 0) }
}

extension KeyValue {
    /// The record's size, as it counts for limits.
    package var bytes: Int { key.bytes.count + value.count + Self.overheadBytes }
    /// The estimated memory that a record takes besides its key and value.
    private static var overheadBytes: Int { 96 }
}

/// Contiguous revisions `floor+1 ... last`, in small blocks, so that a write copies only one block while readers hold a
/// snapshot.
package struct EventWindow: Sendable {
    package static let revisionsMaxDefault = 32_768
    package static let bytesMaxDefault = 16 << 20
    /// The number of revisions in a full block.
    static let blockMax = 128
    /// A dropped revision up to this size stays in memory until its block goes, because freeing it may copy the block.
    private static let lingeringBytesMax: Int = 16 << 10
    private var revisionsMax = EventWindow.revisionsMaxDefault
    private var bytesMax = EventWindow.bytesMaxDefault
    /// The window contains all changes after this revision.
    package private(set) var floor: Revision
    package private(set) var bytes = 0
    package private(set) var count = 0
    private var blocks: [[RevisionEvents]] = []
    /// The number of revisions at the start of the first block that were dropped.
    private var head = 0
    /// Blocks that a compaction dropped. Each `append` frees one: freeing them all at once takes longer than a write
    /// may wait.
    private var retired: [[RevisionEvents]] = []

    package init(floor: Revision) { self.floor = floor }

    package var last: Revision { Revision(floor.rawValue &+ Int64(count)) }

    /// Appends the next revision. A gap is a bug in the state machine and traps.
    package mutating func append(_ item: RevisionEvents) { append(item, bytes: item.bytes) }

    /// Appends the next revision, whose size is `itemBytes`.
    mutating func append(_ item: RevisionEvents, bytes itemBytes: Int) {
        precondition(item.revision == last.next, "window at \(last) was given \(item.revision)")
        _ = retired.popLast()
        if blocks.isEmpty || blocks[blocks.count - 1].count >= Self.blockMax { blocks.append([]) }
        blocks[blocks.count - 1].append(item)
        count += 1
        bytes += itemBytes
        trim()
    }

    /// Sets new limits, and drops the oldest changes beyond them.
    package mutating func limit(revisions: Int, bytes: Int) {
        (revisionsMax, bytesMax) = (revisions, bytes)
        trim()
    }

    /// Drops the oldest revisions beyond the limits. The newest one always stays, however large it is.
    private mutating func trim() {
        while count > 1, count > revisionsMax || bytes > bytesMax { dropFirst() }
    }

    /// Forgets changes at and below a revision.
    package mutating func drop(through revision: Revision) {
        while count > 0, floor < revision {
            if let block = dropFirst() { retired.append(block) }
        }
        if floor < revision { floor = revision }
    }

    /// Returns all revisions after `revision`, oldest first; nil if some of them were dropped.
    package func after(_ revision: Revision) -> [RevisionEvents]? {
        guard revision >= floor else { return nil }
        let skipped = Int(clamping: revision.rawValue &- floor.rawValue)
        guard skipped < count else { return [] }
        var items: [RevisionEvents] = []
        items.reserveCapacity(count - skipped)
        let first = head + skipped
        for i in (first / Self.blockMax)..<blocks.count {
            let start = i == first / Self.blockMax ? first % Self.blockMax : 0
            items += blocks[i][start...]
        }
        return items
    }

    /// Drops the oldest revision. If that uses up the first block, the block is removed and returned.
    @discardableResult
    private mutating func dropFirst() -> [RevisionEvents]? {
        let itemBytes: Int = blocks[0][head].bytes
        bytes -= itemBytes
        if itemBytes > Self.lingeringBytesMax { blocks[0][head].events = [] }
        floor = floor.next
        count -= 1
        head += 1
        guard head == blocks[0].count else { return nil }
        head = 0
        return blocks.removeFirst()
    }
}
