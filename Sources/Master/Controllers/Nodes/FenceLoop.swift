// Takes the pods that opted in to fencing from a silent node, once `FenceCase` shows that they have stopped. It first
// names them in the node's Lease, by a write that fails if the node has renewed it. Then it frees their volumes and
// deletes them, and their controllers replace them. A machine that has booted again before that keeps its pods, and
// starts them anew. An NFS server may keep the dead client's locks and delegations for a while.
import API
import Fencing
import Polling

struct FenceLoop: ControllerArea {
    private let caches: Caches
    private let loop: Loop

    init(_ setup: ControllerSetup) {
        let fencer: Fencer = Fencer(
            caches: setup.caches, health: setup.health, isExcused: setup.options.isAwayAsPlanned)
        caches = setup.caches
        loop = Loop(
            "fencing-controller", setup,
            seed: {
                fencer.nodes.withLock { $0 = [:] }
                return Set(fencer.caches.pods.all(.fenceable).map(\.nodeName)).subtracting([""]).sorted()
            }
        ) { await fencer.reconcile($0, $1) }
    }

    func registerHandlers() {
        caches.pods.onChange { [loop] _, old, new in
            if let new, new.isFenceable, !new.nodeName.isEmpty, old?.nodeName != new.nodeName {
                loop.enqueue(new.nodeName)
            }
        }
    }
}

private struct Fencer: Sendable {
    /// A node without an entry may have pods that are named in its Lease, and not yet deleted.
    enum Standing: Sendable {
        case trusted
        case suspected(FenceCase)
    }

    private static let namespace: String = "kube-node-lease"
    /// A case only reads, so it opens well before the node is NotReady.
    private static let silenceMilliseconds: Int64 = FailoverTimes.Heartbeat.missed
    /// The Lease keeps the UIDs of so many deleted pods, which a worker's cache may still have.
    private static let formerPodsMax: Int = 256

    let caches: Caches
    let health: Locked<NodeHealth>
    let isExcused: @Sendable (_ node: String) -> Bool
    let nodes: Locked<[String: Standing]> = Locked([:])

    func reconcile(_ node: String, _ leader: ActingLeader) async -> ReconcileResult {
        let pods: [PodView] = caches.pods.values("node:\(node)").filter(\.isFenceable)
        guard !pods.isEmpty else {
            nodes.withLock { $0[node] = nil }
            return ReconcileResult()
        }
        if case .trusted = nodes.withLock({ $0[node] }), !isSilent(node) { return .retryInOneSecond }
        let changes: [Change]
        do { changes = try await plan(node, pods, leader) } catch {
            let read: Change = .require(.alive(.nodes, Target(namespace: "", name: node, uid: "")))
            return ReconcileResult(failures: [ReconcileResult.Failure(change: read, error: error)], requeueAfter: 1000)
        }
        var result: ReconcileResult = await leader.perform(changes)
        result.failures.removeAll { $0.error.isConflict }
        result.requeueAfter = 500
        return result
    }

    private func isSilent(_ node: String) -> Bool {
        health.withLock { $0.silence(of: node, now: MonotonicClock.milliseconds) } > Self.silenceMilliseconds
    }

