// The metrics `kubelet_volume_stats_*`, which show how full the file system of each PersistentVolumeClaim is. Block
// volumes have no such metrics. A volume on an unresponsive server is left out until the server is back, and delays a
// scrape by at most a few seconds.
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
    private static let freshFor: Nanoseconds = .seconds(10)
    private static let secondsMax: Int64 = 5
    private static let figures: [(name: String, help: String, value: @Sendable (FileSystemRoom) -> Int64)] = [
        ("capacity_bytes", "Size of the volume's file system.", { $0.disk.totalBytes }),
        ("available_bytes", "Bytes that pods can still write.", { $0.disk.freeBytes }),
        ("used_bytes", "Bytes that are in use.", { $0.usedBytes }),
        ("inodes", "Files that the file system can have.", { $0.inodes }),
        ("inodes_free", "Files that can still be made.", { $0.freeInodes }),
        ("inodes_used", "Files that exist.", { $0.inodes - $0.freeInodes })
    ]

    /// A pod and its volumes, by their names in the pod.
    struct Pod: Sendable {
        var object: JSON
        var volumes: [String: ReadyVolume]
        init(_ object: JSON, _ volumes: [String: ReadyVolume]) { (self.object, self.volumes) = (object, volumes) }

        /// The mount paths of the pod's claims, keyed by their metric labels: namespace and claim name.
        var claims: [[String]: String] {
            var found: [[String]: String] = [:]
            for volume in object["spec", "volumes"]?.elements ?? [] {
                guard let claim = ClaimedVolumes.claimName(volume, of: object), !claim.isEmpty,
                    let ready = volumes[volume["name"]?.string ?? ""], !ready.isDevice, !ready.path.isEmpty
                else { continue }
                found[[object.namespace, claim]] = ready.path
            }
            return found
        }
    }
    private struct State {
        var measuredAt: Nanoseconds?
        var shown: Set<[String]> = []
        /// The claims whose measurement has not returned yet, for example because their server does not answer.
        var waiting: Set<[String]> = []
    }
    private let families: [MetricFamily]
    private let logger: Logger
    private let state = Mutex(State())

    init(_ registry: MetricsRegistry, _ logger: Logger) {
        self.logger = logger
        families = Self.figures.map {
            registry.gauge(
                "kubelet_volume_stats_\($0.name)", help: $0.help, labels: ["namespace", "persistentvolumeclaim"])
        }
    }

    /// Updates the metrics, unless they are less than ten seconds old.
    func measure(_ pods: [Pod]) async {
        let now = Clock.steady()
        let isFresh = state.withLock { state in
            if let at = state.measuredAt, now &- at < Self.freshFor { return true }
            state.measuredAt = now
            return false
        }
        if isFresh { return }
        let paths = pods.reduce(into: [[String]: String]()) { $0.merge($1.claims) { first, _ in first } }
        let asked = state.withLock { state in
            let asked = paths.filter { !state.waiting.contains($0.key) }
            state.waiting.formUnion(asked.keys)
            return asked
        }
        let found = await withTaskGroup(of: ([String], FileSystemRoom?).self) { group in
            for (claim, path) in asked { group.addTask { [self] in (claim, await room(claim, path)) } }
            return await group.reduce(into: [[String]: FileSystemRoom]()) { found, one in found[one.0] = one.1 }
        }
        show(found)
    }

    private func room(_ claim: [String], _ path: String) async -> FileSystemRoom? {
        do {
            return try await TimedFileOperation.run("measure", path, seconds: Self.secondsMax) { [self] in
                defer { state.withLock { _ = $0.waiting.remove(claim) } }
                return FileSystemRoom.read(path)
            }
        } catch {
            // After a timeout, keep the claim in `waiting`, because its thread is still blocked.
            if (error as? FileError)?.code != ETIMEDOUT { state.withLock { _ = $0.waiting.remove(claim) } }
            logger.debug("a volume is not measured", metadata: ["claim": "\(claim)", "error": "\(error)"])
            return nil
        }
    }

    private func show(_ found: [[String]: FileSystemRoom]) {
        for (family, figure) in zip(families, Self.figures) {
            for (claim, room) in found { family.set(Double(figure.value(room)), claim) }
        }
        let gone = state.withLock { state in
            defer { state.shown = Set(found.keys) }
            return state.shown.subtracting(found.keys)
        }
        for claim in gone { for family in families { family.remove(claim) } }
    }
}
