// The kubelet's eviction logic. It evicts pods that exceed their own storage limits and, when the node is short of a
// resource, the pod that exceeds its requests most. Order, messages and conditions follow Kubernetes, and critical pods
// are never evicted. For a disk, `EvictionForDisk` narrows the choice. No I/O: usage and time are arguments.
import API
import CRI
import NodeHost
import Pods

package struct Eviction: Sendable {
    /// A pressure condition stays true for this long after its threshold was last crossed.
    static let pressureTransitionPeriod: Nanoseconds = .seconds(300)
    /// How long to wait for an evicted pod to stop before evicting another.
    static let victimStopTimeout: Nanoseconds = .seconds(30)
    private static let graceSeconds: Int64 = 1
    /// A `DiskPressure` that claims have caused ends at once when so many times the threshold is free.
    private static let reliefFactor: Double = 1.25

    package struct Victim: Sendable {
        package var pod: PodSpec
        package var verdict: PodLife.TerminationCause
        /// The eviction signal that caused the eviction, such as `memory.available`.
        var signal: String
    }

    package struct Decision: Sendable {
        /// The node's pressure conditions that are currently true.
        package var pressures: [String] = []
        package var victims: [Victim] = []
        /// The resource that the node lacks, if any.
        package var shortage: String?
        /// Whether unused images must be removed before any pod is evicted.
        package var shouldRemoveImages = false
        /// The device numbers of the file systems that are short of space or inodes.
        package var shortDevices: Set<UInt64> = []
        /// While claims above their size cause `DiskPressure`, the other claims, whose pods may start; otherwise nil.
        package var admittedClaims: Set<String>?
    }

    /// An eviction signal that has fallen below its threshold.
    struct Shortage {
        var signal: EvictionThresholds.Signal
        var threshold: Int64
        var available: Int64

        /// nil unless it concerns a file system.
        func disk(in stats: NodeStats) -> FileSystemShortage? {
            switch signal {
            case .memory, .processes: nil
            case .nodeFS: FileSystemShortage(resource: .bytes, fileSystem: stats.nodeFS, threshold: threshold)
            case .nodeInodes: FileSystemShortage(resource: .inodes, fileSystem: stats.nodeFS, threshold: threshold)
            case .imageFS: FileSystemShortage(resource: .bytes, fileSystem: stats.imageFS, threshold: threshold)
            case .imageInodes: FileSystemShortage(resource: .inodes, fileSystem: stats.imageFS, threshold: threshold)
            }
        }
    }

    private let thresholds: EvictionThresholds
    /// The time at which each pressure condition's threshold was last crossed.
    private var lastCrossedAt: [String: Nanoseconds] = [:]
    private var lastVictim: (uid: String, at: Nanoseconds)?
    private var forDisk: EvictionForDisk = EvictionForDisk()
    /// Whether claims above their size have caused the last shortage of a disk.
    private var isFilledByClaims: Bool = false

    package init(_ thresholds: EvictionThresholds) { self.thresholds = thresholds }

    /// Decides on pressure conditions and evictions. `mayFreeImages` says that removing images could still free disk
    /// space, which is tried before evicting any pod.
    package mutating func decide(_ stats: NodeStats, mayFreeImages: Bool, now: Nanoseconds) -> Decision {
        let shortages = shortages(stats)
        var decision = conditions(shortages, stats, now: now)
        let pods = stats.pods.filter { $0.isEvictable && !$0.spec.isCritical }
        forDisk.observe(pods, isShort: !decision.shortDevices.isEmpty, now: now)
        decision.victims = pods.compactMap { pod in
            StorageLimits.excess(of: pod).map { message in
                Victim(
                    pod: pod.spec,
                    verdict: .init(reason: "Evicted", message: message, graceSeconds: Self.graceSeconds),
                    signal: "ephemeral-storage.limit")
            }
        }
        guard decision.victims.isEmpty, let shortage = shortages.first else { return decision }
        decision.shortage = shortage.signal.resource
        decision.shouldRemoveImages = shortage.signal.isDiskSignal && mayFreeImages
        if decision.shouldRemoveImages { return decision }
        if let last = lastVictim, now &- last.at < Self.victimStopTimeout,
            stats.pods.contains(where: { $0.spec.uid == last.uid })
        {
            return decision
        }
        for shortage in shortages {
            guard let victim = victim(of: shortage, among: pods, stats, now: now) else { continue }
            lastVictim = (victim.pod.uid, now)
            decision.victims = [victim]
            break
        }
        return decision
    }

    /// A decision without victims.
    private mutating func conditions(_ shortages: [Shortage], _ stats: NodeStats, now: Nanoseconds) -> Decision {
        let condition: String = EvictionThresholds.Signal.nodeFS.condition
        let disks: [FileSystemShortage] = shortages.compactMap { $0.disk(in: stats) }
        if !disks.isEmpty { isFilledByClaims = disks.allSatisfy { $0.isExplained(by: stats.claims) } }
        for shortage in shortages { lastCrossedAt[shortage.signal.condition] = now }
        lastCrossedAt = lastCrossedAt.filter { now &- $0.value < Self.pressureTransitionPeriod }
        // The period keeps away a pod whose eviction has freed the disk. Files in a claim are freed by their owner.
        if isFilledByClaims, !machineShortages(stats, scale: Self.reliefFactor).contains(where: \.signal.isDiskSignal) {
            lastCrossedAt[condition] = nil
        }
        var decision = Decision()
        decision.pressures = lastCrossedAt.keys.sorted(by: >)
        decision.shortDevices = Set(disks.map(\.fileSystem.device))
        if isFilledByClaims, lastCrossedAt[condition] != nil {
            decision.admittedClaims = ClaimReport.innocent(among: stats.claims)
        }
        return decision
    }

    private mutating func victim(
        of shortage: Shortage, among pods: [PodUsage], _ stats: NodeStats, now: Nanoseconds
    ) -> Victim? {
        let ranked: [PodUsage] = Self.ranked(pods, shortage.signal)
        let choice: EvictionForDisk.Choice? =
            if let disk = shortage.disk(in: stats) {
                forDisk.choose(among: ranked, disk, stats, now: now)
            } else { ranked.first.map { EvictionForDisk.Choice(pod: $0) } }
        guard let choice else { return nil }
        return Victim(
            pod: choice.pod.spec,
            verdict: .init(
                reason: "Evicted", message: Self.message(shortage, choice.pod, choice.claim),
                graceSeconds: Self.graceSeconds, isDisruption: true),
            signal: shortage.signal.rawValue)
    }

    /// The signals below their thresholds, memory first.
    private func shortages(_ stats: NodeStats) -> [Shortage] { podMemoryShortage(stats) + machineShortages(stats) }

    /// The threshold for memory also holds below the limit of all pods' cgroup, at which the kernel would kill.
    private func podMemoryShortage(_ stats: NodeStats) -> [Shortage] {
        guard let amount = thresholds.amounts[.memory],
            let pods = stats.systemContainers.first(where: { $0.name == "pods" }), pods.limits.memoryLimitBytes > 0
        else { return [] }
        let limit: Int64 = pods.limits.memoryLimitBytes
        let (threshold, available) = (amount.value(forCapacity: limit), max(0, limit - pods.group.workingSetBytes))
        return available < threshold ? [Shortage(signal: .memory, threshold: threshold, available: available)] : []
    }

    /// `scale` multiplies the thresholds.
    private func machineShortages(_ stats: NodeStats, scale: Double = 1) -> [Shortage] {
        EvictionThresholds.Signal.allCases.compactMap { signal in
            guard let amount = thresholds.amounts[signal] else { return nil }
            let (available, capacity): (Int64, Int64) =
                switch signal {
                case .memory: (stats.memoryAvailableBytes, stats.facts.memoryBytes)
                case .nodeFS: (stats.nodeFS.disk.freeBytes, stats.nodeFS.disk.totalBytes)
                case .nodeInodes: (stats.nodeFS.freeInodes, stats.nodeFS.inodes)
                case .imageFS: (stats.imageFS.disk.freeBytes, stats.imageFS.disk.totalBytes)
                case .imageInodes: (stats.imageFS.freeInodes, stats.imageFS.inodes)
                case .processes: (stats.processesMax &- stats.processes, stats.processesMax)
                }
            let threshold = amount.value(forCapacity: capacity)
            // Skip signals without a capacity. For example, some file systems have no fixed number of inodes.
            guard capacity > 0, Double(available) < Double(threshold) * scale else { return nil }
            return Shortage(signal: signal, threshold: threshold, available: available)
        }
    }

    // MARK: ranking

    /// The pods in eviction order: first those that use more than they requested, then by low priority, then by the
    /// largest excess.
    private static func ranked(_ pods: [PodUsage], _ signal: EvictionThresholds.Signal) -> [PodUsage] {
        func excess(_ pod: PodUsage) -> Int64 {
            switch signal {
            case .memory: pod.memoryBytes &- pod.spec.requests.memoryBytes
            case .nodeFS, .imageFS: pod.diskBytes &+ pod.unlinkedBytes &- pod.spec.requests.storageBytes
            case .nodeInodes, .imageInodes: pod.inodes
            case .processes: pod.group?.processes ?? 0
            }
        }
        let candidates = pods.map { (pod: $0, excess: excess($0)) }
        return candidates.sorted { left, right in
            if (left.excess > 0) != (right.excess > 0) { return left.excess > 0 }
            if left.pod.spec.priority != right.pod.spec.priority {
                return left.pod.spec.priority < right.pod.spec.priority
            }
            if left.excess != right.excess { return left.excess > right.excess }
            return left.pod.spec.uid < right.pod.spec.uid
        }.map(\.pod)
    }

    // MARK: messages

    static func quantity(_ bytes: Int64) -> String { Quantity(bytes, format: .binary).text }

    private static func message(_ shortage: Shortage, _ pod: PodUsage, _ claim: ClaimUsage?) -> String {
        let resource = shortage.signal.resource
        var text =
            "The node was low on resource: \(resource). "
            + "Threshold quantity: \(self.quantity(shortage.threshold)), "
            + "available: \(self.quantity(shortage.available)). "
        if let claim {
            return text + "The claim \(claim.key) fills the disk: it holds \(quantity(claim.sample.used.bytes)) in "
                + "\(claim.sample.used.inodes) files, and its size is \(quantity(claim.sizeBytes)). "
        }
        guard resource != "inodes", resource != "pids" else { return text }
        if resource != "memory", pod.unlinkedBytes > 0 {
            text += "The pod holds \(quantity(pod.unlinkedBytes)) in deleted files that are still open. "
        }
        for container in pod.containers {
            let used =
                resource == "memory"
                ? container.group.workingSetBytes : (container.writableLayerBytes ?? 0) &+ (container.logBytes ?? 0)
            let json = pod.spec.containers.first { $0.name == container.name }?.json
            let request = json?["resources", "requests"]?[resource].flatMap { Quantity($0) } ?? .zero
            guard Quantity(used) > request else { continue }
            text +=
                "Container \(container.name) was using \(self.quantity(used)), request is \(request.text), "
                + "has larger consumption of \(resource). "
        }
        return text
    }
}

