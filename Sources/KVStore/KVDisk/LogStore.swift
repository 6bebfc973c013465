// Stores the Raft log, term and vote on disk. Records are appended to preallocated segments, with one write and one
// sync per batch. Chained checksums reveal torn and corrupt records, and `LogMark` reveals a lost end of the log. Only
// one thread uses it. A save that throws has not happened.
import KVCore
import Raft

/// The log of one replica.
package final class LogStore: @unchecked Sendable {
    /// The data that is kept in memory for each entry: its term, its chained checksum and the number of its segment.
    struct Place {
        var term: Term
        var chain: UInt64
        var segment: UInt64
    }
    private let medium: any LogMedium
    private var segments: [any LogMediumSegment] = []
    /// The offset in the last segment at which the next record is written.
    private var end = 0
    package private(set) var hardState = HardState()
    /// The hard state as the log's records have it. `hardState` may be newer, if `raft.mark` supplied a term or vote.
    private var recorded = HardState()
    package private(set) var base = EntryID.zero
    package private(set) var last = EntryID.zero
    /// The chained checksum of the last record.
    private var chain: UInt64 = 0
    /// One element for each entry after `base`.
    private var places: [Place] = []
    /// The mark, if the log ended before it at startup and so has lost entries. Its index stays in `raft.mark` until
    /// the commit index has reached it; otherwise the next start would not notice the loss.
    private var owed: LogMark?
    private var batch = LogBatch(after: 0)
    /// Bytes that the disk could not read at startup.
    package private(set) var unreadableBytes = 0
    /// The saves in the current batch whose snapshot ends with an entry of this log. The entries after that one stay.
    private var rebases: Set<SaveID> = []
    /// The chained checksum of each entry in the current batch.
    private var batchChains: [UInt64] = []

    private init(_ medium: any LogMedium) { self.medium = medium }

    /// Opens and reads the log. If its beginning is missing, the segments are moved aside and an empty log is returned.
    /// The mark still records how far the old log reached.
    package static func open(_ medium: any LogMedium) throws(DiskError) -> (log: LogStore, found: Found) {
        let first = LogStore(medium)
        do throws(DiskError) { return (first, try first.load()) } catch {
            guard case .damaged = error else { throw error }
        }
        try medium.setAside()
        let log = LogStore(medium)
        log.unreadableBytes = first.unreadableBytes
        return (log, try log.load())
    }

    package func term(at index: LogIndex) -> Term? { index == base.index ? base.term : place(of: index)?.term }

    /// Writes saves in order, as one durable step. If it throws, none of them is saved.
    package func save(_ saves: [Save]) throws(DiskError) {
        if let kept = kept(by: saves) { try lowerMark(to: kept) }
        // Reserve an upper bound of the encoded size.
        try makeRoom(saves.reduce(64) { $0 + 64 + $1.entries.reduce(0) { $0 + $1.data.count + 80 } })
        try record(saves)
        try write()
        adopt(saves)
        try raiseMark()
    }

    /// Updates the mark after a save. It is synced only when lost entries have just been recovered, because the old
    /// mark would make the next start treat the repaired log as damaged.
    private func raiseMark() throws(DiskError) {
        let isRepaired = owed.map { hardState.commit >= $0.index } ?? false
        if isRepaired { owed = nil }
        try writeMark(
            index: owed?.index ?? last.index, chain: owed?.chain ?? places.last?.chain ?? 0, isSynced: isRepaired)
    }

    /// Encodes a batch in a crash-safe order, because only a prefix of it may reach the disk. Term and vote come first,
    /// so that they cover the entries' terms. The new commit index comes last: otherwise old entries that this batch
    /// replaces could count as committed.
    private func record(_ saves: [Save]) throws(DiskError) {
        batch.begin(after: chain)
        batchChains.removeAll(keepingCapacity: true)
        rebases = []
        let newest = saves.last?.hardState ?? hardState
        var early = newest
        early.commit = commitBefore(saves, newest.commit)
        if early != recorded { batch.add(.hard(early)) }
        var (low, high) = (base.index, last.index)
        for save in saves {
            if let snapshot = save.snapshot {
                if term(at: snapshot.index) == snapshot.term {
                    batch.add(.base(snapshot.id))
                    rebases.insert(save.id)
                    low = snapshot.index
                } else {
                    batch.add(.reset(snapshot.id))
                    (low, high) = (snapshot.index, snapshot.index)
                }
            }
            guard let first = save.entries.first, let final = save.entries.last else { continue }
            guard first.index > low, first.index <= high.next else {
                throw .failed("entry \(first.index) does not follow on the log \(low)-\(high)")
            }
            for entry in save.entries {
                batch.add(.entry(entry))
                batchChains.append(batch.chain)
            }
            high = final.index
        }
        if newest != early { batch.add(.hard(newest)) }
    }

    /// Returns the commit index that may be written before the entries of `saves`: it covers no entry that they
    /// replace.
    private func commitBefore(_ saves: [Save], _ newest: LogIndex) -> LogIndex {
        var commit = newest
        for save in saves {
            if save.snapshot != nil { return hardState.commit }
            if let first = save.entries.first { commit = min(commit, first.index.previous) }
        }
        return max(commit, hardState.commit)
    }

    private func write() throws(DiskError) {
        guard batch.count > 0, let segment = segments.last else { return }
        try segment.write(batch.bytes, at: end)
        end += batch.count
        chain = batch.chain
    }

    /// Updates the log in memory after a successful write.
    private func adopt(_ saves: [Save]) {
        if let newest = saves.last?.hardState { (hardState, recorded) = (newest, newest) }
        let segment = segments.last?.number ?? 0
        var next = 0
        for save in saves {
            if let snapshot = save.snapshot {
                if rebases.contains(save.id) {
                    places.removeFirst(Int(snapshot.index.distance(after: base.index)))
                    base = snapshot.id
                } else {
                    (base, last, places) = (snapshot.id, snapshot.id, [])
                }
            }
            guard let first = save.entries.first else { continue }
            if first.index <= last.index { places.removeLast(Int(last.index.distance(after: first.index.previous))) }
            for entry in save.entries {
                places.append(Place(term: entry.term, chain: batchChains[next], segment: segment))
                last = EntryID(index: entry.index, term: entry.term)
                next += 1
            }
        }
    }

    /// Starts a new segment if the current one has no room for this many bytes.
    private func makeRoom(_ bytes: Int) throws(DiskError) {
        if let segment = segments.last, end + bytes <= segment.capacity { return }
        try seal()
        let number = (segments.last?.number ?? 0) + 1
        batch.begin(after: 0)
        batch.add(
            .head(LogHead(number: number, previous: chain, hardState: hardState, base: base, last: last)))
        let segment = try medium.make(number, bytes: bytes + batch.count)
        try segment.write(batch.bytes, at: 0)
        segments.append(segment)
        recorded = hardState
        end = batch.count
        chain = batch.chain
    }

    /// Ends the last segment with a zero length field, so that stale records beyond its end are never read. Such
    /// records remain from a torn batch or from before a repair. They would fit the checksum chain again if identical
    /// records were rewritten before them, and the next start would then reject the following segment.
    private func seal() throws(DiskError) {
        guard let segment = segments.last, end + LogBatch.overheadBytes <= segment.capacity else { return }
        try segment.write([0, 0, 0, 0], at: end)
    }

    /// The index up to which the log keeps its entries; nil if the saves remove none. It covers the whole batch,
    /// because a crash may leave any prefix of the batch on disk.
    private func kept(by saves: [Save]) -> LogIndex? {
        var kept: LogIndex?
        for save in saves {
            if let snapshot = save.snapshot, term(at: snapshot.index) != snapshot.term { return .zero }
            guard let first = save.entries.first?.index, first <= last.index else { continue }
            kept = min(kept ?? first.previous, first.previous)
        }
        return kept
    }

    /// Lowers the mark durably before entries are removed, because the mark must never be ahead of the log.
    private func lowerMark(to kept: LogIndex) throws(DiskError) {
        guard owed == nil else { return }
        try writeMark(index: kept, chain: place(of: kept)?.chain ?? 0, isSynced: true)
    }

    private func writeMark(index: LogIndex, chain: UInt64, isSynced: Bool) throws(DiskError) {
        let mark = LogMark(term: hardState.term, vote: hardState.vote, index: index, chain: chain)
        try medium.writeMark(mark.encode(), isSynced: isSynced)
    }

    private func place(of index: LogIndex) -> Place? {
        guard index > base.index, index <= last.index else { return nil }
        return places[Int(index.distance(after: base.index)) - 1]
    }

    /// Drops the entries up to `index`, which a durable state covers. Segments without remaining entries are released
    /// for reuse.
    package func compact(to index: LogIndex) throws(DiskError) {
        guard let place = place(of: index) else { return }
        let id = EntryID(index: index, term: place.term)
        try makeRoom(64)
        batch.begin(after: chain)
        batch.add(.base(id))
        try write()
        places.removeFirst(Int(index.distance(after: base.index)))
        base = id
        try retire()
    }

    private func retire() throws(DiskError) {
        let oldest = places.first?.segment ?? .max
        while segments.count > 1, let first = segments.first, first.number < oldest {
            try medium.retire(first)
            segments.removeFirst()
        }
    }

    /// Creates the next segment before it is needed. Call it when nothing is waiting to be saved.
    package func prepare() throws(DiskError) {
        guard let segment = segments.last, end > segment.capacity / 2, !medium.hasSpare else { return }
        try medium.prepareSpare()
    }
}

