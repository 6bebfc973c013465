// Encodes and decodes SPDY/3.1 frames (draft 3.1 §2). No I/O. Header blocks stay compressed
// here. It must never trap on what the peer sends.
import NIOCore

/// One frame. `isLast` is the FIN flag, and `block` a compressed header block. Unused kinds are `.other`.
enum SPDYFrame: Equatable {
    case data(stream: UInt32, isLast: Bool, ByteBuffer)
    case synStream(stream: UInt32, isLast: Bool, block: ByteBuffer)
    case synReply(stream: UInt32, isLast: Bool, block: ByteBuffer)
    case headers(stream: UInt32, isLast: Bool, block: ByteBuffer)
    case reset(stream: UInt32, status: UInt32)
    case settings([(id: UInt32, value: UInt32)])
    case ping(id: UInt32)
    case goAway(lastStream: UInt32)
    case windowUpdate(stream: UInt32, delta: UInt32)
    case other(kind: UInt16)

    /// Compares the descriptions, because the tuples in `settings` prevent a synthesized `==`.
    static func == (a: SPDYFrame, b: SPDYFrame) -> Bool { "\(a)" == "\(b)" }
}

/// Why a byte stream is not SPDY.
enum SPDYFrameError: Error { case malformed, tooLarge }

/// The type numbers of control frames.
private enum ControlKind {
    static let synStream: UInt16 = 1
    static let synReply: UInt16 = 2
    static let reset: UInt16 = 3
    static let settings: UInt16 = 4
    /// Unused since SPDY/3.
    static let noop: UInt16 = 5
    static let ping: UInt16 = 6
    static let goAway: UInt16 = 7
    static let headers: UInt16 = 8
    static let windowUpdate: UInt16 = 9
}

/// A frame header is two 32-bit words. The first is a data frame's stream ID, or the control bit, the version (15 bits)
/// and the type (16 bits). The second is the flags (8 bits) and the payload's length (24 bits).
private enum FrameLayout {
    static let headerBytes = 8
    static let controlBit: UInt32 = 0x8000_0000
    static let version: UInt32 = 3
    /// The first 16 bits of every control frame.
    static let controlBitAndVersion: UInt16 = 0x8003
    static let finFlag: UInt32 = 0x0100_0000
    static let low24Bits: UInt32 = 0x00FF_FFFF
    static let low31Bits: UInt32 = 0x7FFF_FFFF
}

struct SPDYDecoder {
    static let frameBytesMax = 1 << 20
    private var input = ByteBuffer()

    mutating func feed(_ bytes: ByteBuffer) {
        if input.readableBytes == 0 {
            input = bytes
        } else {
            input.discardReadBytes()
            input.writeImmutableBuffer(bytes)
        }
    }

    mutating func next() throws(SPDYFrameError) -> SPDYFrame? {
        guard let first: UInt32 = input.getInteger(at: input.readerIndex),
            let second: UInt32 = input.getInteger(at: input.readerIndex + 4)
        else { return nil }
        let length = Int(second & FrameLayout.low24Bits)
        guard length <= Self.frameBytesMax else { throw .tooLarge }
        guard input.readableBytes >= FrameLayout.headerBytes + length else { return nil }
        input.moveReaderIndex(forwardBy: FrameLayout.headerBytes)
        guard var payload = input.readSlice(length: length) else { return nil }
        let isLast = (second & FrameLayout.finFlag) != 0
        if (first & FrameLayout.controlBit) == 0 { return .data(stream: first, isLast: isLast, payload) }
        let version = (first & FrameLayout.low31Bits) >> 16
        guard version == FrameLayout.version else { throw .malformed }
        guard let frame = Self.decodeControl(UInt16(first & 0xFFFF), isLast, &payload) else { throw .malformed }
        return frame
    }

