// Allocates the buffer into which a list response is written.
import Glibc
import NIOCore

extension ByteBuffer {
    /// The size of a huge page on x86-64.
    private static let hugePageBytes = 2 << 20

    /// An empty buffer for a list of about `bytes`. A large buffer is fresh memory from the kernel. It asks for huge
    /// pages, because one page fault for every 4 KiB would take a fifth of the list's CPU time.
    package static func forList(bytes: Int) -> ByteBuffer {
        var buffer = ByteBuffer()
        buffer.reserveCapacity(bytes)
        guard bytes > 2 * hugePageBytes else { return buffer }
        buffer.withUnsafeMutableWritableBytes { memory in
            guard let start = memory.baseAddress else { return }
            // Only whole, aligned huge pages within the buffer can be advised.
            let alignmentGap = hugePageBytes - Int(bitPattern: start) % hugePageBytes
            // This is only advice: a kernel without huge pages refuses it, and uses small ones.
            madvise(start + alignmentGap, (bytes - alignmentGap) / hugePageBytes * hugePageBytes, MADV_HUGEPAGE)
        }
        return buffer
    }
}
