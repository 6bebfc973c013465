// The kubelet's periodic maintenance: rotates logs, garbage-collects images, and removes leftovers of pods from the
// disk. It never removes the sandbox image, anything in use, or images and pods that belong to other programs.
import API
import CRI
import Logging
import NodeHost
import PodStorage
import Pods
import Polling
import System

package final class Housekeeping: Sendable {
    /// The number of rounds between two runs of each task. By default a round takes ten seconds.
    private static let leftoverCleanupRounds = 6
    private static let imageGCRounds = 30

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
        await Periodic(every: .nanoseconds(executor.configuration.housekeepingEvery), pausesFirst: true).run {
            round += 1
            _ = await loop.query { [executor] in executor.dropUnusedObjects($0) }
            await rotateLogs()
            await updateCPUShares()
            if round % Self.leftoverCleanupRounds == 1 { await removeLeftovers() }
            guard round % Self.imageGCRounds == 0 else { return }
            await collectImages(uptime: Nanoseconds(round) * executor.configuration.housekeepingEvery)
        }
    }

    /// Updates the CPU shares of the QoS cgroups. It retries after a failure, and costs nothing if they are up to date.
    private func updateCPUShares() async {
        guard let burstable = await loop.query({ $0.areRunningPodsKnown ? $0.burstableMilliCPU : nil }) ?? nil else {
            return
        }
        await executor.updateCPUShares(burstable: burstable)
    }

    private func rotateLogs() async {
        let running = await loop.query { pods in
            pods.uids.flatMap { pods.life($0)?.containers ?? [] }.compactMap { $0.isRunning ? $0.current?.status : nil }
        }
        for status in running ?? [] { await rotation.rotate(status, now: Clock.now()) }
    }

    // MARK: images

    /// If the image disk's usage has reached the high threshold, removes unused images until it is down to the low one.
    /// It also records which images are in use, because a container may run for long after its start.
    /// `uptime` is for how long this worker has recorded that. Only then can it tell that an image is too old.
    package func collectImages(uptime: Nanoseconds = 0, disk: @Sendable (String) -> Disk? = Disk.read) async {
        let configuration = executor.configuration
        let limits = configuration.limits
        do throws(RuntimeError) {
            let used = try await usedImages()
            for image in try await executor.runtime.images() where isUsed(image, used) {
                executor.images.recordUse(image.id)
            }
            if let ageMax = limits.imageAgeMax, uptime > ageMax { try await removeImages(unusedFor: ageMax) }
            let mountpoint =
                try await executor.runtime.imageFilesystems().first?.mountpoint ?? configuration.rootDirectory
            guard let usage = disk(mountpoint), usage.usedPercent >= limits.imageGCHighPercent else { return }
            _ = try await removeImages { _ in (disk(mountpoint)?.usedPercent ?? 0) > limits.imageGCLowPercent }
        } catch {
            logger.warning("image garbage collection failed", metadata: ["error": "\(error)"])
        }
    }

    /// Removes all unused images, regardless of free space. Returns whether it removed any.
    func removeUnusedImages() async -> Bool {
        do throws(RuntimeError) { return try await removeImages { _ in true } } catch {
            logger.warning("image garbage collection failed", metadata: ["error": "\(error)"])
            return false
        }
    }

    /// Keeps the node's spare images, which it would pull again at once.
    private func removeImages(unusedFor age: Nanoseconds) async throws(RuntimeError) {
        for name in executor.spareImages.sizes.keys {
            if let image = try await executor.runtime.image(name) { executor.images.recordUse(image.id) }
        }
        let oldest: Double = Double(Clock.now() - age) / Double(Nanoseconds.second)
        _ = try await removeImages { executor.images.lastUse($0.id) < oldest }
    }

    /// Removes unused images, first those that were used longest ago, until one may stay. Returns whether it removed
    /// any.
    private func removeImages(while mustGo: (Image) -> Bool) async throws(RuntimeError) -> Bool {
        var hasRemovedAny = false
        try await executor.images.collect { remove throws(RuntimeError) in
            let used = try await usedImages()
            let unused = try await executor.runtime.images().filter { isRemovable($0, used) }
            for image in executor.images.sortedByLastUse(unused) {
                guard mustGo(image) else { return }
                if try await remove(image) { hasRemovedAny = true }
            }
        }
        return hasRemovedAny
    }

    /// Returns the images that existing containers were created from, and those that pods use as volumes.
    private func usedImages() async throws(RuntimeError) -> Set<String> {
        // Code 14 is the gRPC status UNAVAILABLE.
        guard await loop.awaitPods() else { throw RuntimeError(code: 14, message: "the pods are not known yet") }
        var used = Set(try await executor.runtime.containers().map(\.imageReference))
        let volumeReferences = await loop.query { pods in
            pods.uids.compactMap { pods.life($0) }.filter { !$0.isGone }.flatMap { life in
                (life.pod["spec", "volumes"]?.elements ?? []).compactMap { $0["image", "reference"]?.string }
            }
        }
        for reference in Set(volumeReferences ?? []) {
            if let image = try await executor.runtime.image(reference) { used.insert(image.id) }
        }
        return used
    }

    private func isUsed(_ image: Image, _ used: Set<String>) -> Bool {
        !used.isDisjoint(with: [image.id] + image.tags + image.digests)
    }

    private func isRemovable(_ image: Image, _ used: Set<String>) -> Bool {
        !image.isPinned && executor.images.wasPulledHere(image.id) && !isUsed(image, used)
            && !image.tags.contains(executor.configuration.sandboxImage)
    }

    // MARK: leftovers

    /// Removes the directories and cgroups of this kubelet's pods that neither the API nor the runtime knows any more.
    package func removeLeftovers() async {
        do {
            // Read the records first, so that a pod that arrives during the following checks is not taken for a
            // leftover.
            let recorded = try executor.records.uids()
            // Keep static pods from starting meanwhile, because one can return with the same UID.
            // `holdBack` returns the UIDs that belong to no current pod, or nil until all pods are known.
            guard let ended = await loop.mutate({ $0.holdBack(recorded) }) ?? nil else { return }
            await removeLeftovers(of: ended)
            _ = await loop.mutate { $0.endHoldBack(ended) }
            await executor.driverVolumes.releaseUnused()
            await executor.removePreviousDriverCgroups()
        } catch {
            logger.warning("failed to remove leftovers of pods", metadata: ["error": "\(error)"])
        }
    }

    private func removeLeftovers(of ended: [String]) async {
        do throws(RuntimeError) {
            let uidsWithSandbox = Set(try await executor.runtime.sandboxes().map(\.metadata.uid))
            for uid in ended where !uidsWithSandbox.contains(uid) {
                do {
                    try await executor.imageMounts.release(uid: uid)
                    try await executor.driverVolumes.release(uid: uid)
                    try await removeLeftovers(of: uid)
                } catch {
                    // Continue with the other pods, because only this pod's CSI driver may be unavailable.
                    logger.warning(
                        "failed to remove leftovers of a pod", metadata: ["uid": "\(uid)", "error": "\(error)"])
                }
            }
        } catch {
            logger.warning("failed to remove leftovers of pods", metadata: ["error": "\(error)"])
        }
    }

    /// Removes one pod's leftovers. Its record is removed last, so that an interrupted cleanup is repeated.
    private func removeLeftovers(of uid: String) async throws {
        try await TimedFileOperation.run("remove", "pod \(uid)", seconds: PodExecutor.removalSecondsMax) {
            try self.executor.volumes.tearDown(uid: uid)
        }
        executor.users.release(uid)
        try await executor.removeCgroups(uid: uid)
        try executor.volumes.forget(uid: uid)
    }
}
