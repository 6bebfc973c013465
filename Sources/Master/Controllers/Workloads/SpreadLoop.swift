// Spreads a Deployment whose replicas all share one node, if the scheduler would choose another. It asks for the
// replacement of one pod, and evicts that pod when the ReplicaSet has answered. A Deployment gets one attempt, and
// another only after a node has changed, so a replacement that fails or lands on the same node causes no loop. If no
// other node has room, the scheduler is asked again when a pod has left one.
import API

struct SpreadLoop: ControllerArea {
    private let spreader: Spreader
    private let loop: Loop

    init(_ setup: ControllerSetup) {
        let spreader: Spreader = Spreader(caches: setup.caches, options: setup.options, scheduler: setup.scheduler)
        self.spreader = spreader
        loop = Loop("replica-spread-controller", setup, width: 1, seed: { spreader.caches.deployments.keys }) {
            await spreader.reconcile($0, $1)
        }
    }

    func registerHandlers() {
        let caches: Caches = spreader.caches
        caches.deployments.onChange { [self] key, _, new in
            if new == nil { spreader.forget(key) } else { loop.enqueue(key) }
        }
        caches.pods.onChange { [loop] _, old, new in
            guard let old, old.replacement != new?.replacement || (!old.isSafeToEvict && new?.isSafeToEvict == true),
                let owner = old.owner,
                let name = caches.replicaSets.get("\(old.namespace)/\(owner.name)")?.controllerReference?["name"]?
                    .string
            else { return }
            loop.enqueue("\(old.namespace)/\(name)")
        }
        caches.pods.onChange { [self] _, old, new in
            guard let old, !old.nodeName.isEmpty, !old.isFinished, new?.isFinished != false else { return }
            for key in spreader.noteRoom() { loop.enqueue(key) }
        }
        caches.disruptionBudgets.onChange { [self] _, _, _ in
            for key in spreader.memory.withLock({ exchange(&$0.blocked, with: []) }) { loop.enqueue(key) }
        }
        caches.nodes.onChange { [self] _, old, new in
            guard let new, new.ready == "True", !new.unschedulable else { return }
            if let old, old.ready == "True", !old.unschedulable, old.taints == new.taints, old.labels == new.labels {
                return
            }
            for key in spreader.noteNewPlace() { loop.enqueue(key) }
        }
    }
}

private struct Spreader: Sendable {
    struct Memory: Sendable {
        /// The UID of the ReplicaSet that has had its attempt, by the key of the Deployment.
        var tried: [String: String] = [:]
        /// The Deployments whose disruption budget forbids a move.
        var blocked: Set<String> = []
        /// Those of `tried` for which the scheduler has found no other node.
        var unplaced: Set<String> = []
        /// No move starts before this time of the monotonic clock.
        var calmAt: Int64 = .min
    }

    /// A node must be unchanged for this time before it gets a replica.
    private static let calmMilliseconds: Int64 = 10_000
    /// A move shows in the caches within this time. It is also the pause between looks at a Deployment that waits.
    private static let pauseMilliseconds: Int64 = 3000

    let caches: Caches
    let options: ControllerOptions
    let scheduler: Locked<NodeChoice?>
    let memory: Locked<Memory> = Locked(Memory())

    func forget(_ key: String) {
        memory.withLock {
            $0.tried[key] = nil
            $0.blocked.remove(key)
            $0.unplaced.remove(key)
        }
    }

    /// Returns the Deployments that get another attempt.
    func noteNewPlace() -> [String] {
        memory.withLock { memory in
            memory.calmAt = MonotonicClock.milliseconds + Self.calmMilliseconds
            return exchange(&memory.tried, with: [:]).keys.sorted()
        }
    }

    /// Returns the Deployments for which the scheduler is asked again.
    func noteRoom() -> [String] {
        memory.withLock { memory in
            for key in memory.unplaced { memory.tried[key] = nil }
            return exchange(&memory.unplaced, with: []).sorted()
        }
    }

