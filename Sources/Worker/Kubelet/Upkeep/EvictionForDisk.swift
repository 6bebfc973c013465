// Chooses the pod to evict from a file system that is short of space or inodes. An eviction cannot be undone, and frees
// no claim. So the choice rests only on figures from after the shortage began, and falls only on a pod that fills the
// disk through a claim above its size, or whose own files matter. No I/O.
import NodeHost
import Pods

/// A signal of a file system that has fallen below its threshold.
struct FileSystemShortage {
    let resource: DiskResource
    let fileSystem: FileSystemUsage
    let threshold: Int64

    var missing: Int64 { threshold - fileSystem.free(resource) }

    func holds(_ claim: ClaimUsage) -> Bool { claim.sample.fileSystem.device == fileSystem.device }

    /// Whether there would be no shortage if the claims kept to their sizes.
    func isExplained(by claims: [ClaimUsage]) -> Bool {
        claims.filter(holds).reduce(0) { $0 &+ $1.excess(resource) } >= missing
    }
}

struct EvictionForDisk: Sendable {
    struct Choice {
        let pod: PodUsage
        /// The claim through which the pod fills the disk; nil if it goes for its own files.
        var claim: ClaimUsage?
    }

    /// The runtime measures writable layers every ten seconds, so a shortage must outlast one check.
    private static let settlingTime: Nanoseconds = .seconds(9)
    /// The measurements of large volumes are awaited for at most this time.
    private static let waitMax: Nanoseconds = .seconds(120)
    /// A claim fills the disk if its growth would use up the rest within this time.
    private static let horizon: Nanoseconds = .seconds(3600)
    /// With less than this share free, writes fail, so a claim cannot show that it still grows.
    private static let exhaustedShare: Double = 0.002
    /// A pod that holds less than this, and less than a hundredth of the threshold, frees nothing.
    private static let trifles: [DiskResource: Int64] = [.bytes: 16 << 20, .inodes: 1000]
    /// A claim that grows by less between two measurements does not fill the disk.
    private static let growthMin: [DiskResource: Int64] = [.bytes: 256 << 10, .inodes: 16]

    private struct Writer: Hashable {
        let uid: String
        let volume: String
    }
    /// The last measurement of a claim, and the one before it. On an exhausted disk, that is the last one with room.
    private struct Trend {
        var earlier: VolumeSample?
        var latest: VolumeSample
    }

    private var trends: [Writer: Trend] = [:]
    /// When the shortage began, or last caused an eviction; nil without a shortage.
    private var since: Nanoseconds?

    mutating func observe(_ pods: [PodUsage], isShort: Bool, now: Nanoseconds) {
        since = isShort ? since ?? now : nil
        var next: [Writer: Trend] = [:]
        for pod in pods {
            for claim in pod.claims where !claim.isReadOnly {
                let (writer, sample) = (Writer(uid: pod.spec.uid, volume: claim.usage.volume), claim.usage.sample)
                var trend = trends[writer] ?? Trend(latest: sample)
                if sample.beganAt != trend.latest.beganAt {
                    let keepsEarlier =
                        trend.earlier != nil && Self.isExhausted(trend.latest) && Self.isExhausted(sample)
                    trend = Trend(earlier: keepsEarlier ? trend.earlier : trend.latest, latest: sample)
                }
                next[writer] = trend
            }
        }
        trends = next
    }

    /// `pods` are those that may be evicted, in Kubernetes' order. After a choice, everything is measured anew.
    mutating func choose(
        among pods: [PodUsage], _ shortage: FileSystemShortage, _ stats: NodeStats, now: Nanoseconds
    ) -> Choice? {
        guard let since, now - since >= Self.settlingTime else { return nil }
        let choice =
            filler(among: pods, shortage) ?? holder(among: pods, shortage, stats, since: since, now: now)
        if choice != nil { (self.since, trends) = (now, [:]) }
        return choice
    }

    private static func isExhausted(_ sample: VolumeSample) -> Bool {
        DiskResource.allCases.contains { sample.fileSystem.hasLess($0, than: exhaustedShare) }
    }

    // MARK: claims

    /// The claims far above their size to which these pods can write, each with two measurements that show what it does
    /// during the shortage, if there are such yet.
    private func suspects(
        among pods: [PodUsage], _ shortage: FileSystemShortage
    ) -> [(pod: PodUsage, claim: ClaimUsage, earlier: VolumeSample?)] {
        pods.flatMap { pod in
            pod.claims.filter { !$0.isReadOnly && shortage.holds($0.usage) && $0.usage.isBurden(shortage.resource) }
                .map { claim in
                    let earlier = trends[Writer(uid: pod.spec.uid, volume: claim.usage.volume)]?.earlier
                    let wasShort = earlier.map { $0.fileSystem.free(shortage.resource) < shortage.threshold } ?? false
                    return (pod, claim.usage, wasShort || Self.isExhausted(claim.usage.sample) ? earlier : nil)
                }
        }
    }

