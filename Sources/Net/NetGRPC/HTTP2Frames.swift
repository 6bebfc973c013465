// The parts of HTTP/2 (RFC 9113) that the gRPC server needs: frame headers, settings, error codes, limits and response
// headers. The server does not use NIOHTTP2, because its channel, pipeline and promises per call cost several times as
// much as a small call itself. No I/O.
import NIOCore
import NIOHPACK

/// RFC 9113 §6.
enum HTTP2FrameType: UInt8 {
    case data = 0, headers = 1, priority = 2, reset = 3, settings = 4, push = 5, ping = 6, goAway = 7
    case windowUpdate = 8, continuation = 9
}

/// RFC 9113 §7.
enum HTTP2Code: UInt32 {
    case noError = 0, protocolError, internalError, flowControl, settingsTimeout, streamClosed, frameSize
    case refusedStream, cancel, compression, connect, enhanceYourCalm
}

/// An error that ends the connection; the client is sent GOAWAY.
struct HTTP2ConnectionError: Error {
    var code: HTTP2Code
    var reason: String
    init(_ code: HTTP2Code, _ reason: String) {
        self.code = code
        self.reason = reason
    }
}

enum HTTP2Flag {
    static let endStream: UInt8 = 1
    static let ack: UInt8 = 1
    static let endHeaders: UInt8 = 4
    static let padded: UInt8 = 8
    static let priority: UInt8 = 32
}

enum HTTP2 {
    static let preface = Array("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".utf8)
    /// The largest frame that we accept; the protocol's minimum.
    static let frameBytesMax = 16_384
    static let windowMax = 0x7fff_ffff
    static let headerBlockBytesMax = 64 << 10
    static let continuationsMax = 64
    /// The limit on consecutive empty frames that do not end their stream.
    static let emptyFramesMax = 16
    static let limitPeriod = TimeAmount.seconds(30)
    static let resetsMax = 20_000
}

struct HTTP2FrameHead {
    static let bytes = 9
    var length: Int
    var type: UInt8
    var flags: UInt8
    var stream: UInt32

    /// Reads a frame header without consuming it; nil if it is incomplete.
    init?(_ buffer: ByteBuffer) {
        let at = buffer.readerIndex
        guard let word: UInt32 = buffer.getInteger(at: at), let flags: UInt8 = buffer.getInteger(at: at + 4),
            let stream: UInt32 = buffer.getInteger(at: at + 5)
        else { return nil }
        length = Int(word >> 8)
        type = UInt8(truncatingIfNeeded: word)
        self.flags = flags
        self.stream = stream & 0x7fff_ffff
    }

    func has(_ flag: UInt8) -> Bool { flags & flag != 0 }
}

extension ByteBuffer {
    mutating func writeFrame(_ type: HTTP2FrameType, flags: UInt8 = 0, stream: UInt32 = 0, length: Int) {
        writeMultipleIntegers(UInt32(truncatingIfNeeded: length) << 8 | UInt32(type.rawValue), flags, stream)
    }

    mutating func writeWindowUpdate(_ stream: UInt32, _ bytes: Int) {
        writeFrame(.windowUpdate, stream: stream, length: 4)
        writeInteger(UInt32(truncatingIfNeeded: bytes))
    }

    mutating func writeReset(_ stream: UInt32, _ code: HTTP2Code) {
        writeFrame(.reset, stream: stream, length: 4)
        writeInteger(code.rawValue)
    }
}

/// The client's settings.
struct HTTP2PeerSettings {
    var tableBytes = 4096
    var window = 65_535
    var frameBytes = 16_384

    mutating func set(_ name: UInt16, _ value: UInt32) throws {
        switch name {
        case 1: tableBytes = Int(value)
        case 4:
            guard value <= UInt32(HTTP2.windowMax) else { throw HTTP2ConnectionError(.flowControl, "initial window") }
            window = Int(value)
        case 5:
            guard (16_384...16_777_215).contains(value) else {
                throw HTTP2ConnectionError(.protocolError, "frame size")
            }
            frameBytes = Int(value)
        default: break
        }
    }
}

