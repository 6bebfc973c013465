// The scheduler's logic, without I/O or clocks: it takes cluster changes and returns decisions, one pod at a time. A
// scheduled pod is assumed to be on its node at once, so that the next decision accounts for it. The caller then
// reports whether the binding succeeded.

import API

/// A decision and the pod that it concerns.
package struct Attempt: Sendable {
    package var pod: SchedulingPod
    package var decision: Decision
    /// Whether the caller must still call `search(for:)` to find preemption victims. `decision` is then only a
    /// placeholder.
    package var needsPreemptionSearch = false
    /// The unbound PersistentVolumeClaims that wait for the pod's node, with the volumes that they get there.
    package var volumes: [VolumeChoice] = []
    /// ResourceClaims to reserve for the pod.
    package var devices: [ClaimedDevices] = []
    /// A ResourceClaim to deallocate, because the pod fits no node with the claim's current devices.
    package var claimToDeallocate: ClaimedDevices?
}

/// The scheduler's state: the cluster snapshot, the queue and the assumed pods.
package struct SchedulerCore: Sendable {
    /// The nodes with their bound and assumed pods, and the storage and device objects.
    package internal(set) var snapshot = Snapshot()
    package private(set) var queue = SchedulingQueue()
    /// Pods that wait for a node, by key.
    private var pendingPods: [String: SchedulingPod] = [:]
    /// The uids of the pods that were assigned a node but are not yet seen as bound, by key.
    private var assumed: [String: String] = [:]
    /// The nominated node of each waiting pod that has one, by pod key.
    private var nominations: [String: String] = [:]

    package init() {}

    /// Records a node that was added or changed. In all methods, `now` is a monotonic time in milliseconds.
    package mutating func apply(node: SchedulingNode, now: Int64) {
        let (old, isChanged) = snapshot.set(node)
        if old == nil { restoreNominations(on: node.name) }
        if isChanged { requeuePods(.node(old: old, new: node), now: now) }
    }

    package mutating func removeNode(_ name: String, now: Int64) {
        snapshot.removeNode(name)
        requeuePods(.nodeRemoved, now: now)
    }

    /// Records a namespace's labels; nil if the namespace was deleted.
    package mutating func apply(namespace: String, labels: [String: String]?, now: Int64) {
        snapshot.namespaceLabels[namespace] = labels
        requeuePods(.namespaceLabels, now: now)
    }

    /// Records a PodDisruptionBudget; nil removes it.
    package mutating func apply(budget key: String, _ budget: SchedulingBudget?) { snapshot.budgets[key] = budget }

    /// Records the selector of the Service `namespace/name`; nil removes it.
    package mutating func apply(service key: String, selector: [String: String]?) {
        let namespace: String = key.split(byte: "/").first.map(String.init) ?? ""
        snapshot.serviceSelectors[namespace, default: [:]][key] = selector?.isEmpty == false ? selector : nil
        if snapshot.serviceSelectors[namespace]?.isEmpty == true { snapshot.serviceSelectors[namespace] = nil }
    }

    /// Records a pod that was added or changed.
    package mutating func apply(pod: SchedulingPod, now: Int64) {
        // A pod uses resources if it is bound and has not finished.
        if pod.usesNodeResources { return applyBoundPod(pod, now: now) }
        guard pod.isPending else { return removePod(pod.key, now: now) }
        let previous = pendingPods.updateValue(pod, forKey: pod.key)
        // An assumed pod is not queued again. If the UID differs, the assumed pod was replaced by one of the same name.
        if assumed[pod.key] == pod.uid { return }
        if assumed[pod.key] != nil { removeFromNode(pod.key, now: now) }
        if pod.nominatedNodeName != (previous?.nominatedNodeName ?? "") { followNomination(of: pod) }
        let hasChanged = previous.map { !$0.hasSameSchedulingInputs(pod) } ?? false
        queue.add(pod.key, priority: pod.priority, forceReady: hasChanged)
    }

    /// Forgets a pod that was deleted or no longer concerns this scheduler.
    package mutating func removePod(_ key: String, now: Int64) {
        let pod = pendingPods.removeValue(forKey: key)
        let nominated = nominations[key].flatMap { snapshot.node($0) }
        assumed[key] = nil
        queue.remove(key)
        withdrawNomination(key)
        // The room that was reserved on the nominated node is free again.
        if let pod, let nominated { requeuePods(.podRemoved(pod, from: nominated), now: now) }
        removeFromNode(key, now: now)
    }

    /// The next scheduling decision; nil if no pod is due.
    package mutating func next(
        now: Int64, using random: inout some RandomNumberGenerator, monitor: LoopMonitor? = nil
    ) -> Attempt? {
        while let key = queue.next(now: now) {
            guard let pod = pendingPods[key] else {
                queue.remove(key)
                continue
            }
            guard let monitor else {
                if let attempt = decide(pod, now: now, using: &random) { return attempt }
                continue
            }
            switch monitor.run(pod.workItem, { decide(pod, now: now, using: &random) }) {
            case .some(let attempt?): return attempt
            case .some(nil): continue
            case nil:
                queue.markFailed(key, now: now)
                return Attempt(pod: pod, decision: .fail(message: "the pod is set aside: it has stopped two masters"))
            }
        }
        return nil
    }

    /// nil if the pod waits and there is nothing to report.
    private mutating func decide(
        _ pod: SchedulingPod, now: Int64, using random: inout some RandomNumberGenerator
    ) -> Attempt? {
        let key: String = pod.key
        if !pod.deviceClaims.isEmpty { snapshot.devices.rebuildStalePools() }
        let cycle = SchedulingCycle(pod, snapshot)
        // A ResourceClaim has yet to be created from its template. The pod waits, and nothing is reported.
        if cycle.devices?.awaitsClaim == true {
            queue.markUnschedulable(key, now: now)
            return nil
        }
        // A problem with the pod's claims, such as a missing one, rules out every node.
        if !cycle.problem.isEmpty {
            queue.markUnschedulable(key, now: now)
            let text = "0/\(snapshot.sortedSlots.count) nodes are available: \(cycle.problem)."
            return Attempt(pod: pod, decision: .refuse(message: text, preemption: nil))
        }
        switch Decider.findNode(cycle, snapshot, using: &random) {
        case .node(let node):
            let reservations = cycle.devices?.reservations(on: node, using: &random) ?? []
            for reservation in reservations {
                snapshot.devices.assume(reservation.claim.key, reservation.assumed, for: pod.uid)
            }
            let volumes = cycle.volumes.choices(on: node, in: snapshot)
            for choice in volumes { snapshot.storage.hold(choice) }
            snapshot.put(pod, on: node)
            assumed[key] = pod.uid
            withdrawNomination(key)
            return Attempt(
                pod: pod, decision: .bind(node: node), volumes: volumes, devices: reservations.map(\.claim))
        case .unschedulable(let refusals) where holdsPreemption(of: pod):
            queue.markFailed(key, now: now)
            let text: String = Decider.summary(refusals.flatMap(\.refusal.reasons), nodes: snapshot.sortedSlots.count)
            let message: String = "\(text) preemption: waits for the eviction of the pod that it replaces."
            return Attempt(pod: pod, decision: .refuse(message: message, preemption: nil))
        case .unschedulable(let refusals):
            queue.markUnschedulable(key, now: now)
            let claimToDeallocate = cycle.devices?.claimToDeallocate
            let search = PreemptionSearch(cycle, snapshot, refusals)
            if search.isExpensive {
                let decision = Decision.refuse(message: "", preemption: nil)
                return Attempt(
                    pod: pod, decision: decision, needsPreemptionSearch: true, claimToDeallocate: claimToDeallocate)
            }
            return Attempt(pod: pod, decision: search.run(), claimToDeallocate: claimToDeallocate)
        case .failed(let message):
            queue.markFailed(key, now: now)
            return Attempt(pod: pod, decision: .fail(message: message))
        }
    }

    /// Kubernetes would not have a replacement before its original ends, and a preemption cannot be taken back.
    private func holdsPreemption(of pod: SchedulingPod) -> Bool {
        pod.isAddition(among: snapshot.pod) && pod.mayPreempt && snapshot.hasPods(below: pod.priority)
    }

    /// Prepares the search for preemption victims for a pod that fitted no node. Returns nil if the pod has a node or
    /// is gone, or if it fits a node by now; in the last case it is queued again at once.
    package mutating func search(for pod: SchedulingPod) -> PreemptionSearch? {
        guard let current = pendingPods[pod.key], current.uid == pod.uid, assumed[pod.key] == nil else { return nil }
        let cycle = SchedulingCycle(current, snapshot)
        var refusals: [(slot: Int, refusal: Refusal)] = []
        for slot in snapshot.sortedSlots {
            guard let refusal = cycle.refusal(of: slot, in: snapshot) else {
                queue.add(pod.key, priority: current.priority, forceReady: true)
                return nil
            }
            refusals.append((slot, refusal))
        }
        return PreemptionSearch(cycle, snapshot, refusals)
    }

    /// Nominates a node for a preempting pod. Returns the lower-priority pods that lose their nomination there.
    package mutating func nominate(_ pod: SchedulingPod, on node: String) -> [SchedulingPod] {
        guard pendingPods[pod.key]?.uid == pod.uid, assumed[pod.key] == nil else { return [] }
        let displaced = snapshot.node(node)?.nominatedPods.filter { $0.priority < pod.priority } ?? []
        for other in displaced { withdrawNomination(other.key) }
        setNomination(for: pod, on: node)
        return displaced
    }

    /// The binding was refused: the pod is tried again.
    package mutating func bindingFailed(_ pod: SchedulingPod, now: Int64) {
        guard assumed[pod.key] == pod.uid else { return }
        assumed[pod.key] = nil
        removeFromNode(pod.key, now: now)
        queue.markFailed(pod.key, now: now)
    }

    /// Drops a pod whose binding failed because the pod no longer exists.
    package mutating func podIsGone(_ pod: SchedulingPod, now: Int64) {
        guard assumed[pod.key] == pod.uid else { return }
        removePod(pod.key, now: now)
    }

    /// Drops all assumed pods and held devices and volumes after leadership is lost.
    package mutating func reset() {
        for key in assumed.keys.sorted() { snapshot.remove(key) }
        assumed = [:]
        snapshot.devices.releaseAll()
        snapshot.storage.heldVolumes = [:]
        for key in nominations.keys.sorted() where pendingPods[key]?.nominatedNodeName.isEmpty ?? true {
            withdrawNomination(key)
        }
        queue.reset()
    }

    /// The time at which `next` may return a decision again; nil if only a cluster change can cause one.
    package mutating func deadline() -> Int64? { queue.deadline() }
}

