// Encodes and decodes WebSocket frames (RFC 6455 §5), and reassembles fragmented messages. No I/O. It
// must never hold more than `messageBytesMax` and never trap: every length comes from the peer.
import NIOCore

/// The reason why this side closed a WebSocket. The raw value is the close code.
enum WebSocketError: UInt16, Error { case protocolError = 1002, tooLarge = 1009 }

enum WebSocketEvent: Equatable {
    case message(ByteBuffer, isText: Bool)
    case ping(ByteBuffer)
    case pong
    case close(code: UInt16)
}

enum WebSocketRole: Sendable { case client, server }

enum WebSocketOpcode: UInt8 { case continuation = 0, text = 1, binary = 2, close = 8, ping = 9, pong = 10 }

/// The bits and special values of the first two bytes of a frame (RFC 6455 §5.2).
private enum FrameBits {
    // The first byte.
    static let isFinal: UInt8 = 0x80
    static let reserved: UInt8 = 0x70
    static let opcode: UInt8 = 0x0F
    // The second byte.
    static let isMasked: UInt8 = 0x80
    static let length: UInt8 = 0x7F
    /// The longest payload whose length fits into the second byte. It is also the limit for control frames.
    static let shortLengthMax = 125
    static let lengthFollowsIn16Bits: UInt8 = 126
    static let lengthFollowsIn64Bits: UInt8 = 127
}

/// The close codes (RFC 6455 §7.4.1) that are not errors of the peer.
enum WebSocketCloseCode {
    static let normal: UInt16 = 1000
    /// The close frame had no code. This value is never sent.
    static let noStatus: UInt16 = 1005
    /// The connection ended without a close frame. This value is never sent.
    static let connectionLost: UInt16 = 1006
}

struct WebSocketDecoder {
    /// The role of this end, which receives the frames.
    let role: WebSocketRole
    let messageBytesMax: Int
    private var input = ByteBuffer()
    /// The fragments so far of a message that is not complete.
    private var message: (opcode: WebSocketOpcode, bytes: ByteBuffer)?

    init(role: WebSocketRole, messageBytesMax: Int) {
        self.role = role
        self.messageBytesMax = messageBytesMax
    }

    private struct Header { var isFinal: Bool; var opcode: WebSocketOpcode; var length: Int; var mask: UInt32? }

    mutating func feed(_ bytes: ByteBuffer) throws(WebSocketError) -> [WebSocketEvent] {
        if input.readableBytes == 0 { input = bytes } else { input.writeImmutableBuffer(bytes) }
        var events: [WebSocketEvent] = []
        while let (header, size) = try readHeader() {
            guard input.readableBytes - size >= header.length else { break }
            input.moveReaderIndex(forwardBy: size)
            guard var payload = input.readSlice(length: header.length) else { break }
            if let mask = header.mask { applyMask(&payload, mask) }
            if let event = try process(header, payload) { events.append(event) }
        }
        if input.readableBytes == 0 { input = ByteBuffer() } else { input.discardReadBytes() }
        return events
    }

    /// Parses the next frame header without consuming it; nil if it is incomplete. `size` is its length in bytes.
    private func readHeader() throws(WebSocketError) -> (Header, size: Int)? {
        let start = input.readerIndex
        guard let first: UInt8 = input.getInteger(at: start), let second: UInt8 = input.getInteger(at: start + 1) else {
            return nil
        }
        guard (first & FrameBits.reserved) == 0, let opcode = WebSocketOpcode(rawValue: first & FrameBits.opcode) else {
            throw .protocolError
        }
        let isFinal = (first & FrameBits.isFinal) != 0
        let isMasked = (second & FrameBits.isMasked) != 0
        // Clients must mask their frames, and servers must not.
        guard isMasked == (role == .server) else { throw .protocolError }
        var size = 2
        let shortLength = second & FrameBits.length
        var length = UInt64(shortLength)
        if shortLength == FrameBits.lengthFollowsIn16Bits {
            guard let extendedLength: UInt16 = input.getInteger(at: start + 2) else { return nil }
            (length, size) = (UInt64(extendedLength), 4)
        } else if shortLength == FrameBits.lengthFollowsIn64Bits {
            guard let extendedLength: UInt64 = input.getInteger(at: start + 2) else { return nil }
            (length, size) = (extendedLength, 10)
        }
        guard length <= UInt64(messageBytesMax) else { throw .tooLarge }
        let isControlFrame = opcode.rawValue >= WebSocketOpcode.close.rawValue
        if isControlFrame && (length > UInt64(FrameBits.shortLengthMax) || !isFinal) { throw .protocolError }
        var mask: UInt32?
        if isMasked {
            guard let key: UInt32 = input.getInteger(at: start + size) else { return nil }
            (mask, size) = (key, size + 4)
        }
        return (Header(isFinal: isFinal, opcode: opcode, length: Int(length), mask: mask), size)
    }

