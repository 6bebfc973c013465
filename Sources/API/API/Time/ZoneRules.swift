// The UTC offsets of a time zone from the system's tz database (TZif, RFC 8536): the recorded transitions and, for all
// later years, the rule at the end of the file. Pure.

/// The UTC offsets of one time zone over time.
package struct ZoneRules: Sendable, Hashable {
    /// Seconds since 1970 at which the offset changes, ascending.
    private var changes: [Int64] = []
    /// Seconds east of Greenwich from each change on.
    private var offsets: [Int64] = []
    /// The offset before the first change.
    private var first: Int64 = 0
    /// The rule for times after the last change.
    private var yearly: YearlyZone?

    package static let utc = ZoneRules()
    private init() {}

    /// Parses a TZif file; nil if it is malformed.
    package init?(_ bytes: [UInt8]) {
        var reader = ZoneReader(bytes)
        guard let old = reader.header() else { return nil }
        guard old.version >= 2 else {
            guard read(&reader, old, timeBytes: 4) else { return nil }
            return
        }
        // The second block repeats the first one with 64-bit times.
        reader.skip(old.bytes(timeBytes: 4))
        guard let header = reader.header(), read(&reader, header, timeBytes: 8) else { return nil }
        yearly = YearlyZone(reader.footer())
    }

    private mutating func read(_ reader: inout ZoneReader, _ header: ZoneHeader, timeBytes: Int) -> Bool {
        guard header.types > 0, header.bytes(timeBytes: timeBytes) <= reader.left else { return false }
        changes = (0..<header.times).map { _ in reader.integer(timeBytes) }
        let kinds = (0..<header.times).map { _ in Int(reader.integer(1) & 0xff) }
        let types = (0..<header.types).map { _ in
            let offset = reader.integer(4)
            reader.skip(2)
            return offset
        }
        reader.skip(header.bytesAfterTypes(timeBytes: timeBytes))
        guard kinds.allSatisfy({ $0 < types.count }), changes == changes.sorted() else { return false }
        offsets = kinds.map { types[$0] }
        first = types[0]
        return true
    }

    /// Seconds east of Greenwich at an instant.
    package func offset(at instant: Int64) -> Int64 {
        guard let last = changes.last else { return yearly?.offset(at: instant) ?? first }
        if instant >= last, let yearly { return yearly.offset(at: instant) }
        var low = 0
        var high = changes.count
        while low < high {
            let middle = (low + high) / 2
            if changes[middle] <= instant { low = middle + 1 } else { high = middle }
        }
        return low == 0 ? first : offsets[low - 1]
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
    var isUTC: Int
    var isStandard: Int
    var leaps: Int
    var times: Int
    var types: Int
    var characters: Int

    func bytes(timeBytes: Int) -> Int { times * (timeBytes + 1) + types * 6 + bytesAfterTypes(timeBytes: timeBytes) }
    func bytesAfterTypes(timeBytes: Int) -> Int { characters + leaps * (timeBytes + 4) + isStandard + isUTC }
}

private struct ZoneReader {
    private static let magic = Array("TZif".utf8)
    /// A limit that is above all counts of real files.
    private static let countMax: Int64 = 100_000
    private let bytes: [UInt8]
    private var at = 0

    init(_ bytes: [UInt8]) { self.bytes = bytes }

    var left: Int { max(0, bytes.count - at) }
    mutating func skip(_ count: Int) { at += count }

    /// Reads a signed big-endian number; returns 0 if too few bytes are left.
    mutating func integer(_ count: Int) -> Int64 {
        guard left >= count else { return 0 }
        var value: Int64 = bytes[at] & 0x80 == 0 ? 0 : -1
        for byte in bytes[at..<(at + count)] { value = value << 8 | Int64(byte) }
        at += count
        return value
    }

    mutating func header() -> ZoneHeader? {
        guard left >= 44, Array(bytes[at..<(at + 4)]) == Self.magic else { return nil }
        let version = bytes[at + 4] == 0 ? 1 : Int(bytes[at + 4]) - 48
        skip(20)
        let counts = (0..<6).map { _ in integer(4) }
        guard counts.allSatisfy({ (0...Self.countMax).contains($0) }) else { return nil }
        let all = counts.map { Int($0) }
        return ZoneHeader(
            version: version, isUTC: all[0], isStandard: all[1], leaps: all[2], times: all[3], types: all[4],
            characters: all[5])
    }

    /// The footer of the file: a POSIX TZ string between two newlines; empty if there is none.
    func footer() -> String {
        guard left > 1, bytes[at] == 10 else { return "" }
        return String(decoding: bytes[(at + 1)...].prefix { $0 != 10 }, as: UTF8.self)
    }
}
