// Reduces resident memory. It releases the free pages of the heap, and drops pages of code and tables, many of which
// only the startup needed. Of those only clean file-backed pages are dropped, which the kernel reloads on demand.
import CLinux
import Glibc
import System

package enum ProcessMemory {
    static let initialDelay: Duration = .seconds(5)
    static let trimInterval: Duration = .seconds(60)

    /// Limits malloc to two arenas instead of eight per core, and lets it return free memory at their ends to the
    /// system. For processes with few threads that allocate little. Call it before the first thread starts.
    package static func limitMallocArenas() { tern_limit_heaps(2) }

    /// A larger process releases its heap in steps. At once, it would block the threads that allocate for too long.
    private static let trimmedAtOnceBytesMax = 256 << 20

    /// Starts a task that periodically drops clean pages and trims the heap. The heap is trimmed only if it has at
    /// least `freeBytesMin` of free memory.
    package static func startPeriodicTrimming(freeBytesMin: Int) {
        Task.detached(priority: .background) {
            var delay = initialDelay
            while !Task.isCancelled {
                do { try await Task.sleep(for: delay) } catch { return }
                delay = trimInterval
                releaseFilePages()
                if !isSmallEnoughToTrim { await HeapRelease.run() }
                if isSmallEnoughToTrim { tern_trim_heaps(.max, freeBytesMin) }
            }
        }
    }

    /// Asking malloc for the heap's size would walk all free blocks, and block other threads in a large process.
    private static var isSmallEnoughToTrim: Bool {
        (pages?.resident ?? 0) * Int(getpagesize()) <= trimmedAtOnceBytesMax
    }

    /// The numbers of this process's resident pages, and of those that are mapped for data; nil without `/proc`.
    static var pages: (resident: Int, mapped: Int)? {
        guard case .success(let text) = Result(catching: { try Files.text("/proc/self/statm") }) else { return nil }
        let fields: [Int] = text.split(whereSeparator: \.isWhitespace).compactMap { Int($0) }
        return fields.count > 5 ? (fields[1], fields[5]) : nil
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
