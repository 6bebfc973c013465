// Decides whether the data disk is low on space. The state database never shrinks, so the free space inside the
// database counts as free too. That space counts only up to half of the threshold, because the Raft log cannot use it.
// To avoid flapping, a low disk counts as normal again only at 25 % above the threshold.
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
        self.init(freeBytes: bytes(stats.f_bavail), totalBytes: bytes(stats.f_blocks))
    }
}

/// The threshold, and whether the free space is below it.
package struct DiskSpaceMonitor: Sendable {
    /// The default threshold is 5 % of the file system (1 / `defaultDivisor`), but at most this many bytes.
    static let bytesMinDefault = 256 << 20
    private static let defaultDivisor = 20
    /// The configured threshold in bytes. 0 selects the default; a negative value disables the check.
    let configuredBytes: Int
    package private(set) var isLow = false

    package init(_ configuredBytes: Int) { self.configuredBytes = configuredBytes }

    /// Returns the threshold in bytes for this file system; 0 if the check is disabled.
    package func bytesMin(of space: DiskSpace) -> Int {
        if configuredBytes != 0 { return max(0, configuredBytes) }
        return min(Self.bytesMinDefault, space.totalBytes / Self.defaultDivisor)
    }

    /// Records a measurement and returns whether `isLow` changed. `reusableBytes` is the free space inside the
    /// database.
    package mutating func update(_ space: DiskSpace, reusableBytes: Int) -> Bool {
        let threshold = bytesMin(of: space)
        let countedReusable = min(max(0, reusableBytes), threshold / 2)
        let (available, didOverflow) = space.freeBytes.addingReportingOverflow(countedReusable)
        let wasLow = isLow
        let requiredBytes = wasLow ? threshold &+ threshold / 4 : threshold
        isLow = !didOverflow && threshold > 0 && available < requiredBytes
        return isLow != wasLow
    }
}
