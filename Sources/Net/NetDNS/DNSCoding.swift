// Low-level reader and writer for DNS messages. The reader checks all bounds, and follows compression pointers only
// backwards.

/// Name compression (RFC 1035 §4.1.4): a length byte with both top bits set begins a pointer, whose other 14 bits are
/// the offset of the rest of the name in the message.
private enum Pointer {
    static let markerBits: UInt8 = 0xc0
    /// Only offsets below this fit into a pointer.
    static let offsetLimit = 0x4000
}

/// Reads a message from its start. Numbers are big-endian.
struct DNSReader {
    /// The maximum number of compression pointers in one name; a longer chain only costs time.
    static let jumpsMax = 32

    private let bytes: [UInt8]
    private(set) var position = 0

    init(_ bytes: [UInt8]) { self.bytes = bytes }

    mutating func u8() throws(DNSError) -> UInt8 {
        guard position < bytes.count else { throw .truncated }
        position += 1
        return bytes[position - 1]
    }

    mutating func u16() throws(DNSError) -> UInt16 { UInt16(try u8()) << 8 | UInt16(try u8()) }

    mutating func u32() throws(DNSError) -> UInt32 { UInt32(try u16()) << 16 | UInt32(try u16()) }

    mutating func take(_ count: Int) throws(DNSError) -> [UInt8] {
        guard count >= 0, bytes.count - position >= count else { throw .truncated }
        position += count
        return Array(bytes[position - count..<position])
    }

    mutating func name() throws(DNSError) -> DNSName {
        var labels: [String] = []
        var cursor = position
        // The position after the first pointer, where reading continues after the name.
        var afterPointer: Int?
        // The name's uncompressed size, including the final zero byte.
        var length = 1
        var jumps = 0
        while true {
            guard cursor < bytes.count else { throw .truncated }
            let byte = bytes[cursor]
            if byte == 0 {
                position = afterPointer ?? (cursor + 1)
                guard let name = DNSName(labels: labels) else { throw .badName }
                return name
            }
            if (byte & Pointer.markerBits) == Pointer.markerBits {
                guard cursor + 1 < bytes.count else { throw .truncated }
                let target = (Int(byte & ~Pointer.markerBits) << 8) | Int(bytes[cursor + 1])
                jumps += 1
                guard target < cursor, jumps <= Self.jumpsMax else { throw .badPointer }
                if afterPointer == nil { afterPointer = cursor + 2 }
                cursor = target
                continue
            }
            guard (byte & Pointer.markerBits) == 0 else { throw .badName }
            let next = cursor + 1 + Int(byte)
            guard next <= bytes.count else { throw .truncated }
            length += 1 + Int(byte)
            guard length <= DNSName.wireBytesMax else { throw .badName }
            labels.append(String(decoding: bytes[cursor + 1..<next], as: UTF8.self))
            cursor = next
        }
    }

    /// Reads a record without decoding its data.
    mutating func record() throws(DNSError) -> RawRecord {
        let start = position
        let owner = try name()
        let (type, `class`) = (try u16(), try u16())
        let ttlOffset = position
        let ttl = try u32()
        let length = Int(try u16())
        let dataOffset = position
        _ = try take(length)
        return RawRecord(
            owner: owner, type: type, class: `class`, ttl: ttl, start: start, ttlOffset: ttlOffset,
            data: dataOffset..<position)
    }

    /// A reader at another position of the same message.
    func positioned(_ position: Int) -> DNSReader {
        var copy = self
        copy.position = position
        return copy
    }
}

/// A record and the positions of its parts in the message.
struct RawRecord: Hashable, Sendable {
    var owner: DNSName
    var type: UInt16
    /// The record's class. An EDNS record has its UDP payload size here, and flags in `ttl` (RFC 6891 §6.1.3).
    var `class`: UInt16
    var ttl: UInt32
    /// The offsets in the message at which the record and its TTL begin, and the range of its data.
    var start: Int
    var ttlOffset: Int
    var data: Range<Int>
}

/// Builds a message. Numbers are big-endian.
struct DNSWriter {
    var bytes: [UInt8] = []
    /// The position of each name suffix that was written, for compression.
    private var offsets: [DNSName: Int] = [:]

    mutating func u16(_ value: UInt16) { bytes += [UInt8(value >> 8), UInt8(value & 0xff)] }

    mutating func u32(_ value: UInt32) {
        u16(UInt16(value >> 16))
        u16(UInt16(value & 0xffff))
    }

    /// Writes a name. If `isCompressed`, a pointer stands for the longest suffix that was written before.
    mutating func name(_ name: DNSName, isCompressed: Bool = true) {
        var rest = name.labels
        while !rest.isEmpty {
            guard let suffix = DNSName(labels: rest) else { break }
            if isCompressed, let offset = offsets[suffix] {
                u16((UInt16(Pointer.markerBits) << 8) | UInt16(offset))
                return
            }
            if bytes.count < Pointer.offsetLimit { offsets[suffix] = bytes.count }
            let label = Array(rest.removeFirst().utf8)
            bytes.append(UInt8(label.count))
            bytes += label
        }
        bytes.append(0)
    }

    /// Writes the client's question, with the name in the client's own upper and lower case.
    mutating func question(_ query: DNSQuery) {
        let start = bytes.count
        name(query.question.name)
        if bytes.count - start == query.nameBytes.count { bytes.replaceSubrange(start..., with: query.nameBytes) }
        u16(query.question.type)
        u16(query.question.class)
    }

    mutating func record(_ record: DNSRecord) {
        name(record.name)
        u16(record.data.type)
        u16(DNSClass.internet)
        u32(record.secondsToLive)
        // Reserves two bytes for the length of the data, which is known only afterwards.
        let lengthOffset = bytes.count
        u16(0)
        data(record.data)
        let length = UInt16(clamping: bytes.count - lengthOffset - 2)
        bytes[lengthOffset] = UInt8(length >> 8)
        bytes[lengthOffset + 1] = UInt8(length & 0xff)
    }

    private mutating func data(_ data: DNSData) {
        switch data {
        case .a(let address), .aaaa(let address): bytes += address
        case .cname(let target), .ptr(let target), .ns(let target): name(target)
        case .other(_, let content): bytes += content
        case .srv(let priority, let weight, let port, let target):
            for value in [priority, weight, port] { u16(value) }
            // RFC 2782 forbids compression here, and resolvers such as that of older Go programs reject the answer.
            name(target, isCompressed: false)
        case .txt(let text):
            // One length byte limits the text.
            let content = Array(text.utf8.prefix(255))
            bytes.append(UInt8(content.count))
            bytes += content
        case .soa(let primary, let mailbox, let serial, let minimum):
            name(primary)
            name(mailbox)
            let refreshSeconds: UInt32 = 7200
            let retrySeconds: UInt32 = 1800
            let expireSeconds: UInt32 = 86400
            for value in [serial, refreshSeconds, retrySeconds, expireSeconds, minimum] { u32(value) }
        }
    }
}