/// Limits the number of events in a period.
struct HTTP2Limit {
    let most: Int
    private var count = 0
    private var since: NIODeadline

    init(_ most: Int, now: NIODeadline) {
        self.most = most
        since = now
    }

    /// Counts one event and returns whether the limit is exceeded.
    mutating func isExceeded(now: @autoclosure () -> NIODeadline) -> Bool {
        count += 1
        guard count > most else { return false }
        let now = now()
        guard now - since < HTTP2.limitPeriod else {
            (count, since) = (1, now)
            return false
        }
        return true
    }
}

/// The head and the end of nearly every answer take one byte per field: they are written once into the client's dynamic
/// table (RFC 7541 §6.2.1) and then sent by index. A client with a smaller table gets them in full.
struct AnswerFields {
    private var table: [String] = []
    /// Whether the dynamic table is disabled, because the client allows only a smaller one (RFC 7541 §4.2).
    private var isWithoutTable = false

    /// Called before the first field of a block.
    mutating func begin(_ buffer: inout ByteBuffer, _ settings: HTTP2PeerSettings) {
        guard settings.tableBytes < 4096, !isWithoutTable else { return }
        isWithoutTable = true
        table = []
        buffer.writeInteger(UInt8(0x20))
    }

    mutating func writeHead(_ buffer: inout ByteBuffer) {
        buffer.writeInteger(UInt8(0x88))
        field(31, "content-type", "application/grpc", &buffer)
    }

    mutating func writeOK(_ buffer: inout ByteBuffer) { field(0, "grpc-status", "0", &buffer) }

    /// Writes one header field. `name` is its index in the static table, or 0 if it has none.
    private mutating func field(
        _ name: UInt8, _ text: String, _ value: String, _ buffer: inout ByteBuffer
    ) {
        guard !isWithoutTable else { return Self.literal(text, value, &buffer) }
        if let at = table.firstIndex(of: text) {
            buffer.writeInteger(0x80 | UInt8(truncatingIfNeeded: 61 + table.count - at))
            return
        }
        table.append(text)
        buffer.writeInteger(0x40 | name)
        if name == 0 { Self.text(text, &buffer) }
        Self.text(value, &buffer)
    }

    /// A field that is not added to the table.
    static func literal(_ name: String, _ value: String, _ buffer: inout ByteBuffer) {
        buffer.writeInteger(UInt8(0))
        text(name, &buffer)
        text(value, &buffer)
    }

    /// Writes a string literal (RFC 7541 §5.2) without Huffman coding.
    private static func text(_ text: String, _ buffer: inout ByteBuffer) {
        var length = text.utf8.count
        if length < 127 {
            buffer.writeInteger(UInt8(truncatingIfNeeded: length))
        } else {
            buffer.writeInteger(UInt8(127))
            length -= 127
            while length >= 128 {
                buffer.writeInteger(UInt8(truncatingIfNeeded: length & 127 | 128))
                length >>= 7
            }
            buffer.writeInteger(UInt8(truncatingIfNeeded: length))
        }
        buffer.writeString(text)
    }
}

/// Decodes header blocks. A block that consists of indexed fields means the same until the table changes, so the result
/// for most requests is looked up.
struct RequestFieldsDecoder {
    static let knownMax = 64
    private var decoder: HPACKDecoder
    private var known: [[UInt8]: HPACKHeaders] = [:]

    init() {
        decoder = HPACKDecoder(
            allocator: ByteBufferAllocator(), maxDynamicTableSize: 4096, maxHeaderListSize: HTTP2.headerBlockBytesMax)
    }

    mutating func decode(_ block: ByteBuffer) throws -> HPACKHeaders {
        let isIndexed = block.readableBytesView.allSatisfy { $0 >= 0x80 }
        let key = isIndexed ? Array(block.readableBytesView) : []
        if isIndexed, let found = known[key] { return found }
        var block = block
        let fields: HPACKHeaders
        do { fields = try decoder.decodeHeaders(from: &block) } catch {
            throw HTTP2ConnectionError(.compression, "\(error)")
        }
        if !isIndexed { known = [:] } else if known.count < Self.knownMax { known[key] = fields }
        return fields
    }
}