    /// The pod whose claim grows fastest, if that is soon fatal and such claims cause half of the disk's loss or more.
    private func filler(among pods: [PodUsage], _ shortage: FileSystemShortage) -> Choice? {
        let resource = shortage.resource
        var fastest: (choice: Choice, rate: Double, lossRate: Double)?
        var rates: [String: Double] = [:]
        for (pod, claim, earlier) in suspects(among: pods, shortage) {
            guard let earlier else { continue }
            let growth = claim.sample.used(resource) - earlier.used(resource)
            guard growth >= Self.growthMin[resource, default: 0] else { continue }
            let time = Double(max(1, claim.sample.beganAt - earlier.beganAt))
            let loss = earlier.fileSystem.free(resource) - claim.sample.fileSystem.free(resource)
            let rate = Double(growth) / time
            rates[claim.volume] = rate
            if rate > fastest?.rate ?? 0 { fastest = (Choice(pod: pod, claim: claim), rate, Double(loss) / time) }
        }
        let rate = rates.values.sorted().reduce(0, +)
        guard let fastest, 2 * rate >= fastest.lossRate,
            rate * Double(Self.horizon) >= Double(shortage.fileSystem.free(resource))
        else { return nil }
        return fastest.choice
    }

    // MARK: a pod's own files

    /// What the pod's end would free on the file system. A volume that was not measured `since` counts as empty.
    private static func held(
        by pod: PodUsage, _ shortage: FileSystemShortage, _ stats: NodeStats, since: Nanoseconds
    ) -> Int64 {
        let isBytes = shortage.resource == .bytes
        var amounts: [Int64?] = [pod.unlinked[shortage.fileSystem.device].map { isBytes ? $0.bytes : $0.inodes }]
        if shortage.fileSystem.device == stats.imageFS.device {
            amounts += pod.containers.map { isBytes ? $0.writableLayerBytes : $0.writableLayerInodes }
        }
        if shortage.fileSystem.device == stats.nodeFS.device {
            let volumes = pod.volumes.filter { !$0.isMemory && $0.measuredAt >= since }
            amounts += volumes.map { isBytes ? $0.usedBytes : $0.usedInodes }
            if isBytes { amounts += pod.containers.map(\.logBytes) }
        }
        return amounts.reduce(0) { $0 &+ ($1 ?? 0) }
    }

    /// Kubernetes would evict the pods in their order until the shortage ends. The largest of those goes first, because
    /// that may spare the others. Small holders go only if together they end a shortage that no claim has caused.
    private func holder(
        among pods: [PodUsage], _ shortage: FileSystemShortage, _ stats: NodeStats, since: Nanoseconds, now: Nanoseconds
    ) -> Choice? {
        let trifle = max(1, min(shortage.threshold / 100, Self.trifles[shortage.resource, default: 0]))
        var holders = pods.map { (pod: $0, held: Self.held(by: $0, shortage, stats, since: since)) }
            .filter { $0.held >= trifle }
        if shortage.isExplained(by: stats.claims) || holders.reduce(0, { $0 &+ $1.held }) < shortage.missing {
            holders.removeAll { $0.held < shortage.threshold / 10 }
        }
        var freed: Int64 = 0
        let needed = holders.prefix { holder in
            defer { freed &+= holder.held }
            return freed < shortage.missing
        }
        guard let largest = needed.max(by: { $0.held < $1.held }) else { return nil }
        let isCertain = largest.held >= shortage.threshold || now - since >= Self.waitMax
        return isCertain || areMeasured(pods, shortage, since: since) ? Choice(pod: largest.pod) : nil
    }

    /// Whether no volume can hide a pod that deserves the eviction more.
    private func areMeasured(_ pods: [PodUsage], _ shortage: FileSystemShortage, since: Nanoseconds) -> Bool {
        suspects(among: pods, shortage).allSatisfy { $0.earlier != nil }
            && pods.allSatisfy { pod in
                !pod.hasUnmeasuredVolume && pod.volumes.allSatisfy { $0.isMemory || $0.measuredAt >= since }
                    && pod.claims.allSatisfy { !shortage.holds($0.usage) || $0.usage.sample.beganAt >= since }
            }
    }
}
