// The frame headers, flags, error codes and limits of HTTP/2 (RFC 9113). No I/O.
import NIOCore

/// RFC 9113 §6.
enum HTTP2FrameType: UInt8 {
    case data = 0, headers = 1, priority = 2, reset = 3, settings = 4, push = 5, ping = 6, goAway = 7
    case windowUpdate = 8, continuation = 9
}

/// RFC 9113 §7.
package enum HTTP2Code: UInt32 {
    case noError = 0, protocolError, internalError, flowControl, settingsTimeout, streamClosed, frameSize
    case refusedStream, cancel, compression, connect, enhanceYourCalm
}

/// An error that ends the connection; the client is sent GOAWAY.
package struct HTTP2ConnectionError: Error {
    package var code: HTTP2Code
    package var reason: String
    init(_ code: HTTP2Code, _ reason: String) {
        self.code = code
        self.reason = reason
    }
}

/// The identifiers in a SETTINGS frame (RFC 9113 §6.5.2).
enum HTTP2SettingID {
    static let headerTableSize: UInt16 = 1
    static let enablePush: UInt16 = 2
    static let maxConcurrentStreams: UInt16 = 3
    static let initialWindowSize: UInt16 = 4
    static let maxFrameSize: UInt16 = 5
    static let maxHeaderListSize: UInt16 = 6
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
    /// The largest frame that the server accepts and sends. Every client must accept this size.
    static let frameBytesMax = 16_384
    static let windowMax = 0x7fff_ffff
    /// The size of every flow-control window until the peer changes it.
    static let initialWindowBytes = 65_535
    /// The size of one setting: a 16-bit identifier and a 32-bit value.
    static let settingBytes = 6
    /// The limit on the CONTINUATION frames of one header block.
    static let continuationsMax = 64
    /// The limit on consecutive empty frames that do not end their stream.
    static let emptyFramesMax = 16
    /// The period in which resets and control frames are counted against their limits.
    static let limitPeriod = TimeAmount.seconds(30)
    static let resetsMax = 20_000
}

/// A frame header: 24 bits of length, 8 of type, 8 of flags, one reserved bit and 31 bits of stream ID.
struct HTTP2FrameHead {
    static let bytes = 9
    var length: Int
    var type: UInt8
    var flags: UInt8
    var stream: UInt32

    /// Reads a frame header without consuming it; nil if it is incomplete.
    init?(_ buffer: ByteBuffer) {
        let start = buffer.readerIndex
        guard let word: UInt32 = buffer.getInteger(at: start), let flags: UInt8 = buffer.getInteger(at: start + 4),
            let stream: UInt32 = buffer.getInteger(at: start + 5)
        else { return nil }
        length = Int(word >> 8)
        type = UInt8(truncatingIfNeeded: word)
        self.flags = flags
        self.stream = stream & 0x7fff_ffff
    }

    func has(_ flag: UInt8) -> Bool { (flags & flag) != 0 }
}

/// The client's settings.
struct HTTP2PeerSettings {
    /// Whether the client has ever asked for a smaller header table than the default.
    var hasSmallTable = false
    /// The send window of a new stream.
    var window = HTTP2.initialWindowBytes

    mutating func set(_ name: UInt16, _ value: UInt32) throws {
        switch name {
        case HTTP2SettingID.headerTableSize: if value < HTTP2FieldEncoder.tableBytesMax { hasSmallTable = true }
        case HTTP2SettingID.initialWindowSize:
            guard value <= UInt32(HTTP2.windowMax) else { throw HTTP2ConnectionError(.flowControl, "initial window") }
            window = Int(value)
        case HTTP2SettingID.enablePush where value > 1: throw HTTP2ConnectionError(.protocolError, "ENABLE_PUSH")
        case HTTP2SettingID.maxFrameSize:
            // Only validated, because the server never sends frames above the smallest allowed value.
            guard (16_384...16_777_215).contains(value) else {
                throw HTTP2ConnectionError(.protocolError, "frame size")
            }
        default: break
        }
    }
}

/// Limits the number of events in a period.
struct HTTP2RateLimit {
    let limit: Int
    private var count = 0
    private var periodStart: NIODeadline

    init(_ limit: Int, now: NIODeadline) {
        self.limit = limit
        periodStart = now
    }

    /// Counts one event and returns whether the limit is exceeded.
    mutating func isExceeded(now: @autoclosure () -> NIODeadline) -> Bool {
        count += 1
        guard count > limit else { return false }
        let now = now()
        guard now - periodStart < HTTP2.limitPeriod else {
            (count, periodStart) = (1, now)
            return false
        }
        return true
    }
}
