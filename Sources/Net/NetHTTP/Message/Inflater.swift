// Decompresses a body that comes in pieces: gzip, zlib, or bare deflate, told apart by the first bytes. Output comes in
// pieces of a fixed size, so that a small input cannot fill the memory. Not safe for several threads at once.
import CDeflate
import NIOCore

/// The compressed data is corrupt, or zlib ran out of memory.
package struct InflateError: Error { package init() {} }

package final class Inflater {
    /// The size of the pieces.
    static let pieceBytesMax = 64 << 10

    private var stream: OpaquePointer?
    private var input = ByteBuffer()

    /// Creates an inflater. It never returns nil; a failure to allocate the zlib stream is thrown by `next`.
    package init?() {
        // The stream is created later, because the format is known only from the first bytes.
        stream = nil
    }

    deinit { tern_zlib_free(stream) }

    package func add(_ bytes: ByteBuffer) { input.writeImmutableBuffer(bytes) }

    /// The next piece; nil when more input is needed.
    package func next() throws(InflateError) -> ByteBuffer? {
        guard let stream = try streamIfReady() else { return nil }
        var output = ByteBuffer()
        var hasFailed = false
        output.writeWithUnsafeMutableBytes(minimumWritableBytes: Self.pieceBytesMax) { freeSpace in
            // `tern_inflate_some` wraps zlib's `inflate`. It sets `consumed` to the input bytes that it read, and
            // returns the bytes that it wrote, or a negative number on failure.
            var consumed = 0
            let produced = input.withUnsafeReadableBytes { bytes in
                tern_inflate_some(
                    stream, bytes.baseAddress, bytes.count, &consumed, freeSpace.baseAddress,
                    min(freeSpace.count, Self.pieceBytesMax))
            }
            input.moveReaderIndex(forwardBy: consumed)
            hasFailed = produced < 0
            return max(0, produced)
        }
        if hasFailed { throw InflateError() }
        if input.readableBytes == 0 { input = ByteBuffer() }
        return output.readableBytes > 0 ? output : nil
    }

    /// Returns the zlib stream, and creates it once two bytes have arrived; nil before that.
    private func streamIfReady() throws(InflateError) -> OpaquePointer? {
        if let stream { return stream }
        guard let first: UInt8 = input.getInteger(at: input.readerIndex), input.readableBytes > 1 else { return nil }
        // 0x1F begins gzip; a zlib header has the method 8 in its low bits; all else is bare deflate.
        let hasHeader = first == 0x1F || (first & 0x0F) == 8
        // The argument 1 selects bare deflate.
        stream = tern_inflate_body_new(hasHeader ? 0 : 1)
        guard let stream else { throw InflateError() }
        return stream
    }
}
