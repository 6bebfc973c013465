// Stores the Raft log, term and vote on disk. Records are appended to preallocated segments, with one write and one
// sync per batch. Chained checksums reveal torn and corrupt records. Only one thread uses it.
//
// "The mark" is the `LogMark` in the file `raft.mark`: the last index, term and vote that are known to be durable. It
// is raised after entries are written and lowered before they are removed. So a log that ends before its mark has lost
// entries; see `unreachedMark`. "The state" is the database of keys, to which committed entries are applied.
import KVCore
import Raft

/// The log of one replica.
package final class LogStore: @unchecked Sendable {
    /// The data that is kept in memory for each entry: its term, its chained checksum and the number of its segment.
    struct EntryInfo {
        var term: Term
        var checksum: UInt64
        var segment: UInt64
    }
    /// An upper bound of the size of a `base` or `reset` record.
    private static let controlRecordBytesMax = 64
    /// The end of a segment is left to the compaction that releases an older one, which must fit on a full disk.
    private static let lastRecordsBytes: Int = 2 * controlRecordBytesMax
    static let entryOverheadBytesMax: Int = 80
    private var medium: any LogMedium
    private(set) var segments: [any LogMediumSegment] = []
    /// The offset in the last segment at which the next record is written.
    private(set) var writeOffset = 0
    /// The term, vote and commit index.
    package private(set) var hardState = HardState()
    /// The hard state as the log's records have it. `hardState` may be newer, if `raft.mark` supplied a term or vote.
    private var recordedHardState = HardState()
    /// The last entry that was compacted away. The log holds the entries after it, up to `last`.
    package private(set) var base = EntryID.zero
    package private(set) var last = EntryID.zero
    /// The chained checksum of the last record.
    private var checksum: UInt64 = 0
    /// One element for each entry after `base`.
    private var entryInfos: [EntryInfo] = []
    /// The mark found at startup, for as long as entries up to its index are lost; normally nil.
    /// - `reconcile` sets it if the log does not reach the mark. Raft then does not vote until it has the entries
    ///   again.
    /// - While it is set, `raft.mark` keeps its index, so that a restart notices the loss too. Only term and vote are
    ///   updated there.
    /// - It is cleared when the loss is repaired: by `raiseMark` once the commit index reaches its index, or by
    ///   `restored` if the state has already applied that index. From then on the mark follows the log again.
    private(set) var unreachedMark: LogMark?
    private var batch = LogBatch(after: 0)
    /// Bytes that the disk could not read at startup.
    package private(set) var unreadableBytes = 0
    /// The saves in the current batch whose snapshot ends at an entry that this log has too. Such a snapshot only moves
    /// `base`, and the later entries stay. Any other snapshot empties the log.
    private var savesKeepingEntries: Set<SaveID> = []
    /// The chained checksum of each entry in the current batch.
    private var batchChecksums: [UInt64] = []

    private init(_ medium: any LogMedium) { self.medium = medium }

    /// Opens and reads the log. If its beginning is missing, the segments are moved aside and an empty log is returned.
    /// The mark still records how far the old log reached.
    package static func open(_ medium: any LogMedium) throws(DiskError) -> (log: LogStore, found: Contents) {
        let firstAttempt = LogStore(medium)
        do throws(DiskError) { return (firstAttempt, try firstAttempt.load()) } catch {
            guard case .damaged = error else { throw error }
        }
        try medium.setAside()
        let log = LogStore(medium)
        log.unreadableBytes = firstAttempt.unreadableBytes
        return (log, try log.load())
    }

    package func term(at index: LogIndex) -> Term? { index == base.index ? base.term : entryInfo(of: index)?.term }

    /// Writes saves in order, as one durable step. A `Save` is one request of Raft: the hard state, entries that
    /// replace the log from their first index on, and optionally a snapshot's position.
    ///
    /// If it throws, the caller must not report any of them as saved. They may be on disk all the same: in part if the
    /// write failed, or completely (and in memory too) if only the final `raiseMark` failed.
    package func save(_ saves: [Save]) throws(DiskError) {
        if let keptIndex = lastKeptIndex(after: saves) { try lowerMark(to: keptIndex) }
        // An upper bound of the encoded size: 64 bytes for the batch and for each save, and the entries.
        let bytesMax: Int = saves.reduce(64) { sum, save in
            save.entries.reduce(sum + 64) { $0 + $1.data.count + Self.entryOverheadBytesMax }
        }
        try ensureCapacity(bytesMax, leaving: Self.lastRecordsBytes)
        try encodeBatch(saves)
        try writeBatch()
        applyInMemory(saves)
        // After `.full` the caller would save again. The mark may lag, and the next save raises it.
        do throws(DiskError) { try raiseMark() } catch { guard case .full = error else { throw error } }
    }

    /// Updates the mark after a save. It is synced only when lost entries have just been recovered, because the old
    /// mark would make the next start treat the repaired log as damaged.
    private func raiseMark() throws(DiskError) {
        let isRepaired = unreachedMark.map { hardState.commit >= $0.index } ?? false
        if isRepaired { unreachedMark = nil }
        try medium.writeMark(mark.encode(), isSynced: isRepaired)
    }

    var mark: LogMark {
        LogMark(
            term: hardState.term, vote: hardState.vote, index: unreachedMark?.index ?? last.index,
            entryChecksum: unreachedMark?.entryChecksum ?? entryInfos.last?.checksum ?? 0)
    }

    /// Closes the segments, and continues with the log on another medium.
    func reopen(_ makeMedium: () throws -> any LogMedium) throws {
        segments = []
        medium = try makeMedium()
        _ = try load()
    }

    /// Encodes a batch in a crash-safe order, because only a prefix of it may reach the disk. Term and vote come first,
    /// so that they cover the entries' terms. The new commit index comes last: otherwise old entries that this batch
    /// replaces could count as committed.
    private func encodeBatch(_ saves: [Save]) throws(DiskError) {
        batch.begin(after: checksum)
        batchChecksums.removeAll(keepingCapacity: true)
        savesKeepingEntries = []
        let newest = saves.last?.hardState ?? hardState
        var leadingHardState = newest
        leadingHardState.commit = safeCommitIndex(saves, newest.commit)
        if leadingHardState != recordedHardState { batch.add(.hardState(leadingHardState)) }
        var (baseIndex, lastIndex) = (base.index, last.index)
        for save in saves {
            if let snapshot = save.snapshot {
                if term(at: snapshot.index) == snapshot.term {
                    batch.add(.base(snapshot.id))
                    savesKeepingEntries.insert(save.id)
                    baseIndex = snapshot.index
                } else {
                    batch.add(.reset(snapshot.id))
                    (baseIndex, lastIndex) = (snapshot.index, snapshot.index)
                }
            }
            guard let first = save.entries.first, let final = save.entries.last else { continue }
            guard first.index > baseIndex, first.index <= lastIndex.next else {
                throw .failed("entry \(first.index) does not follow on the log \(baseIndex)-\(lastIndex)")
            }
            for entry in save.entries {
                batch.add(.entry(entry))
                batchChecksums.append(batch.checksum)
            }
            lastIndex = final.index
        }
        if newest != leadingHardState { batch.add(.hardState(newest)) }
    }

    /// Returns the commit index that may be written before the entries of `saves`: it covers no entry that they
    /// replace.
    private func safeCommitIndex(_ saves: [Save], _ newest: LogIndex) -> LogIndex {
        var commit = newest
        for save in saves {
            if save.snapshot != nil { return hardState.commit }
            if let first = save.entries.first { commit = min(commit, first.index.previous) }
        }
        return max(commit, hardState.commit)
    }

    private func writeBatch() throws(DiskError) {
        guard batch.count > 0, let segment = segments.last else { return }
        try segment.write(batch.bytes, at: writeOffset)
        writeOffset += batch.count
        checksum = batch.checksum
    }

    /// Updates the log in memory after a successful write.
    private func applyInMemory(_ saves: [Save]) {
        if let newest = saves.last?.hardState { (hardState, recordedHardState) = (newest, newest) }
        let segment = segments.last?.number ?? 0
        var checksumIndex = 0
        for save in saves {
            if let snapshot = save.snapshot {
                if savesKeepingEntries.contains(save.id) {
                    entryInfos.removeFirst(Int(snapshot.index.distance(after: base.index)))
                    base = snapshot.id
                } else {
                    (base, last, entryInfos) = (snapshot.id, snapshot.id, [])
                }
            }
            guard let first = save.entries.first else { continue }
            if first.index <= last.index {
                entryInfos.removeLast(Int(last.index.distance(after: first.index.previous)))
            }
            for entry in save.entries {
                entryInfos.append(
                    EntryInfo(term: entry.term, checksum: batchChecksums[checksumIndex], segment: segment))
                last = EntryID(index: entry.index, term: entry.term)
                checksumIndex += 1
            }
        }
    }

    /// Starts a new segment if the current one has no room for this many bytes and `leftBytes` more.
    private func ensureCapacity(_ bytes: Int, leaving leftBytes: Int = 0) throws(DiskError) {
        if let segment = segments.last, writeOffset + bytes + leftBytes <= segment.capacity { return }
        try sealLastSegment()
        let number = (segments.last?.number ?? 0) + 1
        batch.begin(after: 0)
        batch.add(
            .header(
                SegmentHeader(number: number, previousChecksum: checksum, hardState: hardState, base: base, last: last))
        )
        let segment = try medium.make(number, bytes: bytes + leftBytes + batch.count)
        try segment.write(batch.bytes, at: 0)
        segments.append(segment)
        recordedHardState = hardState
        writeOffset = batch.count
        checksum = batch.checksum
    }

    /// Ends the last segment with a zero length field, at which a replay stops. Old records may lie beyond
    /// `writeOffset`. For example, a crash tears record A but leaves the next record B intact. If the same A is written
    /// again as the segment's last record, B's chained checksum is valid again. Without the zeros, the next start would
    /// read B, and then reject the following segment, whose header continues the chain from A.
    private func sealLastSegment() throws(DiskError) {
        guard let segment = segments.last, writeOffset + LogBatch.overheadBytes <= segment.capacity else { return }
        try segment.write([0, 0, 0, 0], at: writeOffset)
    }

    /// The index up to which the log keeps its entries; nil if the saves remove none, and zero if a snapshot resets the
    /// log. It covers the whole batch, because a crash may leave any prefix of the batch on disk.
    private func lastKeptIndex(after saves: [Save]) -> LogIndex? {
        var keptIndex: LogIndex?
        for save in saves {
            if let snapshot = save.snapshot, term(at: snapshot.index) != snapshot.term { return .zero }
            guard let first = save.entries.first?.index, first <= last.index else { continue }
            keptIndex = min(keptIndex ?? first.previous, first.previous)
        }
        return keptIndex
    }

    /// Lowers the mark durably before entries are removed, so that the next start does not mistake the removal for a
    /// loss. It does nothing while `unreachedMark` is set: entries really are lost then, and the mark must keep showing
    /// that.
    private func lowerMark(to keptIndex: LogIndex) throws(DiskError) {
        guard unreachedMark == nil else { return }
        try writeMark(index: keptIndex, checksum: entryInfo(of: keptIndex)?.checksum ?? 0, isSynced: true)
    }

    private func writeMark(index: LogIndex, checksum: UInt64, isSynced: Bool) throws(DiskError) {
        let mark = LogMark(term: hardState.term, vote: hardState.vote, index: index, entryChecksum: checksum)
        try medium.writeMark(mark.encode(), isSynced: isSynced)
    }

    private func entryInfo(of index: LogIndex) -> EntryInfo? {
        guard index > base.index, index <= last.index else { return nil }
        return entryInfos[Int(index.distance(after: base.index)) - 1]
    }

    /// Drops the entries up to `index`, which a durable state covers. Segments without remaining entries are released
    /// for reuse.
    package func compact(to index: LogIndex) throws(DiskError) {
        guard let info = entryInfo(of: index) else { return }
        let id = EntryID(index: index, term: info.term)
        let firstKept: UInt64? = entryInfo(of: index.next)?.segment ?? segments.last?.number
        let releasesSegment: Bool = segments.first?.number != firstKept
        try ensureCapacity(Self.controlRecordBytesMax, leaving: releasesSegment ? 0 : Self.lastRecordsBytes)
        batch.begin(after: checksum)
        batch.add(.base(id))
        try writeBatch()
        entryInfos.removeFirst(Int(index.distance(after: base.index)))
        base = id
        try retireUnusedSegments()
    }

    private func retireUnusedSegments() throws(DiskError) {
        let oldestNeeded = entryInfos.first?.segment ?? .max
        while segments.count > 1, let first = segments.first, first.number < oldestNeeded {
            try medium.retire(first)
            segments.removeFirst()
        }
    }

    /// Creates the next segment before it is needed. Call it when nothing is waiting to be saved.
    package func prepare() throws(DiskError) {
        guard let segment = segments.last, writeOffset > segment.capacity / 2, !medium.hasSpare else { return }
        try medium.prepareSpare()
    }
}

