// The loop checks the disk's free space once a second, on another thread, since a hanging disk answers late.
import KVCore
import KVDisk
import Logging
import NIOPosix
import Synchronization

extension Replica {
    /// Replaces the configured limit of the state's size.
    package func limitState(toBytes bytesMax: Int) { loop.post(.run { $0?.core.limitState(toBytes: bytesMax) }) }
}

extension ReplicaLoop {
    private static let diskSpaceCheckMilliseconds: Int64 = 1000

    struct DiskSpaceReading: Sendable {
        /// Nil if the disk could not be measured.
        let space: DiskSpace?
    }

    /// Starts a measurement if one is due, unless the check is disabled (a negative threshold). Its result does not
    /// wake the loop, which has a round for each heartbeat anyway.
    func checkDiskSpace(_ now: Int64) {
        if isCheckingDiskSpace, let reading = diskSpaceReading.withLock({ $0.take() }) {
            recordDiskSpace(reading.space)
        }
        guard diskSpaceMonitor.configuredBytes >= 0, !isCheckingDiskSpace,
            now - lastDiskSpaceCheck >= Self.diskSpaceCheckMilliseconds
        else { return }
        (isCheckingDiskSpace, lastDiskSpaceCheck) = (true, now)
        let path = configuration.dataDirectory
        NIOThreadPool.singleton.submit { [self] state in
            guard case .active = state else { return }
            let reading: DiskSpaceReading = DiskSpaceReading(space: DiskSpace(of: path))
            diskSpaceReading.withLock { $0 = reading }
        }
    }

    private func recordDiskSpace(_ space: DiskSpace?) {
        isCheckingDiskSpace = false
        guard let space else { return }
        // The free space inside the database file, which later writes reuse.
        let reusable = stateStore.withLock { $0?.reusableBytes } ?? 0
        let hasChanged = diskSpaceMonitor.update(space, reusableBytes: reusable)
        status.withLock { ($0.diskFreeBytes, $0.isDiskLow) = (space.freeBytes, diskSpaceMonitor.isLow) }
        guard hasChanged else { return }
        core.diskSpaceChanged(isLow: diskSpaceMonitor.isLow)
        let details: Logger.Metadata = [
            "free": "\(space.freeBytes)", "threshold": "\(diskSpaceMonitor.bytesMin(of: space))",
            "freeInDatabase": "\(reusable)",
            "path": "\(configuration.dataDirectory)"
        ]
        guard diskSpaceMonitor.isLow else {
            return configuration.logger.notice("the disk has room again", metadata: details)
        }
        configuration.logger.warning(
            "the disk is nearly full: once a majority of disks is, new writes are refused", metadata: details)
    }
}
