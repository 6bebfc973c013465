// The laws about the pods and volumes of generated workloads: Tern may add pods, but it ends none that Kubernetes would
// keep, and gives no volume a further writer. They know nothing of how the controllers tell their additions apart.
import API

/// The memory of these laws.
struct DataMemory {
    var workloads: [String: Workload] = [:]
    /// The workloads that a user has scaled or given a new image.
    var changed: Set<String> = []
    /// The pods that may be additions, because they were made beside a marked pod or beyond the size of their set. All
    /// other pods are originals.
    fileprivate var doubtful: Set<String> = []
    /// For each set, one entry for each replica by which it was scaled down, with the time.
    fileprivate var reductions: [String: [Milliseconds]] = [:]
    /// The last outage of each node. Outages that the masters may see as one are one.
    fileprivate var outages: [String: ClosedRange<Milliseconds>] = [:]
    /// When a pod of each workload lost its health other than by eviction.
    fileprivate var losses: [String: [Milliseconds]] = [:]
    /// When an urgent pod that Kubernetes would have too has last waited for a node.
    fileprivate var roomNeededAt: Milliseconds?
    /// The uid of the volume on which the first pod of each claim ran.
    fileprivate var volumes: [String: String] = [:]
}

extension Laws {
    func workload(of pod: JSON) -> Workload? { pod.app.flatMap { data.workloads[$0] } }

    func noteOutages() {
        for worker in workers where worker.isDown {
            let last = data.outages[worker.name].flatMap { timeline.now - $0.upperBound <= Self.staleMax ? $0 : nil }
            data.outages[worker.name] = (last?.lowerBound ?? timeline.now)...timeline.now
        }
    }

    func checkData(_ write: Write) {
        guard !data.workloads.isEmpty else { return }
        if write.resource == .replicaSets, let old = write.old, let new = write.new {
            let count: Int = max(0, old.number("spec", "replicas") - new.number("spec", "replicas"))
            data.reductions[new.uid, default: []] += Array(repeating: timeline.now, count: count)
        }
        if write.resource == .persistentVolumes, write.new == nil {
            for container in workers.flatMap(\.runtime.running) { checkData(of: container.pod) }
        }
        guard write.resource == .pods, let workload = workload(of: write.object) else { return }
        noteNeedOfRoom()
        if write.beginsDeletion, let why = objection(to: write, workload) {
            broken(.originalsStay, about: write.object.name, "\(write.object.name) of \(workload.text) \(why)")
        }
        if write.old?.isHealthy == true, write.new?.isHealthy != true { checkBudget(write, workload) }
        noteAdditions(write)
    }

    /// `pod` has just started a container. A pod that is being deleted is no writer, because `checkData` has judged its
    /// deletion.
    func checkVolume(of pod: JSON) {
        guard let workload = workload(of: pod) else { return }
        checkData(of: pod)
        guard workload.writesLastingVolume, let owner = pod.ownerUID.flatMap(truth.object(uid:)),
            owner.kind == "ReplicaSet"
        else { return }
        let writers: [JSON] = workers.flatMap(\.runtime.running).map(\.pod).filter {
            $0.ownerUID == owner.uid && truth.object(uid: $0.uid)?.isActive == true
        }
        guard writers.count > allowed(for: owner) else { return }
        let names: String = writers.map { "\($0.name) on \($0.nodeName)" }.joined(separator: ", ")
        broken(.secondWriter, about: pod.name, "\(workload.text) has the writers \(names)")
    }

    private func checkData(of pod: JSON) {
        // An ephemeral claim ends with its pod, and the next pod of a StatefulSet gets another one of the same name.
        guard let claim = pod.claim, truth.object(uid: pod.uid) != nil else { return }
        let volume: String? = truth.volume(ofClaim: claim)?.uid
        let isEphemeral: Bool = pod["spec", "volumes"]?.elements.contains { $0["ephemeral"] != nil } ?? false
        let key: String = isEphemeral ? "\(pod.uid)/\(claim)" : claim
        if data.volumes[key] == nil { data.volumes[key] = volume }
        guard volume == nil || volume != data.volumes[key] else { return }
        broken(.dataStays, about: pod.name, "\(pod.name) runs, and the volume of the claim \(claim) is gone")
    }

    private func noteAdditions(_ write: Write) {
        guard let set = write.object.ownerUID.flatMap(truth.object(uid:)), set.kind == "ReplicaSet" else { return }
        let active: [JSON] = truth.owned(.pods, by: set).filter(\.isActive)
        if active.count <= set.number("spec", "replicas"), active.allSatisfy({ Replacement(of: $0) == nil }) {
            data.doubtful.subtract(active.map(\.uid))
        } else if write.old == nil {
            data.doubtful.insert(write.object.uid)
        }
    }

    private func noteNeedOfRoom() {
        for pod in truth.all(.pods) where pod.nodeName.isEmpty && workload(of: pod)?.isUrgent == true {
            guard let set = pod.ownerUID.flatMap(truth.object(uid:)) else { continue }
            let placed: Int = truth.owned(.pods, by: set).count {
                $0.isActive && !$0.nodeName.isEmpty && !data.doubtful.contains($0.uid)
            }
            if placed < allowed(for: set) { data.roomNeededAt = timeline.now }
        }
    }

    /// Why the pod must not be deleted; nil: it may.
    private func objection(to write: Write, _ workload: Workload) -> String? {
        let pod: JSON = write.object
        if data.doubtful.contains(pod.uid) || pod.isFinished { return nil }
        switch pod.has("DisruptionTarget") ? pod.condition("DisruptionTarget")?["reason"]?.string : nil {
        case "EvictionByEvictionAPI":
            let mayMove: Bool = workload.isSafeToEvict && !workload.hasFilesOnNode && workload.toleratesSecondCopy
            return write.writer.role == .user || mayMove ? nil : "is evicted by the masters"
        case "DeletionByTaintManager":
            // The outages are noted once a second.
            let lasted: Milliseconds = data.outages[pod.nodeName].map { timeline.now - $0.lowerBound + 1000 } ?? 0
            return lasted >= 300_000 ? nil : "is evicted after an outage of \(secondsText(lasted))"
        case "PreemptionByScheduler":
            let isNeeded: Bool = data.roomNeededAt.map { timeline.now - $0 <= Script.lagMax } ?? false
            return isNeeded ? nil : "is preempted for a pod that Kubernetes would not have"
        default:
            let set: String = pod.ownerUID ?? ""
            data.reductions[set]?.removeAll { timeline.now - $0 > Self.staleMax }
            return data.reductions[set]?.popLast() != nil ? nil : "is deleted, although its set was not scaled down"
        }
    }

    /// Kubernetes has no more healthy pods than replicas. A pod that failed a moment ago may still count as healthy.
    private func checkBudget(_ write: Write, _ workload: Workload) {
        guard write.beginsDeletion, write.object.condition("DisruptionTarget")?["reason"] == "EvictionByEvictionAPI"
        else { return data.losses[workload.name, default: []].append(timeline.now) }
        guard !data.changed.contains(workload.name), truth.get(.podDisruptionBudgets, workload.name) != nil else {
            return
        }
        let recent: Int = data.losses[workload.name, default: []].count { timeline.now - $0 <= Self.staleMax }
        let others: Int = truth.all(.pods).count { $0.app == workload.name && $0.isHealthy }
        guard min(others + recent, workload.replicas - 1) < workload.healthyMin else { return }
        broken(.budget, about: workload.name, "\(write.object.name) of \(workload.text) is evicted")
    }
}

extension JSON {
    fileprivate var isHealthy: Bool { isReady && isActive }
}