    /// Handles one frame. Returns nil for a fragment that does not complete its message.
    private mutating func process(_ header: Header, _ payload: ByteBuffer) throws(WebSocketError) -> WebSocketEvent? {
        switch header.opcode {
        case .ping: return .ping(payload)
        case .pong: return .pong
        case .close: return .close(code: payload.getInteger(at: payload.readerIndex) ?? WebSocketCloseCode.noStatus)
        case .text, .binary:
            guard message == nil else { throw .protocolError }
            if header.isFinal { return .message(payload, isText: header.opcode == .text) }
            message = (header.opcode, payload)
        case .continuation:
            guard var assembled = message else { throw .protocolError }
            guard assembled.bytes.readableBytes + payload.readableBytes <= messageBytesMax else { throw .tooLarge }
            message = nil
            assembled.bytes.writeImmutableBuffer(payload)
            if header.isFinal { return .message(assembled.bytes, isText: assembled.opcode == .text) }
            message = assembled
        }
        return nil
    }
}

/// XORs the payload with the four mask bytes, eight bytes at a time. The same operation masks and unmasks.
func applyMask(_ payload: inout ByteBuffer, _ mask: UInt32) {
    let doubledMask = ((UInt64(mask) << 32) | UInt64(mask)).bigEndian
    payload.withUnsafeMutableReadableBytes { bytes in
        let words = bytes.count / 8
        for word in 0..<words {
            let value = bytes.loadUnaligned(fromByteOffset: word * 8, as: UInt64.self) ^ doubledMask
            bytes.storeBytes(of: value, toByteOffset: word * 8, as: UInt64.self)
        }
        for index in (words * 8)..<bytes.count {
            bytes[index] ^= UInt8(truncatingIfNeeded: mask >> (24 - 8 * UInt32(index % 4)))
        }
    }
}

/// Encodes an unfragmented frame. Only clients pass a `mask`.
func encodeWebSocketFrame(_ opcode: WebSocketOpcode, _ payload: ByteBuffer, mask: UInt32?) -> ByteBuffer {
    let length = payload.readableBytes
    var frame = ByteBuffer()
    let headerBytesMax = 14
    frame.reserveCapacity(length + headerBytesMax)
    frame.writeInteger(FrameBits.isFinal | opcode.rawValue)
    let maskBit: UInt8 = mask == nil ? 0 : FrameBits.isMasked
    if length <= FrameBits.shortLengthMax {
        frame.writeInteger(maskBit | UInt8(length))
    } else if length <= Int(UInt16.max) {
        frame.writeInteger(maskBit | FrameBits.lengthFollowsIn16Bits)
        frame.writeInteger(UInt16(length))
    } else {
        frame.writeInteger(maskBit | FrameBits.lengthFollowsIn64Bits)
        frame.writeInteger(UInt64(length))
    }
    guard let mask else {
        frame.writeImmutableBuffer(payload)
        return frame
    }
    frame.writeInteger(mask)
    var masked = payload
    applyMask(&masked, mask)
    frame.writeImmutableBuffer(masked)
    return frame
}