// MARK: Reading at start

extension LogStore {
    /// The contents of the log, up to the first broken record.
    package struct Found: Sendable {
        package var hardState: HardState
        package var base: EntryID
        package var entries: [Entry]
        /// Whether the log ends before its mark, that is, has lost entries.
        var isOwing = false

        /// Whether nothing was ever saved in the log.
        var isNew: Bool { base == .zero && entries.isEmpty && hardState == HardState() && !isOwing }

        func term(at index: LogIndex) -> Term? {
            if index == base.index { return base.term }
            let offset = Int(clamping: index.distance(after: base.index)) - 1
            return index > base.index && entries.indices.contains(offset) ? entries[offset].term : nil
        }

        /// The newest configuration among the entries.
        var configuration: Configuration? {
            entries.last { $0.kind == .configuration }.flatMap { Configuration(decoding: $0.data) }
        }
    }

    private func load() throws(DiskError) -> Found {
        var replay = LogReplay()
        let all = try medium.open()
        for found in all {
            let (bytes, lost) = try found.readable()
            unreadableBytes += lost
            let segment = lost == 0 ? found : try medium.replace(found, with: bytes)
            let isTaken = replay.add(segment.number, bytes)
            guard !replay.isForeign else {
                throw .failed(
                    "segment \(segment.number) of the log has records that this program does not know: run a newer one")
            }
            guard isTaken else { break }
            segments.append(segment)
            end = replay.end
        }
        if segments.isEmpty, !all.isEmpty { throw .damaged("the log has \(all.count) segments and no beginning") }
        for segment in all.dropFirst(segments.count) { try medium.retire(segment) }
        guard replay.start.index <= replay.base.index || segments.isEmpty else {
            throw .damaged("the log begins after \(replay.start.index), its base is \(replay.base.index)")
        }
        replay.dropBeforeBase()
        (hardState, recorded) = (replay.hardState, replay.hardState)
        (base, last) = (replay.base, replay.last)
        (chain, places) = (replay.chain, replay.places)
        try writeAgain()
        if let known = medium.readMark().flatMap(LogMark.init(decoding:)), heed(known) {
            // Sync the mark, because it is the only evidence that entries are missing.
            try medium.writeMark(known.encode(), isSynced: true)
        }
        return Found(hardState: hardState, base: base, entries: replay.entries, isOwing: owed != nil)
    }