// MARK: Reading at start

extension LogStore {
    /// The contents of the log, up to the first broken record.
    package struct Contents: Sendable {
        package var hardState: HardState
        package var base: EntryID
        package var entries: [Entry]
        /// Whether the log ends before its mark, that is, has lost entries.
        var hasLostEntries = false

        /// Whether nothing was ever saved in the log.
        var isNew: Bool { base == .zero && entries.isEmpty && hardState == HardState() && !hasLostEntries }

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

    private func load() throws(DiskError) -> Contents {
        var replay = LogReplay()
        let storedSegments = try medium.open()
        for stored in storedSegments {
            let (bytes, lost) = try stored.readAllowingLoss()
            unreadableBytes += lost
            let segment = lost == 0 ? stored : try medium.replace(stored, with: bytes)
            let isAccepted = replay.add(segment.number, bytes)
            guard !replay.hasUnknownRecord else {
                throw .failed(
                    "segment \(segment.number) of the log has records that this program does not know: run a newer one")
            }
            guard isAccepted else { break }
            segments.append(segment)
            writeOffset = replay.writeOffset
        }
        if segments.isEmpty, !storedSegments.isEmpty {
            throw .damaged("the log has \(storedSegments.count) segments and no beginning")
        }
        for segment in storedSegments.dropFirst(segments.count) { try medium.retire(segment) }
        // A first segment that begins after the base means that the entries in between are lost.
        guard replay.start.index <= replay.base.index || segments.isEmpty else {
            throw .damaged("the log begins after \(replay.start.index), its base is \(replay.base.index)")
        }
        replay.dropBeforeBase()
        (hardState, recordedHardState) = (replay.hardState, replay.hardState)
        (base, last) = (replay.base, replay.last)
        (checksum, entryInfos) = (replay.checksum, replay.entryInfos)
        try rewriteLastSegment()
        if let storedMark = medium.readMark().flatMap(LogMark.init(decoding:)), reconcile(with: storedMark) {
            // The mark is the only record of something: of lost entries, or of a term or vote that the log lacks. It
            // may have been written without a sync, so make it durable before Raft relies on it.
            try medium.writeMark(storedMark.encode(), isSynced: true)
        }
        return Contents(hardState: hardState, base: base, entries: replay.entries, hasLostEntries: unreachedMark != nil)
    }

    /// Rewrites the end of the log, because the previous process may have exited after a failed sync. Its writes would
    /// then be in the page cache but not on disk, and a later sync would neither write them nor report an error.
    private func rewriteLastSegment() throws(DiskError) {
        guard let segment = segments.last else { return }
        try segment.write(Array(try segment.read().prefix(writeOffset)), at: 0)
    }

    /// Compares the log with its mark and sets `unreachedMark`. The log has lost no entries if it is committed up to
    /// the mark's index or has the same entry there. A newer term or vote is adopted from the mark, because a log that
    /// lost its end may have lost those too. Returns true if entries are lost or a term or vote was adopted.
    private func reconcile(with mark: LogMark) -> Bool {
        if mark.term > hardState.term || (mark.term == hardState.term && hardState.vote == nil) {
            (hardState.term, hardState.vote) = (mark.term, mark.vote)
        }
        let reachesMark =
            mark.index <= max(base.index, hardState.commit) || entryInfo(of: mark.index)?.checksum == mark.entryChecksum
        unreachedMark = reachesMark ? nil : mark
        return unreachedMark != nil || hardState != recordedHardState
    }

    /// Combines log and state into Raft's restart data. A state that is ahead of the log or conflicts with it comes
    /// from an installed snapshot, so the log is reset to continue after that state.
    /// `applied` is the state's last applied entry, and `configuration` the Raft configuration at that entry.
    package func restored(
        _ contents: Contents, applied: EntryID, configuration: Configuration
    ) throws(DiskError) -> Restored {
        guard applied.index >= contents.base.index else {
            throw .damaged("state is applied to \(applied.index), the log begins after \(contents.base.index)")
        }
        let isRepaired = unreachedMark.map { $0.index <= applied.index } ?? false
        if isRepaired { unreachedMark = nil }
        let snapshot = SnapshotMetadata(index: applied.index, term: applied.term, configuration: configuration)
        var restored = Restored(
            hardState: contents.hardState, snapshot: snapshot, base: contents.base, entries: contents.entries,
            lostThroughIndex: unreachedMark?.index)
        guard term(at: applied.index) != applied.term else {
            // The log contains the applied entry, so it needs no reset. After a repair, replace the old mark now. A
            // power cut may undo the latest writes to the state database, and with the old mark the next start would
            // then report lost entries again.
            if isRepaired { try writeMark(index: last.index, checksum: entryInfos.last?.checksum ?? 0, isSynced: true) }
            return restored
        }
        try resetDurably(to: applied)
        (restored.base, restored.entries) = (applied, [])
        return restored
    }

    private func resetDurably(to id: EntryID) throws(DiskError) {
        try lowerMark(to: .zero)
        try ensureCapacity(2 * Self.controlRecordBytesMax)
        batch.begin(after: checksum)
        batch.add(.reset(id))
        try writeBatch()
        (base, last, entryInfos) = (id, id, [])
    }
}

/// Rebuilds the contents of the log by replaying the records of its segments in order.
struct LogReplay {
    private(set) var hardState = HardState()
    private(set) var base = EntryID.zero
    private(set) var last = EntryID.zero
    /// The entry just before the first element of `entries`.
    /// It may be before `base`, because a segment still holds the entries that were compacted away.
    private(set) var start = EntryID.zero
    private(set) var entries: [Entry] = []
    private(set) var entryInfos: [LogStore.EntryInfo] = []
    private(set) var checksum: UInt64 = 0
    /// The offset after the last intact record in the last accepted segment.
    private(set) var writeOffset = 0
    /// The number of the last accepted segment.
    private var number: UInt64?
    /// Set if a newer version of Tern wrote some of the records. Ignoring them would lose data.
    private(set) var hasUnknownRecord = false

