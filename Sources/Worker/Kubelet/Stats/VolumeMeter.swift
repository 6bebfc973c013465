// Measures the emptyDir volumes and the claims of the class `local` in the background, as `VolumeSchedule` decides, and
// reads the claims' sizes. A claim is measured for as long as its directory exists, because it fills the disk also
// without a pod.
import API
import Glibc
import Health
import LocalVolumes
import Logging
import NodeHost
import PodStorage
import Pods
import Synchronization
import System

final class VolumeMeter: Sendable {
    /// A caller waits at most so long for the small volumes that are due.
    private static let waitMax: Nanoseconds = .seconds(2)
    /// The time limits of a measurement, which only a file system that hangs reaches.
    private static let (smallSecondsMax, largeSecondsMax): (Int64, Int64) = (10, 6 * 3600)
    /// In a large volume, a pause of so many times its length follows each stretch of work.
    private static let pauseFactor: Int64 = 3
    /// The time between two reads of a claim's size, and that for a claim above its size while a disk is short.
    private static let (sizeTTL, hurriedSizeTTL): (Nanoseconds, Nanoseconds) = (.seconds(60), .seconds(5))

    private struct Claim {
        let namespace: String
        let name: String
        var isMounted: Bool
        var sizeBytes: Int64?
        var sizeAskedAt: Nanoseconds?
        var key: String { "\(namespace)/\(name)" }
    }
    private struct State {
        var schedule: VolumeSchedule = VolumeSchedule()
        /// By the paths of their directories.
        var claims: [String: Claim] = [:]
        /// Directories that a mounted claim would have if it were of the class `local`, but that do not exist.
        var missing: Set<String> = []
        var busyLanes: Set<VolumeSchedule.Lane> = []
        var isReadingSizes: Bool = false

        func usage(_ path: String) -> ClaimUsage? {
            guard let claim = claims[path], let size = claim.sizeBytes, let sample = schedule.sample(of: path) else {
                return nil
            }
            return ClaimUsage(
                namespace: claim.namespace, name: claim.name, volume: Files.lastComponent(path), sizeBytes: size,
                sample: sample)
        }

        /// A node may read only the claims of its pods, so it asks for another one only to end a finding.
        func isSizeDue(_ path: String, now: Nanoseconds) -> Bool {
            let isOver = usage(path)?.finding(wasThreat: true) != nil
            guard let claim = claims[path], claim.isMounted || isOver else { return false }
            let ttl = isOver && !schedule.shortDevices.isEmpty ? VolumeMeter.hurriedSizeTTL : VolumeMeter.sizeTTL
            return claim.sizeAskedAt.map { now - $0 >= ttl } ?? true
        }
    }

    private let rootDirectory: String
    private let client: any ObjectClient
    private let logger: Logger
    private let state: Mutex<State> = Mutex(State())

    init(rootDirectory: String, client: any ObjectClient, logger: Logger) {
        (self.rootDirectory, self.client, self.logger) = (rootDirectory, client, logger)
    }

    // MARK: results

    /// The claims whose usage and size are known, and the keys of the others.
    var claims: (known: [ClaimUsage], unknown: Set<String>) {
        state.withLock { state in
            let paths = state.claims.keys.filter { !state.missing.contains($0) }.sorted()
            let unknown = paths.filter { state.usage($0) == nil }.compactMap { state.claims[$0]?.key }
            return (paths.compactMap(state.usage), Set(unknown))
        }
    }

    /// The deleted files that fill a disk which is short of space; none if they cannot be read.
    func unlinkedFiles() async -> UnlinkedFiles {
        let devices: Set<UInt64> = state.withLock { $0.schedule.shortDevices }
        guard !devices.isEmpty else { return UnlinkedFiles() }
        do {
            return try await TimedFileOperation.run("list", "/proc", seconds: Self.smallSecondsMax) {
                try UnlinkedFiles(on: devices)
            }
        } catch {
            logger.warning("failed to measure deleted files that are still open", metadata: ["error": "\(error)"])
            return UnlinkedFiles()
        }
    }

    /// Fills in the pod's volumes and claims from the last measurements.
    func fill(_ usage: inout PodUsage, of pod: ClaimMetrics.Pod) {
        let directories = directories(of: pod)
        state.withLock { state in
            for directory in directories where !state.missing.contains(directory.path) {
                if let claim = state.usage(directory.path) {
                    usage.claims.append(
                        MountedClaim(name: directory.name, isReadOnly: directory.isReadOnly, usage: claim))
                } else if directory.claim == nil, let sample = state.schedule.sample(of: directory.path) {
                    usage.volumes.append(
                        VolumeUsage(
                            name: directory.name, usedBytes: sample.used.bytes, usedInodes: sample.used.inodes,
                            isMemory: directory.isMemory, measuredAt: sample.beganAt))
                } else {
                    usage.hasUnmeasuredVolume = true
                }
            }
        }
    }