    func reconcile(_ key: String, _ leader: ActingLeader) async -> ReconcileResult {
        guard let deployment = caches.deployments.get(key) else { return ReconcileResult() }
        if let pod = movingReplica(of: deployment) { return await finishMove(of: pod, key, leader) }
        guard let (set, pods) = restingReplicas(of: deployment), let pod = pods.first(where: Self.mayEnd),
            let choose = scheduler.withLock({ $0 })
        else { return ReconcileResult() }
        guard pods.allSatisfy({ $0.nodeName == pod.nodeName }) else {
            forget(key)
            return ReconcileResult()
        }
        let rules = caches.replacementRules(of: set, options.settings.earlyReplacement)
        guard memory.withLock({ $0.tried[key] }) != set.uid, rules.mayOverlap(pod), budgetsAllow(pod, of: key) else {
            return ReconcileResult()
        }
        let calmAt: Int64 = memory.withLock { $0.calmAt }
        let isMoving: Bool = caches.pods.all(.leaving).contains { $0.replacementCause == .spread }
        guard MonotonicClock.milliseconds >= calmAt, !isMoving, !options.isTurnHeld() else {
            return ReconcileResult(requeueAfter: Self.pauseMilliseconds / 3)
        }
        // Admission may have added volumes, requests and constraints that the template lacks.
        let whole: JSON
        do { whole = try await leader.client.get(.pods, namespace: pod.namespace, name: pod.name) } catch {
            if error.isNotFound { return ReconcileResult(requeueAfter: Self.pauseMilliseconds) }
            let read: Change = .require(.alive(.pods, Target(pod)))
            return ReconcileResult(failures: [ReconcileResult.Failure(change: read, error: error)])
        }
        let moves: Bool = choose(whole).map { $0 != pod.nodeName } == true
        let result = await leader.perform(moves ? LeavingReplicas.ask(for: pod, .spread, now: leader.now()) : [])
        memory.withLock { memory in
            // A node that has changed meanwhile may alter the choice.
            if result.failures.isEmpty, moves || memory.calmAt == calmAt { memory.tried[key] = set.uid }
            if !moves { memory.unplaced.insert(key) } else { memory.unplaced.remove(key) }
            if moves { memory.calmAt = max(memory.calmAt, MonotonicClock.milliseconds + Self.pauseMilliseconds) }
        }
        let isOpen: Bool = memory.withLock { $0.tried[key] } == nil
        return isOpen ? result.merged(with: ReconcileResult(requeueAfter: Self.pauseMilliseconds)) : result
    }

    private func movingReplica(of deployment: JSON) -> PodView? {
        let moving: [PodView] = caches.pods.all(.leaving).filter { $0.replacementCause == .spread }
        guard !moving.isEmpty else { return nil }
        let sets: [String] = caches.replicaSets.values("owner:\(deployment.uid)").map(\.uid)
        return moving.first { sets.contains($0.owner?.uid ?? "") }
    }

    /// Evicts the pod when its replacement is ready. Without the pod's condition, the set ends the replacement instead.
    private func finishMove(of pod: PodView, _ key: String, _ leader: ActingLeader) async -> ReconcileResult {
        guard pod.replacement == .ready, let owner = pod.owner else { return ReconcileResult() }
        guard Self.mayEnd(pod), budgetsAllow(pod, of: key) else {
            memory.withLock { $0.tried[key] = nil }
            return await leader.perform([LeavingReplicas.withdrawal(for: pod)])
        }
        let lineage = ReplicaLineage(caches.pods.values("owner:\(owner.uid)").filter(\.isActive))
        let later = ReconcileResult(requeueAfter: Self.pauseMilliseconds)
        guard lineage.replacements(of: pod).contains(where: \.isReady) else { return later }
        var eviction: JSON = ["apiVersion": "policy/v1", "kind": "Eviction", "metadata": ["name": .string(pod.name)]]
        eviction["deleteOptions", "preconditions"] = [
            "uid": .string(pod.uid), "resourceVersion": .string(pod.resourceVersion)
        ]
        do {
            _ = try await leader.client.create(
                .pods, namespace: pod.namespace, name: pod.name, subresource: "eviction", eviction)
            return ReconcileResult(written: [.gone(.pods, Target(pod))])
        } catch {
            if error.isNotFound || error.isConflict { return later }
            // 429 and 5xx ask for another try, which ends when the condition lapses.
            let isFinal: Bool = error.code != 429 && error.code < 500
            let event: Change = .event(pod, warning: true, "SpreadingRefused", "The eviction failed: \(error.message)")
            return later.merged(
                with: await leader.perform([event] + (isFinal ? [LeavingReplicas.withdrawal(for: pod)] : [])))
        }
    }

    /// The Deployment's only set with pods, and these; nil unless it has several and all are available and stay.
    private func restingReplicas(of deployment: JSON) -> (set: JSON, pods: [PodView])? {
        let wanted: Int64 = deployment.number("spec", "replicas", or: 1)
        let counts: [Int64] = ["replicas", "updatedReplicas", "availableReplicas"].map {
            deployment.number("status", $0)
        }
        guard wanted > 1, !deployment.isBeingDeleted, deployment["spec", "paused"] != true,
            deployment.number("status", "observedGeneration") == deployment.generation,
            counts.allSatisfy({ $0 == wanted }),
            let set = caches.replicaSets.values("owner:\(deployment.uid)").first(where: {
                $0.number("spec", "replicas") == wanted
            })
        else { return nil }
        let pods: [PodView] = caches.pods.values("owner:\(set.uid)").filter(\.isActive)
        return pods.count == wanted && pods.allSatisfy { $0.isReady && $0.replacement == nil } ? (set, pods) : nil
    }

    private func budgetsAllow(_ pod: PodView, of key: String) -> Bool {
        // The note comes first, so that no change of a budget is missed.
        memory.withLock { _ = $0.blocked.insert(key) }
        return caches.disruptionBudgets.maybeSelecting(pod.labels, in: pod.namespace).allSatisfy {
            !MatchSelector($0["spec", "selector"]).matches(pod.labels) || $0.number("status", "disruptionsAllowed") > 0
        }
    }

    private static func mayEnd(_ pod: PodView) -> Bool { pod.isSafeToEvict && !pod.volumes.hasFilesOnNode }
}
