// Reduces resident memory by dropping pages of code and tables, many of which only the startup needed. Only clean
// file-backed pages are dropped, which the kernel reloads on demand.
import CLinux
import Glibc

package enum ProcessMemory {
    static let firstAfter: Duration = .seconds(5)
    static let every: Duration = .seconds(60)

    /// Limits malloc to two arenas instead of eight per core, and lets it return free memory at their ends to the
    /// system. For processes with few threads that allocate little. Call it before the first thread starts.
    package static func limitHeaps() { tern_limit_heaps(2) }

    /// A larger heap is not trimmed: that would block threads that allocate for more than a few milliseconds.
    private static let trimmedHeapBytesMax = 256 << 20

    /// Starts a task that periodically drops clean pages and trims the heap. The heap is trimmed only if it has at
    /// least `freeBytesMin` of free memory.
    package static func keepSmall(freeBytesMin: Int) {
        Task.detached(priority: .background) {
            var pause = firstAfter
            while !Task.isCancelled {
                do { try await Task.sleep(for: pause) } catch { return }
                pause = every
                releaseFilePages()
                if isSmall { tern_trim_heaps(trimmedHeapBytesMax, freeBytesMin) }
            }
        }
    }

    /// Whether the heap may be small enough to trim. Asking malloc for its size would walk all free blocks, and block
    /// other threads for a long time in a large process.
    private static var isSmall: Bool {
        guard case .success(let text) = Result(catching: { try Files.text("/proc/self/statm") }),
            let residentPages = text.split(separator: " ").dropFirst().first.flatMap({ Int($0) })
        else { return true }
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
        var found: [Range<UInt>] = []
        var candidate: Range<UInt>?
        for line in smaps.split(separator: "\n") {
            let words = line.split(separator: " ", omittingEmptySubsequences: true)
            guard let first = words.first else { continue }
            if first.hasSuffix(":") {
                guard let range = candidate, first == "Anonymous:" else { continue }
                if words.count > 1, words[1] == "0" { found.append(range) }
                candidate = nil
            } else {
                candidate = fileRange(words)
            }
        }
        return found
    }

    private static func fileRange(_ words: [Substring]) -> Range<UInt>? {
        guard words.count > 5, words[5].hasPrefix("/"), words[1].hasPrefix("r"), words[1].hasSuffix("p"),
            !words[1].contains("w")
        else { return nil }
        let ends = words[0].split(separator: "-").compactMap { UInt($0, radix: 16) }
        return ends.count == 2 && ends[0] < ends[1] ? ends[0]..<ends[1] : nil
    }
}
