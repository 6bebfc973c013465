// The laws about the number of pods, the completions of Jobs, disruption budgets and placement.
import API

extension Laws {
    /// The number of pods that the spec allows; nil: the kind has none.
    private func size(of object: JSON) -> Int? {
        switch object.kind {
        case "ReplicaSet": object.number("spec", "replicas")
        case "Job": object.number("spec", "parallelism")
        case "Deployment": object.number("spec", "replicas") + surge(of: object)
        default: nil
        }
    }

    private func surge(of deployment: JSON) -> Int {
        guard let surge = deployment["spec", "strategy", "rollingUpdate", "maxSurge"] else { return 0 }
        let percent: Int = surge.string.flatMap { Int($0.dropLast()) } ?? 0
        return surge.int.map { Int($0) } ?? (deployment.number("spec", "replicas") * percent + 99) / 100
    }

    /// The largest size that a cache can still show.
    func allowed(for object: JSON) -> Int {
        let former = (formerSizes[object.uid] ?? []).filter { timeline.now - $0.until <= Self.staleMax }
        return former.map(\.size).reduce(size(of: object) ?? 0, max)
    }

    func checkPodCount(_ write: Write) {
        if let old = write.old, let before = size(of: old), before != write.new.flatMap(size(of:)) {
            formerSizes[old.uid, default: []].append((before, timeline.now))
        }
        guard let new = write.new, let owner = new.ownerUID.flatMap(truth.object(uid:)) else { return }
        func demand(_ count: Int, atMost limit: Int, _ what: String) {
            guard count > limit else { return }
            broken(
                .podCount, about: owner.name,
                "the \(owner.kind) \(owner.name) has \(count) \(what), and may have \(limit)")
        }
        if owner.kind == "Deployment", new.number("spec", "replicas") > write.old?.number("spec", "replicas") ?? 0 {
            let sum = truth.owned(.replicaSets, by: owner).reduce(0) { $0 + $1.number("spec", "replicas") }
            demand(sum, atMost: allowed(for: owner), "replicas in its ReplicaSets")
        }
        guard write.old == nil else { return }
        let active = truth.owned(.pods, by: owner).filter(\.isActive)
        switch owner.kind {
        case "ReplicaSet", "Job":
            // A replica that is marked as leaving has its replacement beside it, unless the application forbids that.
            // A second writer has a law of its own.
            let mayOverlap =
                workload(of: new).map { $0.toleratesSecondCopy || $0.writesLastingVolume }
                ?? [App.web, .heavy, .plain].contains { $0.name == new.app }
            let counted = active.count { !mayOverlap || Replacement(of: $0) == nil }
            demand(counted, atMost: allowed(for: owner), "pods")
            guard let index = new.annotations[Self.indexKey] else { return }
            demand(active.count { $0.annotations[Self.indexKey] == index }, atMost: 1, "pods of index \(index)")
        case "DaemonSet":
            demand(active.count { $0["spec", "affinity"] == new["spec", "affinity"] }, atMost: 1, "pods for one node")
        case "CronJob":
            let running = truth.owned(.jobs, by: owner).count { !$0.isFinishedJob && !$0.isBeingDeleted }
            demand(running, atMost: 1, "running Jobs")
        default: break
        }
    }