    /// Replays a segment. Returns false if it does not continue the segments that were read before.
    mutating func add(_ segment: UInt64, _ bytes: [UInt8]) -> Bool {
        var reader = LogRecordReader(bytes, after: 0)
        defer { hasUnknownRecord = reader.hasUnknownRecord }
        guard case .header(let header)? = reader.next(), header.number == segment else { return false }
        if let number {
            guard header.number == number + 1, header.previousChecksum == checksum else { return false }
        } else {
            (hardState, base, last, start) = (header.hardState, header.base, header.last, header.last)
        }
        number = header.number
        checksum = reader.checksum
        writeOffset = reader.position
        while let record = reader.next(), apply(record, reader.checksum, segment) {
            checksum = reader.checksum
            writeOffset = reader.position
        }
        return true
    }

    /// Applies one record. Returns false if it does not fit the log so far, which ends the replay of its segment.
    private mutating func apply(_ record: LogRecord, _ checksum: UInt64, _ segment: UInt64) -> Bool {
        switch record {
        case .header: return false
        case .hardState(let state): hardState = state
        case .base(let id): base = id
        case .reset(let id): (base, last, start, entries, entryInfos) = (id, id, id, [], [])
        case .entry(let entry):
            guard entry.index <= last.index.next, entry.index > .zero else { return false }
            truncate(from: entry.index)
            entries.append(entry)
            entryInfos.append(LogStore.EntryInfo(term: entry.term, checksum: checksum, segment: segment))
            last = EntryID(index: entry.index, term: entry.term)
        }
        return true
    }

    private mutating func truncate(from index: LogIndex) {
        guard index <= last.index else { return }
        if index <= start.index {
            // The new entry replaces entries from before the oldest remaining segment, so `entries` begins anew at
            // `index`. The term of the entry before it is unknown. Zero is a placeholder: loading uses only the index
            // of `start`.
            start = EntryID(index: index.previous, term: .zero)
            (entries, entryInfos) = ([], [])
        } else {
            let count = Int(last.index.distance(after: index.previous))
            entries.removeLast(count)
            entryInfos.removeLast(count)
        }
    }

    mutating func dropBeforeBase() {
        let count = min(entries.count, Int(clamping: base.index.distance(after: start.index)))
        entries.removeFirst(count)
        entryInfos.removeFirst(count)
    }
}
