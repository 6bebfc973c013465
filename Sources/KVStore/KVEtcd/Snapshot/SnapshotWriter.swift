// Exports the store as an etcd snapshot file, from which `etcdctl snapshot restore` and `tern snapshot restore` make a
// data directory. It contains the keys as of the oldest kept revision, and every change since. Revisions that are only
// on disk are read up to three times, a few at a time: to find the earlier values of their keys, to compute the size of
// the file, and to write them.
import Crypto
import Glibc
import KVCore
import KVReplica
import Protobuf
import Raft

/// The client that asked for the snapshot is gone.
struct SnapshotCancelled: Error {}

/// Writes one export.
package struct SnapshotWriter {
    private let export: StoreExport
    private let revision: Revision
    /// The oldest revision in the file. The file has the keys as of this revision, and every later change.
    private var base: Revision
    /// The records at `base`, in the order of their revisions.
    private var baseRecords: [KeyValue] = []
    /// The wall-clock times of revisions after `base`, for restoring to a point in time.
    private var times: [RevisionTime] = []
    private let isWanted: () -> Bool

    /// `isWanted` is asked periodically; when it returns false, an error is thrown.
    package init(_ export: StoreExport, isWanted: @escaping () -> Bool = { true }) {
        self.isWanted = isWanted
        self.export = export
        revision = export.snapshot.view.revision
        base = max(export.snapshot.view.compactRevision, Revision(1))
    }

    /// Computes the size of the file; to be called before it is written.
    package mutating func plan() throws -> BoltPlan {
        try findBase()
        baseRecords = try recordsAtBase()
        times = try export.times(after: base)
        return try compose(BoltWriter())
    }

    /// Passes the file to the sink, piece by piece.
    package func write(_ plan: BoltPlan, to sink: @escaping (UnsafeRawBufferPointer) throws -> Void) throws {
        _ = try compose(BoltWriter(plan, to: sink))
    }

    /// Writes the file without a digest, and returns its size. The descriptor stays open.
    package func write(to descriptor: Int32) throws -> Int {
        var writer = self
        let plan = try writer.plan()
        var offset = 0
        try writer.write(plan) { piece in
            try DescriptorBytes.write(piece, to: descriptor, at: offset)
            offset += piece.count
        }
        return plan.bytes
    }

    /// Adds all buckets to the file. It runs twice, to count and to write, and must give the same content both times.
    private func compose(_ file: BoltWriter) throws -> BoltPlan {
        try file.bucket("alarm")
        try AuthTable(export.snapshot.view.auth).write(to: file)
        for name in ["cluster", "members_removed"] { try file.bucket(name) }
        try file.bucket("key") { file in
            try writeBaseRecords(to: file)
            try forEachChange { revision, index, event in
                try SnapshotWriter.write(event, SnapshotKey(main: revision.rawValue, sub: Int64(index)), to: file)
            }
        }
        try file.bucket("lease") { file in
            // The file's keys are ordered as unsigned bytes, so negative IDs come last.
            let entries = export.leases.map { (key: UInt64(bitPattern: $0.id.rawValue), lease: $0) }
            for (id, lease) in entries.sorted(by: { $0.key < $1.key }) { try file.add(bigEndian(id), encode(lease)) }
        }
        try file.bucket("members") { file in
            let entries = export.members.map { (key: Array(String($0.id.rawValue, radix: 16).utf8), member: $0) }
            for (id, member) in entries.sorted(by: { $0.key.lexicographicallyPrecedes($1.key) }) {
                try file.add(id, Array(json(member).utf8))
            }
        }
        try writeMeta(file)
        return try file.finish()
    }

    /// Writes the snapshot followed by its digest, as in a stored snapshot file.
    package func writeWithDigest(to descriptor: Int32) throws {
        let bytes = try write(to: descriptor)
        var digest = SHA256()
        var offset = 0
        while offset < bytes {
            guard isWanted() else { throw SnapshotCancelled() }
            var piece = [UInt8](repeating: 0, count: min(1 << 20, bytes - offset))
            let bytesRead = pread(descriptor, &piece, piece.count, off_t(offset))
            guard bytesRead > 0 else { throw BoltError("the snapshot cannot be read back: errno \(errno)") }
            digest.update(data: piece[..<bytesRead])
            offset += bytesRead
        }
        try DescriptorBytes.write(Array(digest.finalize()), to: descriptor, at: bytes)
    }

    /// Raises `base` to where this member's history begins. A member that caught up from a snapshot lacks older
    /// history, and one with a full disk may lack a part of it.
    private mutating func findBase() throws {
        // Changes up to this revision are only on disk; later ones are in memory.
        let floor = export.snapshot.windowFloor
        guard base < floor else { return }
        guard export.waitForHistory() else { return base = floor }
        let first = try export.history(after: base, through: floor).first?.revision
        if first != base.next { base = first.map { Revision($0.rawValue - 1) } ?? floor }
    }

    /// `body` gets each change with its revision and its position within that.
    private func forEachChange(_ body: (Revision, Int, EventView) throws -> Void) throws {
        // Changes up to this revision are only on disk; later ones are in memory.
        let floor = export.snapshot.windowFloor
        var lastRead = base
        while lastRead < floor {
            let items = try export.history(after: lastRead, through: floor)
            guard let first = items.first, first.revision == lastRead.next, let last = items.last,
                last.revision.rawValue - lastRead.rawValue == Int64(items.count)
            else { throw BoltError("revision \(lastRead.next) was compacted for lack of disk space") }
            guard isWanted() else { throw SnapshotCancelled() }
            for item in items { try item.forEach { try body(item.revision, $0, $1) } }
            lastRead = last.revision
        }
        guard isWanted() else { throw SnapshotCancelled() }
        guard let recent = export.snapshot.recent(after: lastRead) else {
            throw BoltError("a gap after revision \(lastRead)")
        }
        for item in recent { try item.forEach { try body(item.revision, $0, $1) } }
    }

    /// The records at `base`, in the order of their revisions.
    private func recordsAtBase() throws -> [KeyValue] {
        // The first revision has no changes.
        guard base > Revision(1) else { return [] }
        var baseRecords: [KeyValue] = []
        export.snapshot.view.forEach(.all) { record in
            if record.modRevision <= base { baseRecords.append(record) }
            return true
        }
        try forEachChange { _, _, event in
            // A key that changed after `base` has its record at `base` as the previous value of its first change.
            if let previous = event.previous, previous.modRevision <= base { baseRecords.append(previous.record) }
        }
        return baseRecords.sorted { ($0.modRevision, $0.key) < ($1.modRevision, $1.key) }
    }
}

