// The loop checks the disk's free space once a second, and sooner under many writes, which could otherwise use up the
// reserve in between. It does so on another thread, since a hanging disk answers late.
import KVCore
import KVDisk
import Logging
import NIOPosix
import Raft
import Synchronization

extension Replica {
    /// Replaces the configured limit of the state's size.
    package func limitState(toBytes bytesMax: Int) { loop.post(.run { $0?.core.limitState(toBytes: bytesMax) }) }
}

extension ReplicaLoop {
    private static let diskSpaceCheckMilliseconds: Int64 = 1000
    private static let diskSpaceCheckBytes: Int = SpaceBudget.stepBytesDefault / 2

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
        guard diskSpaceMonitor.configuredBytes >= 0, !isCheckingDiskSpace else { return }
        // The path then leads to another disk.
        if case .unmounted? = fileWatch.trouble { return }
        let changedBytes: Int = readCore { $0.state.historySizes.totalBytes }
        guard
            now - lastDiskSpaceCheck.time >= Self.diskSpaceCheckMilliseconds
                || changedBytes - lastDiskSpaceCheck.changedBytes >= Self.diskSpaceCheckBytes
        else { return }
        (isCheckingDiskSpace, lastDiskSpaceCheck) = (true, (now, changedBytes))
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
        let unwritten: Int = core.state.unsavedBytes + (stateWriter?.unwrittenBytes ?? 0)
        let hasChanged = diskSpaceMonitor.update(space, reusableBytes: reusable, unwrittenBytes: unwritten)
        core.diskMeasured(roomBytes: diskSpaceMonitor.roomBytes, isTight: diskSpaceMonitor.isTight)
        logWriter?.note(followsLeader: ![nil, configuration.id].contains(core.raft.leader))
        status.withLock { status in
            (status.diskFreeBytes, status.diskTotalBytes) = (space.freeBytes, space.totalBytes)
            (status.isDiskLow, status.isHistoryShort) = (diskSpaceMonitor.isLow, core.isHistoryShort)
        }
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
            "the disk is nearly full: once the disks of a quorum are, new writes are refused", metadata: details)
    }
}