extension SchedulerCore {
    /// Removes a pod from its node, and requeues the pods that this may help.
    private mutating func removeFromNode(_ key: String, now: Int64) {
        guard let (pod, slot) = snapshot.remove(key) else { return }
        assumed[key] = nil
        requeuePods(.podRemoved(pod, from: snapshot.slots[slot]), now: now)
    }

    /// Records a pod that is bound to a node, and requeues the pods that this may help.
    private mutating func applyBoundPod(_ pod: SchedulingPod, now: Int64) {
        let wasPending = pendingPods.removeValue(forKey: pod.key) != nil
        assumed[pod.key] = nil
        queue.remove(pod.key)
        withdrawNomination(pod.key)
        let previous = snapshot.pod(pod.key)
        snapshot.put(pod, on: pod.nodeName)
        let isRelabelled = previous?.labels != pod.labels
        if wasPending || isRelabelled { requeuePods(.podAdded(pod), now: now) }
        guard let previous, let node = snapshot.node(pod.nodeName) else { return }
        // Three changes may unblock other pods: new labels, deletion (a terminating pod does not count for spreading)
        // and smaller requests.
        let mayUnblockOthers =
            isRelabelled || previous.isBeingDeleted != pod.isBeingDeleted
            || previous.requests.hasMore(than: pod.requests, for: previous.requests)
        if mayUnblockOthers { requeuePods(.podRemoved(previous, from: node), now: now) }
    }