    /// Rewrites the end of the log, because the previous process may have exited after a failed sync. Its writes would
    /// then be in the page cache but not on disk, and a later sync would neither write them nor report an error.
    private func writeAgain() throws(DiskError) {
        guard let segment = segments.last else { return }
        try segment.write(Array(try segment.read().prefix(end)), at: 0)
    }

    /// Compares the log with its mark, and returns whether the mark is ahead of the log. A newer term or vote is
    /// adopted from the mark, because a log that lost its end may have lost those too. The log has lost no entries if
    /// it is committed up to the mark's index or has the same entry there.
    private func heed(_ mark: LogMark) -> Bool {
        if mark.term > hardState.term || (mark.term == hardState.term && hardState.vote == nil) {
            (hardState.term, hardState.vote) = (mark.term, mark.vote)
        }
        let isSeen = mark.index <= max(base.index, hardState.commit) || place(of: mark.index)?.chain == mark.chain
        owed = isSeen ? nil : mark
        return owed != nil || hardState != recorded
    }

    /// Combines log and state into Raft's restart data. A state that is ahead of the log or conflicts with it comes
    /// from an installed snapshot, so the log is reset to continue after that state.
    package func restored(
        _ found: Found, applied: EntryID, configuration: Configuration
    ) throws(DiskError) -> Restored {
        guard applied.index >= found.base.index else {
            throw .damaged("state is applied to \(applied.index), the log begins after \(found.base.index)")
        }
        let isRepaired = owed.map { $0.index <= applied.index } ?? false
        if isRepaired { owed = nil }
        let snapshot = SnapshotMetadata(index: applied.index, term: applied.term, configuration: configuration)
        var restored = Restored(
            hardState: found.hardState, snapshot: snapshot, base: found.base, entries: found.entries,
            voteMark: owed?.index)
        guard term(at: applied.index) != applied.term else {
            // Replace the old mark now. If a power cut undid this state, that mark would make the log look damaged.
            if isRepaired { try writeMark(index: last.index, chain: places.last?.chain ?? 0, isSynced: true) }
            return restored
        }
        try resetDurably(to: applied)
        (restored.base, restored.entries) = (applied, [])
        return restored
    }

