// The resource usage of a cgroup in one form for v1 and v2, and helpers that read cgroup files. A missing file is not
// an error, because controllers differ between machines. A file that cannot be read is one: its figures are not 0.
import Glibc
import System

/// The resource usage of a cgroup. Counters accumulate from its creation.
package struct CgroupUsage: Sendable, Equatable {
    package struct Disk: Sendable, Equatable {
        /// The device number, `major:minor`.
        package var device: String
        package var readBytes: Int64 = 0
        package var writtenBytes: Int64 = 0
        package var reads: Int64 = 0
        package var writes: Int64 = 0
        package init(device: String) { self.device = device }
    }

    package var cpuNanoseconds: Int64 = 0
    package var userNanoseconds: Int64 = 0
    package var systemNanoseconds: Int64 = 0
    /// The CFS quota periods in which the cgroup was runnable.
    package var periods: Int64 = 0
    package var throttledPeriods: Int64 = 0
    package var throttledNanoseconds: Int64 = 0
    package var memoryBytes: Int64 = 0
    package var peakMemoryBytes: Int64 = 0
    package var residentBytes: Int64 = 0
    package var cacheBytes: Int64 = 0
    package var mappedBytes: Int64 = 0
    package var swapBytes: Int64 = 0
    package var kernelBytes: Int64 = 0
    package var activeFileBytes: Int64 = 0
    package var inactiveFileBytes: Int64 = 0
    /// How often the memory limit was hit.
    package var memoryFailures: Int64 = 0
    package var outOfMemoryKills: Int64 = 0
    package var pageFaults: Int64 = 0
    package var majorPageFaults: Int64 = 0
    package var processes: Int64 = 0
    package var disks: [Disk] = []
    /// The pressure stall figures; nil where the kernel does not measure them.
    package var cpuPressure: CgroupPressure?
    package var memoryPressure: CgroupPressure?
    package var diskPressure: CgroupPressure?

    package init() {}

    /// The working set, as Kubernetes defines it: the memory in use minus the inactive page cache.
    package var workingSetBytes: Int64 { max(0, memoryBytes &- inactiveFileBytes) }
}

enum CgroupFile {
    private static let bytesMax = 64 << 10

    /// The errors of a cgroup that has just been removed, and of a figure that this kernel does not keep.
    private static let absent: [Int32] = [ENODEV, EOPNOTSUPP, EINVAL]

    private static func text(_ path: String) throws(FileError) -> String? {
        do throws(FileError) { return try Files.text(path, limit: bytesMax) } catch {
            guard error.isMissing || absent.contains(error.code) else { throw error }
            return nil
        }
    }

    static func pressure(_ path: String) throws(FileError) -> CgroupPressure? {
        try text(path).flatMap { CgroupPressure($0) }
    }

    static func number(_ path: String) throws(FileError) -> Int64? {
        try text(path).flatMap { Int64($0.prefix { $0 != "\n" }) }
    }

    /// Returns each line of a file, split into words.
    static func lines(_ path: String) throws(FileError) -> [[Substring]] {
        try (text(path) ?? "").split(separator: "\n").map { $0.split(separator: " ") }
    }

    /// Parses a file with lines of the form `name value`.
    static func table(_ path: String) throws(FileError) -> [String: Int64] {
        var table: [String: Int64] = [:]
        for line in try lines(path) where line.count == 2 { table[String(line[0])] = Int64(line[1]) }
        return table
    }
}
