// Reduces resident memory by dropping pages of code and tables, many of which only the startup needed. Only clean
// file-backed pages are dropped, which the kernel reloads on demand.
import CLinux
import Glibc
import System

package enum ProcessMemory {
    static let initialDelay: Duration = .seconds(5)
    static let trimInterval: Duration = .seconds(60)

    /// Limits malloc to two arenas instead of eight per core, and lets it return free memory at their ends to the
    /// system. For processes with few threads that allocate little. Call it before the first thread starts.
    package static func limitMallocArenas() { tern_limit_heaps(2) }

    /// A larger heap is not trimmed: that would block threads that allocate for more than a few milliseconds.
    private static let trimmedHeapBytesMax = 256 << 20

    /// Starts a task that periodically drops clean pages and trims the heap. The heap is trimmed only if it has at
    /// least `freeBytesMin` of free memory.
    package static func startPeriodicTrimming(freeBytesMin: Int) {
        Task.detached(priority: .background) {
            var delay = initialDelay
            while !Task.isCancelled {
                do { try await Task.sleep(for: delay) } catch { return }
                delay = trimInterval
                releaseFilePages()
                if isSmallEnoughToTrim { tern_trim_heaps(trimmedHeapBytesMax, freeBytesMin) }
            }
        }
    }

    /// Whether the heap may be small enough to trim. Asking malloc for its size would walk all free blocks, and block
    /// other threads for a long time in a large process.
    private static var isSmallEnoughToTrim: Bool {
        guard case .success(let text) = Result(catching: { try Files.text("/proc/self/statm") }),
            let residentPages = text.split(separator: " ").dropFirst().first.flatMap({ Int($0) })
        else { return true }
        // Resident memory also includes code and stacks, so allow twice the heap's limit.
        return residentPages * Int(getpagesize()) <= 2 * trimmedHeapBytesMax
    }

    private static func releaseFilePages() {
        guard case .success(let text) = Result(catching: { try Files.text("/proc/self/smaps") }) else { return }
        for range in MemoryMap.cleanFileRanges(text) {
            guard let start = UnsafeMutableRawPointer(bitPattern: range.lowerBound) else { continue }
            madvise(start, Int(range.upperBound - range.lowerBound), Int32(MADV_DONTNEED))
        }
    }
}

/// Reads `/proc/PID/smaps`. No I/O.
package enum MemoryMap {
    /// Returns the read-only file mappings that have no modified pages. Relocated tables are read-only but modified.
    package static func cleanFileRanges(_ smaps: String) -> [Range<UInt>] {
        var ranges: [Range<UInt>] = []
        var candidate: Range<UInt>?
        for line in smaps.split(separator: "\n") {
            let fields = line.split(separator: " ", omittingEmptySubsequences: true)
            guard let first = fields.first else { continue }
            // A mapping is a header line followed by `Name: value` lines. `Anonymous:` counts its modified pages.
            if first.hasSuffix(":") {
                guard let range = candidate, first == "Anonymous:" else { continue }
                if fields.count > 1, fields[1] == "0" { ranges.append(range) }
                candidate = nil
            } else {
                candidate = fileRange(fields)
            }
        }
        return ranges
    }

    /// Parses the header line of a mapping: `start-end permissions offset device inode path`. Returns its address range
    /// if it is a private, read-only mapping of a file.
    private static func fileRange(_ fields: [Substring]) -> Range<UInt>? {
        guard fields.count > 5, fields[5].hasPrefix("/"), fields[1].hasPrefix("r"), fields[1].hasSuffix("p"),
            !fields[1].contains("w")
        else { return nil }
        let bounds = fields[0].split(separator: "-").compactMap { UInt($0, radix: 16) }
        return bounds.count == 2 && bounds[0] < bounds[1] ? bounds[0]..<bounds[1] : nil
    }
}