    private func plan(_ node: String, _ pods: [PodView], _ leader: ActingLeader) async throws(StatusError) -> [Change] {
        let began: Int64 = MonotonicClock.nanoseconds
        let lease: JSON = try await lease(of: node, leader) ?? [:]
        let fenced: [String] = lease[note: .fenced] ?? []
        // A finalizer may keep a deleted pod for long.
        let doomed: [PodView] = pods.filter { fenced.contains($0.uid) }
        let removals: [Change] = try await removal(of: doomed, from: node, leader)
        let waiting: [String] = pods.filter { !fenced.contains($0.uid) && (!$0.isFinished || $0.isBeingDeleted) }.map(
            \.uid)
        var witnesses: [JSON] = []
        for name in FenceCase.witnesses(in: lease) ?? [] {
            if let found = try await self.lease(of: name, leader) { witnesses.append(found) }
        }
        let standing: Standing? = nodes.withLock { $0.removeValue(forKey: node) }
        if case .suspected(var evidence) = standing {
            let verdict: FenceCase.Verdict = evidence.weigh(lease: lease, witnesses: witnesses, began: began)
            if verdict != .void { nodes.withLock { [evidence] in $0[node] = .suspected(evidence) } }
            guard verdict == .stopped, !waiting.isEmpty, !isExcused(node) else { return removals }
            var patch: JSON = ["metadata": ["resourceVersion": .string(lease.resourceVersion)]]
            patch[note: .fenced] = Array(fenced.suffix(max(Self.formerPodsMax, doomed.count))) + waiting
            return removals + [.patch(.leases, Target(lease), .merge, patch)]
        }
        if isSilent(node) {
            let evidence: FenceCase = FenceCase(lease: lease, witnesses: witnesses, now: MonotonicClock.nanoseconds)
            nodes.withLock { $0[node] = .suspected(evidence) }
        } else if doomed.isEmpty {
            nodes.withLock { $0[node] = .trusted }
        }
        return removals
    }

    private func lease(of node: String, _ leader: ActingLeader) async throws(StatusError) -> JSON? {
        try await leader.client.find(.leases, namespace: Self.namespace, name: node)
    }

    private func removal(
        of pods: [PodView], from name: String, _ leader: ActingLeader
    ) async throws(StatusError) -> [Change] {
        if pods.isEmpty { return [] }
        let node: JSON = try await leader.client.get(.nodes, namespace: nil, name: name)
        let others: [PodView] = caches.pods.values("node:\(name)").filter { pod in
            !pod.isFinished && !pods.contains { $0.uid == pod.uid }
        }
        let freed: Set<String> = volumes(of: pods).subtracting(volumes(of: others))
        let used: [String] = AttachedVolume.inUse(on: node)
        let patch: JSON = [
            "metadata": ["resourceVersion": .string(node.resourceVersion)],
            "status": ["volumesInUse": AttachedVolume.inUseField(used.filter { !freed.contains($0) })]
        ]
        let release: [Change] =
            freed.isDisjoint(with: used) ? [] : [.patch(.nodes, Target(node), subresource: "status", .merge, patch)]
        return release + [.apart(pods.map { deletion(of: $0, now: leader.now()) })]
    }

    private func deletion(of pod: PodView, now: Int64) -> [Change] {
        let delete: Change = .delete(.pods, Target(pod), DeleteOptions(gracePeriodSeconds: 0, uid: pod.uid))
        if pod.isFinished { return [delete] }
        let message: String = "Node \(pod.nodeName) was cut off for so long that it has stopped the pod"
        let patch: JSON = [
            "metadata": ["resourceVersion": .string(pod.resourceVersion)],
            "status": [
                "phase": "Failed",
                "conditions": [Conditions.make("DisruptionTarget", "True", "Fenced", message, now: now)]
            ]
        ]
        return [
            .patch(.pods, Target(pod), subresource: "status", .strategic, patch),
            .event(pod, warning: true, "Fenced", message), delete
        ]
    }

    /// The pods' CSI volumes, as a Node's status names them.
    private func volumes(of pods: [PodView]) -> Set<String> {
        let claims: [String] = pods.flatMap { pod in pod.claims.all.map { "\(pod.namespace)/\($0)" } }
        return Set(
            claims.compactMap { (claim: String) -> String? in
                guard let name = caches.storage.claims.get(claim)?["spec", "volumeName"]?.string,
                    let source = caches.storage.volumes.get(name)?["spec", "csi"]
                else { return nil }
                return AttachedVolume.name(
                    driver: source["driver"]?.string ?? "", handle: source["volumeHandle"]?.string ?? "")
            })
    }
}
