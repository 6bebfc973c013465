// The receive buffer of an HTTP/2 connection. Between reads it holds less than one frame. It must release processed
// bytes, because a connection can live long and the client controls where its writes end.
import NIOCore

package struct HTTP2Input {
    private var bytes = ByteBuffer()

    package init() {}

    /// The memory that is held for the received bytes.
    package var capacity: Int { bytes.capacity }

    package mutating func append(_ new: ByteBuffer) { bytes.compactAndAppend(new) }

    /// Drops the buffer if all of it was read. Its memory is freed once no slice of it is in use.
    package mutating func releaseIfEmpty() { if bytes.readableBytes == 0 { bytes = ByteBuffer() } }

    /// The header of the next frame; nil if it is incomplete.
    var head: HTTP2FrameHead? { HTTP2FrameHead(bytes) }

    /// Consumes the next frame and returns its payload of `length` bytes; nil if it is incomplete.
    package mutating func nextPayload(_ length: Int) -> ByteBuffer? {
        guard bytes.readableBytes >= HTTP2FrameHead.bytes + length else { return nil }
        bytes.moveReaderIndex(forwardBy: HTTP2FrameHead.bytes)
        return bytes.readSlice(length: length)
    }

    enum PrefaceMatch { case complete, incomplete, mismatch }

    /// Compares the input with the client's connection preface, and consumes it once it is complete.
    mutating func consumePreface() -> PrefaceMatch {
        let expected = HTTP2.preface
        let count = min(expected.count, bytes.readableBytes)
        guard bytes.readableBytesView.prefix(count).elementsEqual(expected.prefix(count)) else { return .mismatch }
        guard count == expected.count else { return .incomplete }
        bytes.moveReaderIndex(forwardBy: count)
        return .complete
    }
}

extension ByteBuffer {
    /// Discards the bytes that were read, and appends `new`. Appending alone would keep all bytes that were ever read.
    package mutating func compactAndAppend(_ new: ByteBuffer) {
        guard readableBytes > 0 else { return self = new }
        discardReadBytes()
        writeImmutableBuffer(new)
    }
}