extension PodUsage {
    fileprivate var unlinkedBytes: Int64 { unlinked.values.reduce(0) { $0 &+ $1.bytes } }

    /// The inodes of the pod's writable layers and emptyDir volumes.
    var inodes: Int64 {
        containers.reduce(0) { $0 &+ ($1.writableLayerInodes ?? 0) } &+ volumes.reduce(0) { $0 &+ $1.usedInodes }
    }
}

/// Checks a pod's ephemeral storage limits: per emptyDir volume, for the whole pod, and per container.
enum StorageLimits {
    /// Returns the eviction message if the pod exceeds one of its limits, worded as in Kubernetes; otherwise nil.
    static func excess(of pod: PodUsage) -> String? { volumeExcess(pod) ?? podExcess(pod) ?? containerExcess(pod) }

    private static func volumeExcess(_ pod: PodUsage) -> String? {
        for usage in pod.volumes {
            guard let limit = pod.spec.volumeLimits[usage.name], usage.usedBytes > limit.value, limit.value > 0 else {
                continue
            }
            return "Usage of EmptyDir volume \"\(usage.name)\" exceeds the limit \"\(limit.text)\". "
        }
        return nil
    }

    private static func podExcess(_ pod: PodUsage) -> String? {
        let limit = pod.spec.storageLimitBytes
        guard limit > 0, pod.diskBytes > limit else { return nil }
        return "Pod ephemeral local storage usage exceeds the total limit of containers \(Eviction.quantity(limit)). "
    }

    private static func containerExcess(_ pod: PodUsage) -> String? {
        for usage in pod.containers {
            let json = pod.spec.containers.first { $0.name == usage.name && $0.kind == .app }?.json
            guard let limit = json?["resources", "limits", "ephemeral-storage"].flatMap({ Quantity($0) }),
                limit.value > 0, (usage.writableLayerBytes ?? 0) &+ (usage.logBytes ?? 0) > limit.value
            else { continue }
            return "Container \(usage.name) exceeded its local ephemeral storage limit \"\(limit.text)\". "
        }
        return nil
    }
}
