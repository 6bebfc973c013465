// The UTC offsets of a time zone from the system's tz database (TZif, RFC 8536): the recorded transitions and, for all
// later years, the rule at the end of the file. Pure.

/// The UTC offsets of one time zone over time.
package struct ZoneRules: Sendable, Hashable {
    /// Seconds since 1970 at which the offset changes, ascending.
    private var transitionTimes: [Int64] = []
    /// Seconds east of Greenwich from each change on.
    private var offsets: [Int64] = []
    /// The offset before the first change.
    private var initialOffset: Int64 = 0
    /// The rule for times after the last change.
    private var yearly: YearlyZoneRule?

    package static let utc = ZoneRules()
    private init() {}

    /// Parses a TZif file; nil if it is malformed.
    package init?(_ bytes: [UInt8]) {
        var reader = ZoneReader(bytes)
        guard let firstHeader = reader.header() else { return nil }
        guard firstHeader.version >= 2 else {
            guard readBlock(&reader, firstHeader, timeBytes: 4) else { return nil }
            return
        }
        // The second block repeats the first one with 64-bit times.
        reader.skip(firstHeader.bytes(timeBytes: 4))
        guard let header = reader.header(), readBlock(&reader, header, timeBytes: 8) else { return nil }
        yearly = YearlyZoneRule(reader.footer())
    }

    /// Reads the transitions and offsets after a header; false if they are malformed. `timeBytes` is the size of a
    /// time.
    private mutating func readBlock(_ reader: inout ZoneReader, _ header: ZoneHeader, timeBytes: Int) -> Bool {
        guard header.typeCount > 0, header.bytes(timeBytes: timeBytes) <= reader.remainingBytes else { return false }
        transitionTimes = (0..<header.transitionCount).map { _ in reader.integer(timeBytes) }
        let typeIndexes = (0..<header.transitionCount).map { _ in Int(reader.integer(1) & 0xff) }
        // A local time type has 6 bytes: the offset, then the daylight saving flag and an index, which are not needed.
        let typeOffsets = (0..<header.typeCount).map { _ in
            let offset = reader.integer(4)
            reader.skip(2)
            return offset
        }
        reader.skip(header.bytesAfterTypes(timeBytes: timeBytes))
        guard typeIndexes.allSatisfy({ $0 < typeOffsets.count }), transitionTimes == transitionTimes.sorted() else {
            return false
        }
        offsets = typeIndexes.map { typeOffsets[$0] }
        initialOffset = typeOffsets[0]
        return true
    }

    /// Seconds east of Greenwich at an instant.
    package func offset(at instant: Int64) -> Int64 {
        guard let last = transitionTimes.last else { return yearly?.offset(at: instant) ?? initialOffset }
        if instant >= last, let yearly { return yearly.offset(at: instant) }
        var low = 0
        var high = transitionTimes.count
        while low < high {
            let middle = (low + high) / 2
            if transitionTimes[middle] <= instant { low = middle + 1 } else { high = middle }
        }
        return low == 0 ? initialOffset : offsets[low - 1]
    }

    /// Converts a local time, given as if it were UTC, to an instant. For a time that is skipped or repeated, it uses
    /// the offset of one side of the transition.
    package func instant(ofLocal local: Int64) -> Int64 {
        local - offset(at: local - offset(at: local))
    }
}

/// The counts in the header of a TZif block (RFC 8536 §3.1).
private struct ZoneHeader {
    var version: Int
    var utcFlagCount: Int
    var standardFlagCount: Int
    var leapCount: Int
    var transitionCount: Int
    var typeCount: Int
    var abbreviationBytes: Int

    /// The size of the block that follows the header.
    func bytes(timeBytes: Int) -> Int {
        transitionCount * (timeBytes + 1) + typeCount * 6 + bytesAfterTypes(timeBytes: timeBytes)
    }
    /// The size of the block's last sections, which are skipped: abbreviations, leap seconds and flags.
    func bytesAfterTypes(timeBytes: Int) -> Int {
        abbreviationBytes + leapCount * (timeBytes + 4) + standardFlagCount + utcFlagCount
    }
}

private struct ZoneReader {
    private static let magic = Array("TZif".utf8)
    /// A limit that is above all counts of real files.
    private static let countMax: Int64 = 100_000
    private let bytes: [UInt8]
    private var position = 0

    init(_ bytes: [UInt8]) { self.bytes = bytes }

    var remainingBytes: Int { max(0, bytes.count - position) }
    mutating func skip(_ count: Int) { position += count }

    /// Reads a signed big-endian number; returns 0 if too few bytes are left.
    mutating func integer(_ count: Int) -> Int64 {
        guard remainingBytes >= count else { return 0 }
        var value: Int64 = bytes[position] & 0x80 == 0 ? 0 : -1
        for byte in bytes[position..<(position + count)] { value = value << 8 | Int64(byte) }
        position += count
        return value
    }

    mutating func header() -> ZoneHeader? {
        // A header has 44 bytes: the magic, the version as a digit, 15 unused bytes and six counts of 4 bytes.
        guard remainingBytes >= 44, Array(bytes[position..<(position + 4)]) == Self.magic else { return nil }
        // Version 1 has a zero byte; 48 is the ASCII digit 0.
        let version = bytes[position + 4] == 0 ? 1 : Int(bytes[position + 4]) - 48
        skip(20)
        let counts = (0..<6).map { _ in integer(4) }
        guard counts.allSatisfy({ (0...Self.countMax).contains($0) }) else { return nil }
        let all = counts.map { Int($0) }
        return ZoneHeader(
            version: version, utcFlagCount: all[0], standardFlagCount: all[1], leapCount: all[2],
            transitionCount: all[3], typeCount: all[4],
            abbreviationBytes: all[5])
    }

    /// The footer of the file: a POSIX TZ string between two newlines; empty if there is none.
    func footer() -> String {
        guard remainingBytes > 1, bytes[position] == UInt8(ascii: "\n") else { return "" }
        return String(decoding: bytes[(position + 1)...].prefix { $0 != UInt8(ascii: "\n") }, as: UTF8.self)
    }
}