    // MARK: what to measure

    private struct Directory {
        /// The volume's name in the pod.
        let name: String
        let path: String
        /// nil for an emptyDir.
        var claim: String?
        var isMemory: Bool = false
        var isReadOnly: Bool = false
    }

    private func path(ofVolume name: String) -> String { "\(rootDirectory)/\(LocalStorage.folder)/\(name)" }

    private func directories(of pod: ClaimMetrics.Pod) -> [Directory] {
        (pod.object["spec", "volumes"]?.elements ?? []).compactMap { (volume: JSON) -> Directory? in
            guard let name = volume["name"]?.string, let ready = pod.volumes[name] else { return nil }
            if let emptyDir = volume["emptyDir"] {
                return Directory(name: name, path: ready.path, isMemory: !(emptyDir["medium"]?.string ?? "").isEmpty)
            }
            let path = path(ofVolume: Files.lastComponent(ready.path))
            // With mount options, containers get the volume from the pod's own directory.
            guard let claim = ClaimedVolumes.claimName(volume, of: pod.object),
                ready.path == path || Files.parent(of: ready.path).hasSuffix("/kubernetes.io~local-volume")
            else { return nil }
            let isWritten: Bool = !ready.isReadOnly && PodMounts.isWritten(.string(name), in: pod.object["spec"] ?? [:])
            return Directory(name: name, path: path, claim: claim, isReadOnly: !isWritten)
        }
    }

    /// Takes over the claims that an earlier process has listed on the Node. Their pods may be gone.
    func recall(_ listed: [OverSizeClaim]) {
        state.withLock { state in
            for claim in listed where state.claims[path(ofVolume: claim.volume)] == nil {
                state.claims[path(ofVolume: claim.volume)] = Claim(
                    namespace: claim.namespace, name: claim.name, isMounted: false, sizeBytes: claim.sizeBytes)
            }
        }
    }

    /// Takes over claims by the names of their volumes, because a short pod may begin and end between two updates.
    func learn(_ opened: [String: JSON]) {
        state.withLock { state in
            for (volume, claim) in opened where state.claims[path(ofVolume: volume)] == nil {
                state.claims[path(ofVolume: volume)] = Claim(
                    namespace: claim.namespace, name: claim.name, isMounted: false)
                Self.record(claim, at: path(ofVolume: volume), in: &state)
            }
        }
    }

    /// Measures the volumes on these file systems as often as the schedule allows, and the others as usual.
    func hurry(on devices: Set<UInt64>) { state.withLock { $0.schedule.shortDevices = devices } }

    /// Follows the volumes of these pods, begins the measurements that are due, and waits shortly for those of small
    /// volumes.
    func update(_ pods: [ClaimMetrics.Pod]) async {
        let start = Clock.steady()
        let hasNewClaim = track(pods)
        for lane in VolumeSchedule.Lane.allCases { startIfDue(lane) }
        if !state.withLock({ exchange(&$0.isReadingSizes, with: true) }) { Task { await readSizes() } }
        while state.withLock({ $0.busyLanes.contains(.small) || (hasNewClaim && $0.isReadingSizes) }),
            Clock.steady() - start < Self.waitMax
        {
            do { try await Task.sleep(for: .milliseconds(10)) } catch { return }
        }
    }

    /// Returns whether there is a new claim.
    private func track(_ pods: [ClaimMetrics.Pod]) -> Bool {
        var (mounted, emptyDirs): ([String: Claim], Set<String>) = ([:], [])
        for pod in pods {
            for directory in directories(of: pod) {
                if let name = directory.claim {
                    mounted[directory.path] = Claim(namespace: pod.object.namespace, name: name, isMounted: true)
                } else {
                    emptyDirs.insert(directory.path)
                }
            }
        }
        let keys = Set(mounted.values.map(\.key))
        return state.withLock { state in
            let new = mounted.filter { state.claims[$0.key]?.key != $0.value.key }
            state.claims.merge(new) { $1 }
            // A claim that is mounted with another volume has been made anew.
            state.claims = state.claims.filter { path, claim in
                mounted[path] != nil || !(keys.contains(claim.key) || state.missing.contains(path))
            }
            for path in state.claims.keys { state.claims[path]?.isMounted = mounted[path] != nil }
            state.missing.formIntersection(state.claims.keys)
            state.schedule.track(emptyDirs.union(state.claims.keys))
            return !new.isEmpty
        }
    }