    private func resetDurably(to id: EntryID) throws(DiskError) {
        try lowerMark(to: .zero)
        try makeRoom(128)
        batch.begin(after: chain)
        batch.add(.reset(id))
        try write()
        (base, last, places) = (id, id, [])
    }
}

/// Rebuilds the contents of the log by replaying the records of its segments in order.
struct LogReplay {
    private(set) var hardState = HardState()
    private(set) var base = EntryID.zero
    private(set) var last = EntryID.zero
    /// The entry just before the first element of `entries`.
    private(set) var start = EntryID.zero
    private(set) var entries: [Entry] = []
    private(set) var places: [LogStore.Place] = []
    private(set) var chain: UInt64 = 0
    /// The offset after the last intact record in the last accepted segment.
    private(set) var end = 0
    /// The number of the last accepted segment.
    private var number: UInt64?
    /// Set if a newer version of Tern wrote some of the records. Ignoring them would lose data.
    private(set) var isForeign = false

    /// Replays a segment. Returns false if it does not continue the segments that were read before.
    mutating func add(_ segment: UInt64, _ bytes: [UInt8]) -> Bool {
        var reader = LogRecordReader(bytes, after: 0)
        defer { isForeign = reader.isForeign }
        guard case .head(let head)? = reader.next(), head.number == segment else { return false }
        if let number {
            guard head.number == number + 1, head.previous == chain else { return false }
        } else {
            (hardState, base, last, start) = (head.hardState, head.base, head.last, head.last)
        }
        number = head.number
        chain = reader.chain
        end = reader.position
        while let record = reader.next(), execute(record, reader.chain, segment) {
            chain = reader.chain
            end = reader.position
        }
        return true
    }

    private mutating func execute(_ record: LogRecord, _ chain: UInt64, _ segment: UInt64) -> Bool {
        switch record {
        case .head: return false
        case .hard(let state): hardState = state
        case .base(let id): base = id
        case .reset(let id): (base, last, start, entries, places) = (id, id, id, [], [])
        case .entry(let entry):
            guard entry.index <= last.index.next, entry.index > .zero else { return false }
            truncate(from: entry.index)
            entries.append(entry)
            places.append(LogStore.Place(term: entry.term, chain: chain, segment: segment))
            last = EntryID(index: entry.index, term: entry.term)
        }
        return true
    }

    private mutating func truncate(from index: LogIndex) {
        guard index <= last.index else { return }
        if index <= start.index {
            // The term is not known here; a later base record has it.
            start = EntryID(index: index.previous, term: .zero)
            (entries, places) = ([], [])
        } else {
            let count = Int(last.index.distance(after: index.previous))
            entries.removeLast(count)
            places.removeLast(count)
        }
    }

    mutating func dropBeforeBase() {
        let count = min(entries.count, Int(clamping: base.index.distance(after: start.index)))
        entries.removeFirst(count)
        places.removeFirst(count)
    }
}
