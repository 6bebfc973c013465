// Periodic work: rotates logs, removes unused images that this kubelet pulled to make room, and removes leftovers of
// its pods from the disk. It never touches images and pods of others, the sandbox image, or anything in use.
import API
import CRI
import Logging
import NodeHost
import PodStorage
import Pods
import System

package final class Housekeeping: Sendable {
    private let executor: PodExecutor
    private let loop: KubeletLoop
    private let logger: Logger
    private let rotation: LogRotation

    package init(executor: PodExecutor, loop: KubeletLoop, logger: Logger) {
        self.executor = executor
        self.loop = loop
        self.logger = logger
        let configuration = executor.configuration
        rotation = LogRotation(
            runtime: executor.runtime, bytesMax: configuration.limits.containerLogBytesMax,
            filesMax: configuration.limits.containerLogFilesMax, logger: logger)
    }

    /// Runs until the task is cancelled.
    package func run() async {
        var round = 0
        while !Task.isCancelled {
            do { try await Task.sleep(for: .nanoseconds(executor.configuration.housekeepingEvery)) } catch { return }
            round += 1
            await rotateLogs()
            await shareCPU()
            if round % 6 == 1 { await removeLeftovers() }
            if round % 30 == 0 { await collectImages() }
        }
    }

    /// Updates the CPU shares of the QoS cgroups. It retries after a failure, and costs nothing if they are up to date.
    private func shareCPU() async {
        guard let burstable = await loop.ask({ $0.knowsWhatRuns ? $0.burstableMilliCPU : nil }) ?? nil else { return }
        await executor.shareCPU(burstable: burstable)
    }

    private func rotateLogs() async {
        let running = await loop.ask { pods in
            pods.uids.flatMap { pods.life($0)?.containers ?? [] }.compactMap { $0.isRunning ? $0.current?.status : nil }
        }
        for status in running ?? [] { await rotation.rotate(status, now: Clock.now()) }
    }

    // MARK: images

    /// Makes room when the images' disk is fuller than the upper limit, down to the lower one.
    package func collectImages(disk: @Sendable (String) -> Disk? = Disk.read) async {
        let configuration = executor.configuration
        let limits = configuration.limits
        do throws(RuntimeError) {
            let mountpoint =
                try await executor.runtime.imageFilesystems().first?.mountpoint ?? configuration.rootDirectory
            guard let found = disk(mountpoint), found.usedPercent >= limits.imageGCHighPercent else { return }
            _ = try await removeImages { disk(mountpoint)?.usedPercent ?? 0 > limits.imageGCLowPercent }
        } catch {
            logger.warning("images are not collected", metadata: ["error": "\(error)"])
        }
    }

    /// Removes all unused images, regardless of free space. Returns whether it removed any.
    func removeUnusedImages() async -> Bool {
        do throws(RuntimeError) { return try await removeImages { true } } catch {
            logger.warning("images are not collected", metadata: ["error": "\(error)"])
            return false
        }
    }

    /// Removes unused images for as long as more space is needed. Returns whether it removed any.
    private func removeImages(while needsRoom: () -> Bool) async throws(RuntimeError) -> Bool {
        var isAnyGone = false
        try await executor.images.collect { remove throws(RuntimeError) in
            let used = try await usedImages()
            for image in try await executor.runtime.images() where isUnused(image, used) {
                guard needsRoom() else { return }
                if try await remove(image) { isAnyGone = true }
            }
        }
        return isAnyGone
    }

    /// The images that containers were created from, and those that living pods use as volumes.
    private func usedImages() async throws(RuntimeError) -> Set<String> {
        var used = Set(try await executor.runtime.containers().map(\.imageReference))
        let shown = await loop.ask { pods in
            pods.uids.compactMap { pods.life($0) }.filter { !$0.isGone }.flatMap { life in
                (life.pod["spec", "volumes"]?.elements ?? []).compactMap { $0["image", "reference"]?.string }
            }
        }
        for reference in Set(shown ?? []) {
            if let image = try await executor.runtime.image(reference) { used.insert(image.id) }
        }
        return used
    }

    private func isUnused(_ image: Image, _ used: Set<String>) -> Bool {
        let names = [image.id] + image.tags + image.digests
        return !image.isPinned && executor.images.wasPulledHere(image.id) && !names.contains { used.contains($0) }
            && !image.tags.contains(executor.configuration.sandboxImage)
    }

    // MARK: leftovers

    /// Directories and groups of this kubelet's pods that neither the API nor the runtime has.
    package func removeLeftovers() async {
        do {
            // The records are read first: a pod that comes while the other two answer is not among them.
            let recorded = try executor.records.uids()
            // A static pod returns with the same uid; it waits while its leftovers are removed.
            guard let ended = await loop.change({ $0.holdBack(recorded) }) ?? nil else { return }
            await removeLeftovers(of: ended)
            _ = await loop.change { $0.letGo(ended) }
            await executor.driverVolumes.releaseUnused()
            await executor.removeOldGroups()
        } catch {
            logger.warning("leftovers of pods stay", metadata: ["error": "\(error)"])
        }
    }

    private func removeLeftovers(of ended: [String]) async {
        do throws(RuntimeError) {
            let living = Set(try await executor.runtime.sandboxes().map(\.metadata.uid))
            for uid in ended where !living.contains(uid) {
                do {
                    try await executor.imageMounts.release(uid: uid)
                    try await executor.driverVolumes.release(uid: uid)
                    try await removeLeftovers(of: uid)
                } catch {
                    // One pod's driver may be away; the others' leftovers go.
                    logger.warning("leftovers of a pod stay", metadata: ["uid": "\(uid)", "error": "\(error)"])
                }
            }
        } catch {
            logger.warning("leftovers of pods stay", metadata: ["error": "\(error)"])
        }
    }

    /// The record of the pod goes last: while it is there, the rest is looked for.
    private func removeLeftovers(of uid: String) async throws {
        try executor.volumes.tearDown(uid: uid)
        executor.users.release(uid)
        try await executor.removeGroups(uid: uid)
        try executor.volumes.forget(uid: uid)
    }
}
