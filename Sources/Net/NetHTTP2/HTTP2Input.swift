// The receive buffer of an HTTP/2 connection. Between reads it holds less than one frame. It must release processed
// bytes, because a connection can live long and the client controls where its writes end.
import NIOCore

package struct HTTP2Input {
    private var bytes = ByteBuffer()

    package init() {}

    /// The memory that is held for the received bytes.
    package var capacity: Int { bytes.capacity }

    package mutating func append(_ new: ByteBuffer) { bytes.takeIn(new) }

    /// Releases an empty buffer, so that only parts of it that are still in use keep its memory.
    package mutating func letGo() { if bytes.readableBytes == 0 { bytes = ByteBuffer() } }

    /// The header of the next frame; nil if it is incomplete.
    var head: HTTP2FrameHead? { HTTP2FrameHead(bytes) }

    /// Consumes the next frame and returns its body of `length` bytes; nil if it is incomplete.
    package mutating func body(_ length: Int) -> ByteBuffer? {
        guard bytes.readableBytes >= HTTP2FrameHead.bytes + length else { return nil }
        bytes.moveReaderIndex(forwardBy: HTTP2FrameHead.bytes)
        return bytes.readSlice(length: length)
    }

    /// Consumes the expected bytes and returns true. Returns false if more are needed, and nil if the input differs.
    mutating func take(_ expected: [UInt8]) -> Bool? {
        let count = min(expected.count, bytes.readableBytes)
        guard bytes.readableBytesView.prefix(count).elementsEqual(expected.prefix(count)) else { return nil }
        guard count == expected.count else { return false }
        bytes.moveReaderIndex(forwardBy: count)
        return true
    }
}

extension ByteBuffer {
    /// Adds received bytes after the unread ones. Appending alone would keep all bytes that were ever read.
    package mutating func takeIn(_ new: ByteBuffer) {
        guard readableBytes > 0 else { return self = new }
        discardReadBytes()
        writeImmutableBuffer(new)
    }
}