// MARK: Records

extension SnapshotWriter {
    /// The number of records between two calls of `isWanted`.
    private static let recordsPerCancellationCheck = 4096

    private func writeBaseRecords(to file: BoltWriter) throws {
        var sub: Int64 = 0
        var last = Revision.zero
        for (index, record) in baseRecords.enumerated() {
            if index % Self.recordsPerCancellationCheck == 0, !isWanted() { throw SnapshotCancelled() }
            sub = record.modRevision == last ? sub + 1 : 0
            last = record.modRevision
            let key = SnapshotKey(main: last.rawValue, sub: sub)
            try record.withView { try Self.write($0, key, to: file) }
        }
    }

    /// Writes one change. As in etcd, a deletion is a `KeyValue` with only its key, under a marked `SnapshotKey`.
    @inline(__always)
    private static func write(_ event: EventView, _ key: SnapshotKey, to file: BoltWriter) throws {
        guard event.kind == .delete else { return try write(event.current, key, to: file) }
        var key = key
        key.isTombstone = true
        let name = event.current.key
        try file.add(keyBytes: SnapshotKey.size + 1, valueBytes: RecordWriter.fieldSize(name)) { out in
            key.write(&out)
            out.field(1, name)
        }
    }

    @inline(__always)
    private static func write(_ record: RecordView, _ key: SnapshotKey, to file: BoltWriter) throws {
        try file.add(keyBytes: SnapshotKey.size, valueBytes: encodedSize(record)) { out in
            key.write(&out)
            out.field(1, record.key)
            out.field(2, record.createRevision.rawValue)
            out.field(3, record.modRevision.rawValue)
            out.field(4, record.version)
            out.field(5, record.value)
            out.field(6, record.lease.rawValue)
        }
    }

    /// The size of a record's fields.
    @inline(__always)
    private static func encodedSize(_ record: RecordView) -> Int {
        RecordWriter.fieldSize(record.key) + RecordWriter.fieldSize(record.createRevision.rawValue)
            + RecordWriter.fieldSize(record.modRevision.rawValue) + RecordWriter.fieldSize(record.version)
            + RecordWriter.fieldSize(record.value) + RecordWriter.fieldSize(record.lease.rawValue)
    }

    /// Encodes etcd's `Lease` message: 1 ID, 2 TTL in seconds.
    private func encode(_ lease: Lease) -> [UInt8] {
        var writer = ProtobufWriter()
        writer.int64(1, lease.id.rawValue)
        writer.int64(2, max(1, lease.ttlMilliseconds / 1000))
        return writer.bytes
    }

    private func json(_ member: Member) -> String {
        func list(_ items: [String]) -> String { "[\(items.map(quoted).joined(separator: ","))]" }
        var fields = [
            "\"id\":\(member.id.rawValue)",
            "\"peerURLs\":\(list(["http://\(Member.authority(member.host, member.port))"]))"
        ]
        if !member.name.isEmpty { fields.append("\"name\":\(quoted(member.name))") }
        if !member.clientURLs.isEmpty { fields.append("\"clientURLs\":\(list(member.clientURLs))") }
        if export.learners.contains(member.id) { fields.append("\"isLearner\":true") }
        return "{\(fields.joined(separator: ","))}"
    }

