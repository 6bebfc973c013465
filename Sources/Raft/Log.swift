// The in-memory Raft log: all entries after the compaction point, saved or not. It tracks which entries were handed to
// storage and which are durable, so that an entry that a power cut could lose is never counted.

/// The log of one peer after `base`.
struct Log: Sendable {
    /// The last compacted entry.
    private(set) var base: EntryID
    /// The lineage up to `base`.
    private(set) var baseLineage: Lineage
    private var entries: [Entry]
    /// The index up to which the log survives a crash.
    private(set) var durable: LogIndex
    /// The index up to which entries were handed to storage in a `Save`.
    private(set) var handedToStorage: LogIndex
    /// The sum of `Entry.cost` over all entries.
    private(set) var bytes: Int

    init(base: EntryID, entries: [Entry], lineage: Lineage) {
        self.base = base
        baseLineage = lineage.ending(with: base)
        self.entries = entries
        durable = entries.last?.index ?? base.index
        handedToStorage = durable
        bytes = entries.reduce(0) { $0 + $1.cost }
    }

    var last: EntryID { entries.last.map { EntryID(index: $0.index, term: $0.term) } ?? base }
    var hasUnsaved: Bool { handedToStorage < last.index }

    /// The lineage of the whole log. It visits every entry.
    var lineage: Lineage { entries.reduce(into: baseLineage) { $0.extend(by: $1) } }

    /// The term of the entry at an index; nil outside `base...last`.
    func term(at index: LogIndex) -> Term? {
        if index == base.index { return base.term }
        return offset(of: index).map { entries[$0].term }
    }

    func contains(_ id: EntryID) -> Bool { term(at: id.index) == id.term }

    func entry(at index: LogIndex) -> Entry? { offset(of: index).map { entries[$0] } }

    /// Returns the entries from `first` through `last`, as far as the limits allow. The first entry is returned even if
    /// it exceeds `bytesMax`.
    func slice(
        from first: LogIndex, through last: LogIndex? = nil, countMax: Int = .max, bytesMax: Int = .max
    ) -> [Entry] {
        let bound = min(last ?? self.last.index, self.last.index)
        guard let start = offset(of: first), let end = offset(of: bound), start <= end else { return [] }
        var bytes = 0
        var stop = start
        while stop <= end && stop - start < countMax {
            bytes += entries[stop].cost
            if bytes > bytesMax && stop > start { break }
            stop += 1
        }
        return Array(entries[start..<stop])
    }

    /// The cost of the entries after `low` up to `high`.
    func cost(after low: LogIndex, through high: LogIndex) -> Int {
        guard let start = offset(of: low.next), let end = offset(of: high), start <= end else { return 0 }
        return entries[start...end].reduce(0) { $0 + $1.cost }
    }

    /// Calls `body` with each entry after `low` that is not compacted.
    func forEach(after low: LogIndex, _ body: (Entry) -> Void) {
        guard let start = offset(of: max(low, base.index).next) else { return }
        for entry in entries[start...] { body(entry) }
    }

    /// The position of an entry in `entries`; nil if it is compacted or does not exist.
    private func offset(of index: LogIndex) -> Int? {
        guard index > base.index, index <= last.index else { return nil }
        return Int(index.distance(after: base.index)) - 1
    }
}

extension Log {
    mutating func append(_ entry: Entry) {
        precondition(entry.index == last.index.next, "append of \(entry.index) after \(last.index)")
        entries.append(entry)
        bytes += entry.cost
    }

    /// Drops the entries from `index` on.
    mutating func truncate(from index: LogIndex) {
        guard let start = offset(of: index) else { return }
        for entry in entries[start...] { bytes -= entry.cost }
        entries.removeSubrange(start...)
        durable = min(durable, index.previous)
        handedToStorage = min(handedToStorage, index.previous)
    }

    /// Drops the entries up to `index`. Does nothing if the log does not contain that index.
    mutating func compact(to index: LogIndex) {
        guard let term = term(at: index), index > base.index else { return }
        let count = Int(index.distance(after: base.index))
        for entry in entries[..<count] {
            bytes -= entry.cost
            baseLineage.extend(by: entry)
        }
        entries.removeFirst(count)
        base = EntryID(index: index, term: term)
    }

    /// Empties the log, so that it continues after a snapshot. The snapshot need not be durable yet.
    mutating func reset(to snapshot: EntryID, lineage: Lineage) {
        self = Log(base: snapshot, entries: [], lineage: lineage)
    }

    /// Drops the entries up to `id`, which is in this log, because a received snapshot covers them. They need no saving
    /// any more. `lineage` is the sender's, whose history the state has from now on.
    mutating func rebase(to id: EntryID, lineage: Lineage) {
        compact(to: id.index)
        baseLineage = lineage.ending(with: id)
        handedToStorage = max(handedToStorage, id.index)
        durable = max(durable, id.index)
    }

    /// Returns the entries that were not in any `Save` yet, and marks them as handed to storage.
    mutating func takeUnsaved() -> [Entry] {
        defer { handedToStorage = last.index }
        return slice(from: handedToStorage.next)
    }

    mutating func markDurable(through index: LogIndex) {
        durable = max(durable, min(index, handedToStorage))
    }
}
