// The send queue of one gRPC stream, for messages that wait for the client's flow-control window or for the socket.
// Messages are queued by reference, because other calls may share their bytes, and are copied once, into frames.
import NIOCore

/// Messages in order, taken in pieces of any length.
package struct GRPCSendQueue {
    private enum Item {
        case message(GRPCServerMessage)
        /// Bytes without the head of a gRPC message, for other protocols.
        case plain([UInt8])

        /// The length on the wire.
        var length: Int {
            switch self {
            case .message(let message): message.count + GRPCServerMessage.headBytes
            case .plain(let bytes): bytes.count
            }
        }
        /// The length that the sender counts.
        var count: Int {
            if case .message(let message) = self { message.count } else { 0 }
        }
    }
    private var items = CircularBuffer<Item>()
    private var sentOfFirst = 0
    /// The number of bytes that are waiting to be sent.
    package private(set) var count = 0
    /// The total number of bytes copied, as a measure of the work done.
    package private(set) var copiedBytes = 0

    package init() {}

    package mutating func append(_ message: GRPCServerMessage) { append(.message(message)) }
    package mutating func append(plain bytes: [UInt8]) { append(.plain(bytes)) }

    private mutating func append(_ item: Item) {
        items.append(item)
        count += item.length
    }

    /// Moves up to `length` waiting bytes to the output; returns the size of the messages that are complete with them,
    /// without their heads.
    package mutating func take(_ length: Int, _ output: inout ByteBuffer) -> Int {
        var left = min(length, count)
        count -= left
        copiedBytes += left
        var whole = 0
        while let item = items.first {
            let part = min(left, item.length - sentOfFirst)
            write(item, part, &output)
            left -= part
            sentOfFirst += part
            guard sentOfFirst == item.length else { break }
            whole += item.count
            sentOfFirst = 0
            items.removeFirst()
        }
        return whole
    }

    private func write(_ item: Item, _ part: Int, _ output: inout ByteBuffer) {
        switch item {
        case .message(let message): message.write(from: sentOfFirst, part, &output)
        case .plain(let bytes): output.writeBytes(bytes[sentOfFirst..<sentOfFirst + part])
        }
    }
}

extension GRPCServerMessage {
    static let headBytes = 5

    /// The head and the message.
    func writeWhole(_ buffer: inout ByteBuffer) {
        writeHead(&buffer)
        write(&buffer)
    }

    private func writeHead(_ buffer: inout ByteBuffer) {
        buffer.writeMultipleIntegers(UInt8(0), UInt32(truncatingIfNeeded: count))
    }

    /// A part of the head and the message.
    func write(from start: Int, _ length: Int, _ buffer: inout ByteBuffer) {
        var (at, left) = (start, length)
        if at < Self.headBytes {
            var head = ByteBuffer()
            writeHead(&head)
            Self.copy(head.readableBytesView, &at, 0, &left, &buffer)
        }
        if left > 0, at < Self.headBytes + bytes.count { Self.copy(bytes, &at, Self.headBytes, &left, &buffer) }
        guard left > 0 else { return }
        var own = ByteBuffer()
        writeOwn(&own)
        Self.copy(own.readableBytesView, &at, Self.headBytes + bytes.count, &left, &buffer)
    }

    /// Copies the bytes from `at` on, at most `left`, from a segment that begins at `base`.
    private static func copy<Segment: RandomAccessCollection<UInt8>>(
        _ segment: Segment, _ at: inout Int, _ base: Int, _ left: inout Int, _ buffer: inout ByteBuffer
    ) {
        let part = segment.dropFirst(at - base).prefix(left)
        buffer.writeBytes(part)
        at += part.count
        left -= part.count
    }
}