    /// A JSON string. Control characters become spaces.
    private func quoted(_ text: String) -> String {
        let escaped = text.unicodeScalars.map { scalar in
            switch scalar {
            case "\"", "\\": "\\\(scalar)"
            case _ where scalar.value < 0x20: " "
            default: "\(scalar)"
            }
        }
        return "\"\(escaped.joined())\""
    }

    private func writeMeta(_ file: BoltWriter) throws {
        try file.bucket("meta") { file in
            try file.add(Array("consistent_index".utf8), bigEndian(export.applied.index.rawValue))
            if base > Revision(1) {
                let compacted = SnapshotKey(main: base.rawValue, sub: 0).bytes
                try file.add(Array("finishedCompactRev".utf8), compacted)
                try file.add(Array("scheduledCompactRev".utf8), compacted)
            }
            try file.add(Array("term".utf8), bigEndian(export.applied.term.rawValue))
        }
        try file.bucket(SnapshotKey.ternBucket) { file in
            try file.add(Array("cluster".utf8), bigEndian(export.cluster))
            try file.add(Array("revision".utf8), bigEndian(UInt64(revision.rawValue)))
        }
        try file.bucket(SnapshotKey.timesBucket) { file in
            for mark in times {
                let time = bigEndian(UInt64(bitPattern: mark.unixMilliseconds))
                try file.add(bigEndian(UInt64(bitPattern: mark.revision.rawValue)), time)
            }
        }
    }
}

/// A key in etcd's bucket `key`: the revision (`main`), the index of the change within it (`sub`), and a mark for
/// deletions.
struct SnapshotKey {
    /// The length of a key; keys of deletions have one more byte.
    static let size = 17
    /// Tern's own buckets, which etcd ignores.
    static let ternBucket = "tern"
    static let timesBucket = "tern_times"
    var main: Int64
    var sub: Int64
    var isTombstone = false

    init(main: Int64, sub: Int64) {
        self.main = main
        self.sub = sub
    }

    var bytes: [UInt8] {
        let tail = isTombstone ? Array("t".utf8) : []
        return bigEndian(UInt64(bitPattern: main)) + Array("_".utf8) + bigEndian(UInt64(bitPattern: sub)) + tail
    }

    @inline(__always)
    func write(_ out: inout RecordWriter) {
        out.put(bigEndian: UInt64(bitPattern: main))
        out.put(UInt8(ascii: "_"))
        out.put(bigEndian: UInt64(bitPattern: sub))
        if isTombstone { out.put(UInt8(ascii: "t")) }
    }

    /// Decodes a key: 8 bytes `main`, `_`, 8 bytes `sub`, and `t` for a deletion. Returns nil if it is malformed.
    init?(_ bytes: [UInt8]) {
        let hasTombstoneMark = bytes.count == Self.size + 1 && bytes[Self.size] == UInt8(ascii: "t")
        guard bytes.count == Self.size || hasTombstoneMark, bytes[8] == UInt8(ascii: "_"),
            let main = decodeBigEndian(bytes[0..<8]), let sub = decodeBigEndian(bytes[9..<17])
        else { return nil }
        self.main = Int64(bitPattern: main)
        self.sub = Int64(bitPattern: sub)
        isTombstone = hasTombstoneMark
    }
}

/// Reads or writes all bytes, or throws.
enum DescriptorBytes {
    static func write(_ bytes: [UInt8], to descriptor: Int32, at offset: Int) throws {
        try bytes.withUnsafeBytes { try write($0, to: descriptor, at: offset) }
    }

    static func write(_ bytes: UnsafeRawBufferPointer, to descriptor: Int32, at offset: Int) throws {
        var done = 0
        while done < bytes.count {
            let rest = UnsafeRawBufferPointer(rebasing: bytes[done...])
            let count = pwrite(descriptor, rest.baseAddress, rest.count, off_t(offset + done))
            if count < 0, errno == EINTR { continue }
            guard count > 0 else {
                throw BoltError("the snapshot cannot be written: \(String(cString: strerror(errno)))")
            }
            done += count
        }
    }

    static func read(_ descriptor: Int32, at offset: Int, _ count: Int) throws -> [UInt8] {
        var buffer = [UInt8](repeating: 0, count: count)
        var done = 0
        while done < count {
            let bytesRead = buffer[done...].withUnsafeMutableBytes {
                pread(descriptor, $0.baseAddress, $0.count, off_t(offset + done))
            }
            if bytesRead < 0, errno == EINTR { continue }
            guard bytesRead > 0 else { throw BoltError("the snapshot cannot be read back: \(errno)") }
            done += bytesRead
        }
        return buffer
    }
}

func bigEndian(_ value: UInt64) -> [UInt8] { withUnsafeBytes(of: value.bigEndian) { Array($0) } }

/// Decodes eight big-endian bytes; nil for any other length.
func decodeBigEndian(_ bytes: some Collection<UInt8>) -> UInt64? {
    guard bytes.count == 8 else { return nil }
    return bytes.reduce(0) { $0 << 8 | UInt64($1) }
}
