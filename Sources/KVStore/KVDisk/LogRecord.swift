// The record format of log segments: length, kind, body, and a checksum that chains each record to all earlier ones. A
// record that is torn, corrupt or left over from an earlier use of the file breaks the chain, and everything after it
// is ignored. No I/O.
import KVCore
import Raft

/// The header of a segment: everything that a reader needs to know about earlier segments.
struct SegmentHeader: Hashable, Sendable {
    static let format: UInt64 = 1
    var number: UInt64
    /// The chained checksum at the end of the previous segment.
    var previousChecksum: UInt64
    var hardState: HardState
    /// The last entry that was compacted away when this segment began.
    var base: EntryID
    /// The last entry before this segment.
    var last: EntryID
}

enum LogRecord: Hashable, Sendable {
    case header(SegmentHeader)
    /// The term, vote and commit index.
    case hardState(HardState)
    /// A log entry. It replaces all earlier entries with the same or a higher index.
    case entry(Entry)
    /// The log is compacted up to and including this entry.
    case base(EntryID)
    /// The log is emptied and continues after this entry.
    case reset(EntryID)
}

/// Records that are collected for one write.
struct LogBatch {
    /// The size of the little-endian length that begins a record. The length counts only the body.
    static let lengthBytes = 4
    static let kindBytes = 1
    /// The size of the little-endian checksum that ends a record. It covers the kind and the body.
    static let checksumBytes = 8
    /// The bytes around a record's body.
    static let overheadBytes = lengthBytes + kindBytes + checksumBytes
    private var writer = ByteWriter()
    /// The chained checksum of the last record added; before that, of the record that precedes the batch.
    private(set) var checksum: UInt64

    init(after checksum: UInt64) { self.checksum = checksum }

    var bytes: [UInt8] { writer.bytes }
    var count: Int { writer.bytes.count }

    /// Empties the batch and keeps its capacity.
    mutating func begin(after checksum: UInt64) {
        self.checksum = checksum
        writer.bytes.removeAll(keepingCapacity: true)
    }

    mutating func add(_ record: LogRecord) {
        let start = writer.bytes.count
        // The length is filled in once the body is written.
        for _ in 0..<Self.lengthBytes { writer.put(byte: 0) }
        writer.put(record)
        let length = UInt32(truncatingIfNeeded: writer.bytes.count - start - Self.lengthBytes - Self.kindBytes)
        for i in 0..<Self.lengthBytes { writer.bytes[start + i] = UInt8(truncatingIfNeeded: length >> UInt32(8 * i)) }
        checksum = writer.bytes.withUnsafeBytes {
            LogBatch.chainedChecksum(checksum, UnsafeRawBufferPointer(rebasing: $0[(start + Self.lengthBytes)...]))
        }
        writer.put(fixed: checksum)
    }

    static func chainedChecksum(_ previous: UInt64, _ record: UnsafeRawBufferPointer) -> UInt64 {
        var hash = Hash64(seed: previous)
        hash.add(record)
        return hash.value
    }
}

/// Takes records from the bytes of a segment until the chain breaks.
struct LogRecordReader {
    private let bytes: [UInt8]
    /// The offset of the next record.
    private(set) var position = 0
    private(set) var checksum: UInt64
    /// Set if the next record is intact but cannot be decoded, which means that a newer version of Tern wrote it.
    private(set) var hasUnknownRecord = false

    /// `checksum` starts the chain; it is 0 at the beginning of a segment.
    init(_ bytes: [UInt8], after checksum: UInt64) {
        self.bytes = bytes
        self.checksum = checksum
    }

    /// Reads the next record; nil if no intact record follows.
    mutating func next() -> LogRecord? {
        guard bytes.count - position >= LogBatch.overheadBytes else { return nil }
        var length = 0
        for i in 0..<LogBatch.lengthBytes { length |= Int(bytes[position + i]) << (8 * i) }
        let kindOffset = position + LogBatch.lengthBytes
        let end = kindOffset + LogBatch.kindBytes + length
        guard length > 0, end <= bytes.count - LogBatch.checksumBytes else { return nil }
        let expected = bytes.withUnsafeBytes {
            LogBatch.chainedChecksum(checksum, UnsafeRawBufferPointer(rebasing: $0[kindOffset..<end]))
        }
        var stored: UInt64 = 0
        for i in 0..<LogBatch.checksumBytes { stored |= UInt64(bytes[end + i]) << UInt64(8 * i) }
        guard stored == expected else { return nil }
        guard let record = LogRecordReader.decode(Array(bytes[kindOffset..<end])) else {
            hasUnknownRecord = true
            return nil
        }
        position = end + LogBatch.checksumBytes
        checksum = expected
        return record
    }

    private static func decode(_ bytes: [UInt8]) -> LogRecord? {
        var reader = ByteReader(bytes)
        do throws(DecodeError) {
            let record = try reader.logRecord()
            return reader.isAtEnd ? record : nil
        } catch { return nil }
    }
}

extension ByteWriter {
    /// Writes a record's kind byte and body. `put(fixed:)` writes 8 bytes, and a plain `put` of a number a varint.
    fileprivate mutating func put(_ record: LogRecord) {
        switch record {
        case .header(let header):
            put(byte: 1)
            put(fixed: SegmentHeader.format)
            put(fixed: header.number)
            put(fixed: header.previousChecksum)
            put(header.hardState)
            put(header.base)
            put(header.last)
        case .hardState(let state): put(byte: 2); put(state)
        case .entry(let entry): put(byte: 3); put(entry)
        case .base(let id): put(byte: 4); put(id)
        case .reset(let id): put(byte: 5); put(id)
        }
    }

    private mutating func put(_ state: HardState) {
        put(state.term.rawValue)
        put(optional: state.vote) { $0.put($1.rawValue) }
        put(state.commit.rawValue)
    }
}

extension ByteReader {
    fileprivate mutating func logRecord() throws(DecodeError) -> LogRecord {
        switch try byte() {
        case 1:
            guard try fixed() == SegmentHeader.format else { throw DecodeError() }
            return .header(
                SegmentHeader(
                    number: try fixed(), previousChecksum: try fixed(), hardState: try hardState(), base: try entryID(),
                    last: try entryID()))
        case 2: return .hardState(try hardState())
        case 3: return .entry(try entry())
        case 4: return .base(try entryID())
        case 5: return .reset(try entryID())
        default: throw DecodeError()
        }
    }

    private mutating func hardState() throws(DecodeError) -> HardState {
        let term = Term(try unsigned())
        let vote = try optional { (r: inout ByteReader) throws(DecodeError) in PeerID(try r.unsigned()) }
        return HardState(term: term, vote: vote, commit: LogIndex(try unsigned()))
    }
}
