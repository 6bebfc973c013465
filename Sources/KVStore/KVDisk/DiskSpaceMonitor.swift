// Decides whether the data disk is low on space. Free pages inside the database count as free, and changes that the
// database has yet to store count as used. To avoid flapping, a low disk counts as normal again only at 25 % above the
// threshold.
import Glibc

/// The space of a file system.
package struct DiskSpace: Hashable, Sendable {
    package var freeBytes: Int
    package var totalBytes: Int

    package init(freeBytes: Int, totalBytes: Int) {
        self.freeBytes = freeBytes
        self.totalBytes = totalBytes
    }

    /// Measures the file system of `path`; nil if that fails. Blocks for as long as the disk hangs.
    package init?(of path: String) {
        var stats = statvfs()
        guard statvfs(path, &stats) == 0 else { return nil }
        func bytes(_ blocks: UInt) -> Int {
            Int(clamping: blocks.multipliedReportingOverflow(by: stats.f_frsize).partialValue)
        }
        // Without an inode, the log gets no segment. Some file systems count none.
        let lacksInodes: Bool = stats.f_files > 0 && stats.f_favail == 0
        self.init(freeBytes: lacksInodes ? 0 : bytes(stats.f_bavail), totalBytes: bytes(stats.f_blocks))
    }
}

/// The threshold, and whether the free space is below it.
package struct DiskSpaceMonitor: Sendable {
    /// The default threshold is 5 % of the file system (1 / `defaultDivisor`), but at most this many bytes.
    static let bytesMinDefault = 256 << 20
    private static let defaultDivisor = 20
    /// Larger sizes count as this, so that no sum overflows.
    private static let bytesMax: Int = 1 << 60
    /// The configured threshold in bytes. 0 selects the default; a negative value disables the check.
    package let configuredBytes: Int
    package private(set) var isLow = false
    /// The disk is low, or would be without the free pages of the database, which the Raft log cannot use.
    package private(set) var isTight: Bool = false
    /// How much more may be used while the disk counts as normal; negative if it is too full for that.
    package private(set) var roomBytes: Int = 0

    package init(_ configuredBytes: Int) { self.configuredBytes = configuredBytes }

    /// Returns the threshold in bytes for this file system; 0 if the check is disabled.
    package func bytesMin(of space: DiskSpace) -> Int {
        if configuredBytes != 0 { return max(0, configuredBytes) }
        return min(Self.bytesMinDefault, space.totalBytes / Self.defaultDivisor)
    }

    /// Records a measurement and returns whether `isLow` changed. `reusableBytes` is the free space inside the
    /// database, and `unwrittenBytes` the size of the changes that it lacks.
    package mutating func update(_ space: DiskSpace, reusableBytes: Int, unwrittenBytes: Int = 0) -> Bool {
        func bounded(_ bytes: Int) -> Int { min(max(0, bytes), Self.bytesMax) }
        let threshold: Int = min(bytesMin(of: space), 4 * Self.bytesMax), normal: Int = threshold + threshold / 4
        let available: Int = bounded(space.freeBytes) + bounded(reusableBytes) - bounded(unwrittenBytes)
        let wasLow: Bool = isLow
        isLow = threshold > 0 && available < (wasLow ? normal : threshold)
        isTight = isLow || space.freeBytes < threshold
        roomBytes = available - normal
        return isLow != wasLow
    }
}
