// The kubelet's eviction logic. It evicts pods that exceed their own storage limits and, when the node is short of a
// resource, the pod that exceeds its requests most. Order, messages and conditions follow Kubernetes, and critical pods
// are never evicted. No I/O: usage and time are arguments.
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
    }

    /// An eviction signal that has fallen below its threshold.
    struct Shortage {
        var signal: EvictionThresholds.Signal
        var threshold: Int64
        var available: Int64
    }

    private let thresholds: EvictionThresholds
    /// The time at which each pressure condition's threshold was last crossed.
    private var lastCrossedAt: [String: Nanoseconds] = [:]
    private var lastVictim: (uid: String, at: Nanoseconds)?

    package init(_ thresholds: EvictionThresholds) { self.thresholds = thresholds }

    /// Decides on pressure conditions and evictions. `mayFreeImages` says that removing images could still free disk
    /// space, which is tried before evicting any pod.
    package mutating func decide(_ stats: NodeStats, mayFreeImages: Bool, now: Nanoseconds) -> Decision {
        var decision = Decision()
        let shortages = shortages(stats)
        for shortage in shortages { lastCrossedAt[shortage.signal.condition] = now }
        lastCrossedAt = lastCrossedAt.filter { now &- $0.value < Self.pressureTransitionPeriod }
        decision.pressures = lastCrossedAt.keys.sorted(by: >)
        let pods = stats.pods.filter { $0.isEvictable && !$0.spec.isCritical }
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
        guard let pod = Self.ranked(pods, shortage.signal).first else { return decision }
        lastVictim = (pod.spec.uid, now)
        let message = Self.message(shortage, pod)
        decision.victims = [
            Victim(
                pod: pod.spec,
                verdict: .init(
                    reason: "Evicted", message: message, graceSeconds: Self.graceSeconds, isDisruption: true),
                signal: shortage.signal.rawValue)
        ]
        return decision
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

    private func machineShortages(_ stats: NodeStats) -> [Shortage] {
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
            guard capacity > 0, available < threshold else { return nil }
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
            case .nodeFS, .imageFS: pod.diskBytes &- pod.spec.requests.storageBytes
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

    private static func message(_ shortage: Shortage, _ pod: PodUsage) -> String {
        let resource = shortage.signal.resource
        var text =
            "The node was low on resource: \(resource). "
            + "Threshold quantity: \(self.quantity(shortage.threshold)), "
            + "available: \(self.quantity(shortage.available)). "
        guard resource != "inodes", resource != "pids" else { return text }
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