    /// A marked pod does not count, so each mark of the controllers needs its cause.
    func checkMark(_ write: Write) {
        func hasOutage(_ node: JSON?) -> Bool {
            (node?["spec", "taints"]?.elements ?? []).contains {
                $0["key"] == "node.kubernetes.io/unreachable" || $0["key"] == "node.kubernetes.io/not-ready"
            }
        }
        if write.resource == .nodes, hasOutage(write.old) { taintedAt[write.object.name] = timeline.now }
        guard write.resource == .pods, let pod = write.new, Replacement(of: pod) != nil,
            write.old.flatMap(Replacement.init(of:)) == nil
        else { return }
        let wasTainted: Bool = taintedAt[pod.nodeName].map { timeline.now - $0 <= Self.staleMax } ?? false
        let others: [JSON] = truth.all(.pods).filter { $0.ownerUID == pod.ownerUID && $0.uid != pod.uid }
        switch Replacement.condition(of: pod)?["reason"]?.string {
        case "NodeLost" where !wasTainted && !hasOutage(truth.all(.nodes).first { $0.name == pod.nodeName }):
            broken(.podCount, about: pod.name, "\(pod.name) gets a replacement, although \(pod.nodeName) is well")
        case "NodeLost" where !hasMissedPings(pod.nodeName):
            broken(.podCount, about: pod.name, "\(pod.name) gets a replacement, although \(pod.nodeName) answers pings")
        case "Spreading"
        where others.contains { $0.isActive && Replacement.condition(of: $0)?["reason"] == "Spreading" }:
            broken(.podCount, about: pod.name, "\(pod.name) moves while another replica does")
        default: break
        }
    }

    private func hasMissedPings(_ node: String) -> Bool {
        faults.contains { fault, _ in
            switch fault {
            case .cutOffNode(let index), .powerOff(let index): nodeName(index) == node
            default: false
            }
        }
    }

    private static let indexKey = "batch.kubernetes.io/job-completion-index"

    func checkJobCount(_ write: Write) {
        guard let new = write.new else { return }
        if write.resource == .jobs, new.number("status", "succeeded") > successes[new.uid]?.count ?? 0 {
            let text =
                "counts \(new.number("status", "succeeded")) successes, and had \(successes[new.uid]?.count ?? 0)"
            broken(.jobCount, about: new.name, "the Job \(new.name) \(text)")
        }
        guard write.resource == .pods, new.ownerKind == "Job", let job = new.ownerUID.flatMap(truth.object(uid:)) else {
            return
        }
        if new.phase == "Succeeded", write.old?.phase != "Succeeded" || write.old?.ownerUID != job.uid {
            successes[job.uid, default: [:]][new.uid] = !new.isBeingDeleted && new.app != nil
        }
        guard write.old == nil, job["spec", "completionMode"] != "Indexed" else { return }
        let done = successes[job.uid]?.values.count { $0 } ?? 0
        let active = truth.owned(.pods, by: job).count(where: \.isActive)
        guard done + active > job["spec", "completions"]?.int.map({ Int($0) }) ?? .max else { return }
        broken(
            .jobCount, about: job.name,
            "the Job \(job.name) runs \(active) pods after \(done) successes: one was not counted")
    }

    /// A budget's status follows the pods with a delay, so pods that failed a moment ago still count as healthy.
    func checkBudget(_ write: Write) {
        func isHealthy(_ pod: JSON?) -> Bool {
            pod?.app == App.web.name && pod?.isReady == true && pod?.isActive == true
        }
        guard write.resource == .pods, isHealthy(write.old), !isHealthy(write.new) else { return }
        guard write.new?.condition("DisruptionTarget")?["reason"] == "EvictionByEvictionAPI", write.beginsDeletion,
            let budget = truth.get(.podDisruptionBudgets, App.web.name)
        else { return losses.append(timeline.now) }
        losses.removeAll { timeline.now - $0 > Self.staleMax }
        let healthy = truth.all(.pods).count(where: isHealthy)
        guard healthy + losses.count < budget.number("spec", "minAvailable") else { return }
        broken(.budget, about: App.web.name, "the eviction of \(write.object.name) leaves \(healthy) healthy pods")
    }

    func checkPlacement(_ write: Write) {
        guard write.resource == .pods, write.old?.nodeName == "", let pod = write.new,
            let worker = workers.first(where: { $0.name == pod.nodeName }),
            let why = truth.obstacle(for: pod, on: worker)
        else { return }
        broken(.placement, about: pod.name, "\(pod.name) is bound to \(worker.name), but \(why)")
    }
}
