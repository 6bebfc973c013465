// Pulls the images that the leader has named as this node's spare ones, one at a time. It uses only the node's own
// credentials, because a node may read the pull secrets of its own pods alone. The collection of images treats a spare
// image as any unused one. Each pull counts against the registry's rate limit, and a private image without a login is
// tried again for ever.
import API
import CRI
import Logging
import NodeHost
import Pods
import Polling
import System

struct SpareImageKeeper: Sendable {
    private static let holder: String = "spare images"

    let executor: PodExecutor
    let pressures: @Sendable () -> [String]?
    let logger: Logger

    /// Runs until the task is cancelled.
    func run() async {
        var schedule = SpareImageSchedule()
        await Periodic(every: .nanoseconds(executor.configuration.housekeepingEvery), pausesFirst: true).run {
            let wanted: SpareImages = executor.spareImages
            for image in schedule.due(wanted, now: Clock.steady()) where !Task.isCancelled {
                let outcome = await provide(image, bytes: wanted.sizes[image] ?? 0)
                schedule.record(outcome, of: image, now: Clock.steady())
            }
        }
    }

    private func provide(_ image: String, bytes: Int64) async -> SpareImageSchedule.Outcome {
        defer { executor.images.release(Self.holder) }
        do {
            if let present = try await executor.runtime.image(image) {
                executor.images.recordUse(present.id)
                return .present
            }
            guard try await hasRoom(for: bytes) else {
                logger.info("the disk has no room for a spare image", metadata: ["image": "\(image)"])
                return .noRoom
            }
            let container: JSON = ["image": .string(image), "imagePullPolicy": "IfNotPresent"]
            _ = try await executor.images.ensure(
                container, [:], for: Self.holder, sandbox: SandboxConfig(), recordEvent: { _, _, _ in })
            logger.info("pulled a spare image", metadata: ["image": "\(image)"])
            return .pulled
        } catch {
            let reason: String = (error as? ImageError)?.message ?? "\(error)"
            logger.info("failed to pull a spare image", metadata: ["image": "\(image)", "error": "\(reason)"])
            return .failed
        }
    }

    private func hasRoom(for bytes: Int64) async throws(RuntimeError) -> Bool {
        let configuration: KubeletConfiguration = executor.configuration
        let folder = try await executor.runtime.imageFilesystems().first?.mountpoint ?? configuration.rootDirectory
        guard pressures()?.contains("DiskPressure") != true, let disk = Disk.read(folder) else { return false }
        return SpareImageSchedule.fits(
            bytes, total: disk.totalBytes, free: disk.freeBytes, percentMax: configuration.limits.imageGCLowPercent)
    }
}
