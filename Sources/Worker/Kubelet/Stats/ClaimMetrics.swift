// The metrics `kubelet_volume_stats_*`, which show how full each PersistentVolumeClaim is: its own directory for the
// class `local`, and otherwise its file system. Block volumes have no such metrics. A volume on an unresponsive server
// is left out until the server is back, and delays a scrape by at most a few seconds.
import API
import Glibc
import Logging
import NetHTTP
import NodeHost
import PodStorage
import Pods
import Synchronization
import System

final class ClaimMetrics: Sendable {
    /// A claim's metric labels: its namespace and its name.
    typealias ClaimKey = [String]

    private static let cacheTTL: Nanoseconds = .seconds(10)
    private static let timeoutSeconds: Int64 = 5
    private static let definitions: [(name: String, help: String, value: @Sendable (Figures) -> Int64)] = [
        ("capacity_bytes", "Size of a claim of the class local, or of the volume's file system.", { $0.bytes.total }),
        ("available_bytes", "Bytes that pods can still write.", { $0.bytes.free }),
        ("used_bytes", "Bytes that are in use.", { $0.bytes.used }),
        ("inodes", "Files that the file system can have.", { $0.inodes.total }),
        ("inodes_free", "Files that can still be made.", { $0.inodes.free }),
        ("inodes_used", "Files that exist.", { $0.inodes.used })
    ]

    private struct Figures {
        let bytes: (total: Int64, free: Int64, used: Int64)
        let inodes: (total: Int64, free: Int64, used: Int64)

        init(_ stats: FileSystemStats) {
            bytes = (stats.disk.totalBytes, stats.disk.freeBytes, stats.usedBytes)
            inodes = (stats.inodes, stats.freeInodes, stats.inodes - stats.freeInodes)
        }

        init(_ claim: ClaimUsage) {
            bytes = (claim.sizeBytes, claim.availableBytes, claim.sample.used.bytes)
            inodes = (claim.sample.fileSystem.inodes, claim.sample.fileSystem.freeInodes, claim.sample.used.inodes)
        }
    }

    /// A pod and its volumes, by their names in the pod.
    struct Pod: Sendable {
        var object: JSON
        var volumes: [String: ReadyVolume]
        init(_ object: JSON, _ volumes: [String: ReadyVolume]) { (self.object, self.volumes) = (object, volumes) }

        /// The mount paths of the pod's claims.
        var claims: [ClaimKey: String] {
            var results: [ClaimKey: String] = [:]
            for volume in object["spec", "volumes"]?.elements ?? [] {
                guard let claim = ClaimedVolumes.claimName(volume, of: object), !claim.isEmpty,
                    let ready = volumes[volume["name"]?.string ?? ""], !ready.isDevice, !ready.path.isEmpty
                else { continue }
                results[[object.namespace, claim]] = ready.path
            }
            return results
        }
    }
    private struct State {
        var measuredAt: Nanoseconds?
        /// The claims that currently have series in the registry.
        var published: Set<ClaimKey> = []
        /// The claims whose measurement has not returned yet, for example because their server does not answer.
        var pending: Set<ClaimKey> = []
    }
    private let families: [MetricFamily]
    private let logger: Logger
    private let state = Mutex(State())

    init(_ registry: MetricsRegistry, _ logger: Logger) {
        self.logger = logger
        families = Self.definitions.map {
            registry.gauge(
                "kubelet_volume_stats_\($0.name)", help: $0.help, labels: ["namespace", "persistentvolumeclaim"])
        }
    }

    /// Updates the metrics, unless they are less than ten seconds old.
    func measure(_ pods: [Pod], _ meter: VolumeMeter) async {
        let now = Clock.steady()
        let isFresh = state.withLock { state in
            if let at = state.measuredAt, now &- at < Self.cacheTTL { return true }
            state.measuredAt = now
            return false
        }
        if isFresh { return }
        let paths = pods.reduce(into: [ClaimKey: String]()) { $0.merge($1.claims) { first, _ in first } }
        await meter.update(pods)
        let (known, unknown) = meter.claims
        let local: Set<String> = unknown.union(known.map(\.key))
        let pathsToMeasure = state.withLock { state in
            let pathsToMeasure = paths.filter {
                !state.pending.contains($0.key) && !local.contains($0.key.joined(separator: "/"))
            }
            state.pending.formUnion(pathsToMeasure.keys)
            return pathsToMeasure
        }
        let results = await withTaskGroup(of: (ClaimKey, FileSystemStats?).self) { group in
            for (claim, path) in pathsToMeasure { group.addTask { [self] in (claim, await readStats(claim, path)) } }
            return await group.reduce(into: [ClaimKey: FileSystemStats]()) { results, measurement in
                let (claim, stats) = measurement
                results[claim] = stats
            }
        }
        var figures: [ClaimKey: Figures] = results.mapValues { Figures($0) }
        for claim in known where paths[[claim.namespace, claim.name]] != nil || claim.excess(.bytes) > 0 {
            figures[[claim.namespace, claim.name]] = Figures(claim)
        }
        publish(figures)
    }

    private func readStats(_ claim: ClaimKey, _ path: String) async -> FileSystemStats? {
        do {
            return try await TimedFileOperation.run("measure", path, seconds: Self.timeoutSeconds) { [self] in
                defer { state.withLock { _ = $0.pending.remove(claim) } }
                return FileSystemStats.read(path)
            }
        } catch {
            // After a timeout, keep the claim in `pending`, because its thread is still blocked.
            if (error as? FileError)?.code != ETIMEDOUT { state.withLock { _ = $0.pending.remove(claim) } }
            logger.debug("failed to measure a volume", metadata: ["claim": "\(claim)", "error": "\(error)"])
            return nil
        }
    }

    private func publish(_ results: [ClaimKey: Figures]) {
        for (family, definition) in zip(families, Self.definitions) {
            for (claim, stats) in results { family.set(Double(definition.value(stats)), claim) }
        }
        let gone = state.withLock { state in
            defer { state.published = Set(results.keys) }
            return state.published.subtracting(results.keys)
        }
        for claim in gone { for family in families { family.remove(claim) } }
    }
}