    /// Decodes the payload of a control frame; nil if it is malformed.
    private static func decodeControl(_ kind: UInt16, _ isLast: Bool, _ payload: inout ByteBuffer) -> SPDYFrame? {
        if kind == ControlKind.settings { return settings(&payload) }
        if kind == ControlKind.noop || kind > ControlKind.windowUpdate { return .other(kind: kind) }
        guard let id: UInt32 = payload.readInteger() else { return nil }
        let stream = id & FrameLayout.low31Bits
        switch kind {
        case ControlKind.synStream:
            // Skips the associated stream ID, the priority and the slot.
            guard payload.readBytes(length: 6) != nil else { return nil }
            return .synStream(stream: stream, isLast: isLast, block: payload)
        case ControlKind.synReply: return .synReply(stream: stream, isLast: isLast, block: payload)
        case ControlKind.headers: return .headers(stream: stream, isLast: isLast, block: payload)
        case ControlKind.reset: return payload.readInteger().map { .reset(stream: stream, status: $0) }
        case ControlKind.ping: return .ping(id: id)
        case ControlKind.goAway: return .goAway(lastStream: stream)
        case ControlKind.windowUpdate:
            return payload.readInteger().map { .windowUpdate(stream: stream, delta: $0 & FrameLayout.low31Bits) }
        default: return .other(kind: kind)
        }
    }

    private static func settings(_ payload: inout ByteBuffer) -> SPDYFrame? {
        // Each setting has 8 bytes: flags, a 24-bit ID and a 32-bit value.
        guard let count: UInt32 = payload.readInteger(), Int(count) * 8 == payload.readableBytes else { return nil }
        var entries: [(id: UInt32, value: UInt32)] = []
        while let id: UInt32 = payload.readInteger(), let value: UInt32 = payload.readInteger() {
            entries.append((id & FrameLayout.low24Bits, value))
        }
        return .settings(entries)
    }
}

extension ByteBuffer {
    /// Skips one frame; nil if it is incomplete. Returns the stream of a data frame, and 0 for a control frame.
    mutating func skipSPDYFrame() -> UInt32? {
        guard let first: UInt32 = getInteger(at: readerIndex), let second: UInt32 = getInteger(at: readerIndex + 4)
        else { return nil }
        let length = FrameLayout.headerBytes + Int(second & FrameLayout.low24Bits)
        guard readableBytes >= length else { return nil }
        moveReaderIndex(forwardBy: length)
        return (first & FrameLayout.controlBit) == 0 ? first : 0
    }

    mutating func writeSPDY(_ frame: SPDYFrame) {
        switch frame {
        case .data(let stream, let isLast, let bytes):
            writeInteger(stream)
            writeInteger((isLast ? FrameLayout.finFlag : 0) | UInt32(bytes.readableBytes))
            writeImmutableBuffer(bytes)
        case .synStream(let stream, let isLast, let block):
            // The ID is followed by an associated stream ID (none), and the priority and slot (0): 10 bytes in all.
            writeControl(ControlKind.synStream, isLast: isLast, length: 10 + block.readableBytes)
            writeMultipleIntegers(stream, UInt32(0), UInt16(0))
            writeImmutableBuffer(block)
        case .synReply(let stream, let isLast, let block): writeBlock(ControlKind.synReply, stream, isLast, block)
        case .headers(let stream, let isLast, let block): writeBlock(ControlKind.headers, stream, isLast, block)
        case .reset(let stream, let status):
            writeControl(ControlKind.reset, isLast: false, length: 8)
            writeMultipleIntegers(stream, status)
        case .settings(let entries):
            writeControl(ControlKind.settings, isLast: false, length: 4 + 8 * entries.count)
            writeInteger(UInt32(entries.count))
            for entry in entries { writeMultipleIntegers(entry.id, entry.value) }
        case .ping(let id):
            writeControl(ControlKind.ping, isLast: false, length: 4)
            writeInteger(id)
        case .goAway(let last):
            writeControl(ControlKind.goAway, isLast: false, length: 8)
            writeMultipleIntegers(last, UInt32(0))
        case .windowUpdate(let stream, let delta):
            writeControl(ControlKind.windowUpdate, isLast: false, length: 8)
            writeMultipleIntegers(stream, delta)
        case .other: break
        }
    }

    private mutating func writeControl(_ kind: UInt16, isLast: Bool, length: Int) {
        let flags: UInt32 = isLast ? FrameLayout.finFlag : 0
        writeMultipleIntegers(FrameLayout.controlBitAndVersion, kind, flags | UInt32(length))
    }

    private mutating func writeBlock(_ kind: UInt16, _ stream: UInt32, _ isLast: Bool, _ block: ByteBuffer) {
        writeControl(kind, isLast: isLast, length: 4 + block.readableBytes)
        writeInteger(stream)
        writeImmutableBuffer(block)
    }
}