    // MARK: measuring

    private func startIfDue(_ lane: VolumeSchedule.Lane) {
        let path: String? = state.withLock { state in
            guard !state.busyLanes.contains(lane), let path = state.schedule.next(in: lane, now: Clock.steady()) else {
                return nil
            }
            state.busyLanes.insert(lane)
            return path
        }
        guard let path else { return }
        Task {
            var next: String? = path
            while let path = next {
                await measure(path, in: lane)
                if lane == .small { startIfDue(.large) }
                next = state.withLock { state in
                    let next = state.schedule.next(in: lane, now: Clock.steady())
                    if next == nil { state.busyLanes.remove(lane) }
                    return next
                }
            }
        }
    }

    private func measure(_ path: String, in lane: VolumeSchedule.Lane) async {
        let start = Clock.steady()
        var result: (outcome: VolumeSchedule.Outcome, work: Nanoseconds)
        var isMissing = false
        do {
            let seconds = lane == .small ? Self.smallSecondsMax : Self.largeSecondsMax
            result = try await TimedFileOperation.run("walk", path, seconds: seconds) { try self.walk(path, in: lane) }
        } catch {
            isMissing = (error as? FileError)?.isMissing == true
            // A file system that hangs must not stretch the pauses of all volumes.
            result = (.failed, min(Clock.steady() - start, .second))
            if !isMissing, (error as? FileError)?.code != ECANCELED {
                logger.warning("failed to measure a volume", metadata: ["path": "\(path)", "error": "\(error)"])
            }
        }
        state.withLock { [result, isMissing] state in
            state.schedule.record(result.outcome, of: path, work: result.work, now: Clock.steady())
            if isMissing { state.missing.insert(path) } else { state.missing.remove(path) }
        }
    }

    /// Blocks. Returns also the time that it has worked.
    private func walk(
        _ path: String, in lane: VolumeSchedule.Lane
    ) throws(FileError) -> (outcome: VolumeSchedule.Outcome, work: Nanoseconds) {
        let start = Clock.steady()
        var (work, resumedAt): (Nanoseconds, Nanoseconds) = (0, start)
        do throws(FileError) {
            let used = try DirectoryUsage.measure(try TenantDirectory(path)) {
                let stretch = Clock.steady() - resumedAt
                guard lane == .large else { return stretch <= VolumeSchedule.smallWorkMax }
                usleep(UInt32(min(stretch * Self.pauseFactor, .seconds(60)) / 1000))
                (work, resumedAt) = (work + stretch, Clock.steady())
                return state.withLock { $0.schedule.isTracked(path) }
            }
            let sample = VolumeSample(used: used, fileSystem: FileSystemUsage(at: path), beganAt: start)
            return (.measured(sample), work + Clock.steady() - resumedAt)
        } catch  where error.code == ECANCELED && lane == .small {
            return (.tooLarge, 0)
        }
    }

    // MARK: sizes

    private func readSizes() async {
        defer { state.withLock { $0.isReadingSizes = false } }
        let now = Clock.steady()
        for (path, claim) in state.withLock({ state in state.claims.filter { state.isSizeDue($0.key, now: now) } }) {
            do throws(StatusError) {
                let object = try await client.get(.persistentVolumeClaims, namespace: claim.namespace, name: claim.name)
                state.withLock { Self.record(object, at: path, in: &$0) }
            } catch {
                logger.debug("failed to read a claim", metadata: ["claim": "\(claim.key)", "error": "\(error)"])
                // A failure of the API is tried again at the next update.
                guard error.isNotFound || error.code == 403 else { return }
                state.withLock { state in
                    // The claim may have been expanded unseen, so only a threat is worth reporting from the old size.
                    let isHarmless = state.usage(path)?.finding(wasThreat: true)?.threat == .harmless
                    if !claim.isMounted, error.isNotFound || isHarmless { state.claims[path] = nil }
                }
            }
            state.withLock { $0.claims[path]?.sizeAskedAt = now }
        }
    }

    private static func record(_ claim: JSON, at path: String, in state: inout State) {
        guard claim["spec", "volumeName"]?.string == Files.lastComponent(path) else {
            if state.claims[path]?.isMounted == false { state.claims[path] = nil }
            return
        }
        let sizes = [claim["spec", "resources", "requests", "storage"], claim["status", "capacity", "storage"]]
        state.claims[path]?.sizeBytes = sizes.compactMap { $0.flatMap { Quantity($0) }?.value }.map { max(0, $0) }.max()
    }
}
