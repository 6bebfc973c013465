// Compresses a body with gzip (RFC 1952). It works in chunks, so it needs memory only for the body and its compressed
// form.
import CDeflate
import NIOCore

package enum Gzip {
    private static let pieceBytes = 64 << 10
    /// The fastest level. Higher ones cost several times the CPU time and save only a tenth of the size.
    private static let level: Int32 = 1

    /// Compresses a body; nil if memory is short.
    package static func compress(_ body: ByteBuffer) -> ByteBuffer? {
        guard let stream = tern_gzip_new(level) else { return nil }
        defer { tern_zlib_free(stream) }
        var (input, output) = (body, ByteBuffer())
        // JSON typically shrinks to about an eighth.
        output.reserveCapacity(body.readableBytes / 8)
        while true {
            let length = min(input.readableBytes, pieceBytes)
            let isLast = length == input.readableBytes
            // `tern_gzip_some` wraps zlib's `deflate`. It sets `consumed` to the input bytes that it read, and returns
            // the bytes that it wrote, or a negative number on failure.
            var (consumed, produced) = (0, 0)
            output.writeWithUnsafeMutableBytes(minimumWritableBytes: pieceBytes) { freeSpace in
                produced = input.withUnsafeReadableBytes { bytes in
                    tern_gzip_some(
                        stream, bytes.baseAddress, length, isLast ? 1 : 0, &consumed, freeSpace.baseAddress, pieceBytes)
                }
                return max(0, produced)
            }
            if produced < 0 { return nil }
            input.moveReaderIndex(forwardBy: consumed)
            // zlib has written everything when it no longer fills the output piece.
            if isLast, input.readableBytes == 0, produced < pieceBytes { return output }
        }
    }
}