    /// Requeues the unschedulable pods that the change may help.
    mutating func requeuePods(_ change: ClusterChange, now: Int64) {
        let labels = snapshot.namespaceLabels
        let pendingPods = pendingPods
        queue.handleChange(now: now) { key in pendingPods[key].map { change.mayHelp($0, labels) } ?? false }
    }

    /// Follows the nomination in the pod's status; an empty name withdraws it.
    private mutating func followNomination(of pod: SchedulingPod) {
        if pod.nominatedNodeName.isEmpty {
            withdrawNomination(pod.key)
        } else {
            setNomination(for: pod, on: pod.nominatedNodeName)
        }
    }

    private mutating func setNomination(for pod: SchedulingPod, on node: String) {
        withdrawNomination(pod.key)
        nominations[pod.key] = node
        snapshot.nominate(pod, for: node)
    }

    private mutating func withdrawNomination(_ key: String) {
        if let node = nominations.removeValue(forKey: key) { snapshot.withdrawNomination(key, from: node) }
    }

    /// Restores the nominations for a node that has just been added to the snapshot.
    private mutating func restoreNominations(on node: String) {
        for (key, name) in nominations where name == node {
            if let pod = pendingPods[key] { snapshot.nominate(pod, for: node) }
        }
    }
}

extension SchedulingPod {
    var workItem: LoopMonitor.Item { LoopMonitor.Item(loop: "scheduler", key: key) }
}
