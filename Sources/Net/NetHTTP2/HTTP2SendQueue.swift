// The bytes of one stream that wait for the client's flow-control window or for the socket. They are queued by
// reference, because other streams may share them, and are copied once, into frames.
import NIOCore

/// A piece of a response body.
package enum HTTP2BodyPart {
    case buffer(ByteBuffer)
    case array([UInt8])
    /// Bytes that the protocol adds, such as the length of a gRPC message. They are not reported to the sender.
    case framing(ByteBuffer)

    var count: Int {
        switch self {
        case .buffer(let bytes), .framing(let bytes): bytes.readableBytes
        case .array(let bytes): bytes.count
        }
    }

    var isFraming: Bool { if case .framing = self { true } else { false } }

    func write(_ range: Range<Int>, to output: inout ByteBuffer) {
        switch self {
        case .buffer(let bytes), .framing(let bytes):
            bytes.withUnsafeReadableBytes { _ = output.writeBytes(UnsafeRawBufferPointer(rebasing: $0[range])) }
        case .array(let bytes): output.writeBytes(bytes[range])
        }
    }
}

/// A queue of body parts, from which any number of bytes can be removed at a time.
package struct HTTP2SendQueue {
    /// Created on first use, because most responses never wait.
    private var parts: CircularBuffer<HTTP2BodyPart>?
    /// The number of bytes of the first part that were already dequeued.
    private var firstPartOffset = 0
    /// The number of bytes that wait.
    package private(set) var count = 0
    /// The number of bytes that wait, without framing.
    package private(set) var payloadBytes = 0

    package init() {}

    package mutating func append(_ part: HTTP2BodyPart) {
        guard part.count > 0 else { return }
        if parts == nil { parts = CircularBuffer(initialCapacity: 4) }
        parts?.append(part)
        count += part.count
        if !part.isFraming { payloadBytes += part.count }
    }

    /// Moves up to `length` bytes to the output. Returns how many of them are not framing.
    package mutating func dequeue(_ length: Int, _ output: inout ByteBuffer) -> Int {
        var remaining = min(length, count)
        count -= remaining
        var payload = 0
        while remaining > 0, let part = parts?.first {
            let size = min(remaining, part.count - firstPartOffset)
            part.write(firstPartOffset..<(firstPartOffset + size), to: &output)
            remaining -= size
            firstPartOffset += size
            if !part.isFraming { payload += size }
            guard firstPartOffset == part.count else { break }
            firstPartOffset = 0
            parts?.removeFirst()
        }
        payloadBytes -= payload
        return payload
    }
}
