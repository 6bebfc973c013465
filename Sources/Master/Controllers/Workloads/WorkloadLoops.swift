// The controller loops for Deployments, ReplicaSets, ReplicationControllers and DaemonSets. Each reads the caches,
// computes a plan and applies it, and handles name collisions and rejected pods.

import API

struct WorkloadLoops: ControllerArea {
    private let caches: Caches
    private let deployments: Loop
    private let replicaSets: Loop
    private let replicationControllers: Loop
    private let daemonSets: Loop
    /// Wakes the sets that have pods on a node. A handler of nodes must not read the pods, whose handlers read nodes.
    private let taintedNodes: Loop

    init(_ setup: ControllerSetup) {
        caches = setup.caches
        deployments = Self.deployments(setup)
        replicaSets = Self.replicas(.replicaSet, "replicaset-controller", caches.replicaSets, setup)
        replicationControllers = Self.replicas(
            .replicationController, "replication-controller", caches.replicationControllers, setup)
        daemonSets = Self.daemons(setup)
        let loops: [String: Loop] = ["ReplicaSet": replicaSets, "ReplicationController": replicationControllers]
        taintedNodes = Loop("tainted-node-controller", setup, seed: { [] }) { [caches] node, _ in
            for pod in caches.pods.values("node:\(node)") {
                if let owner = pod.owner { loops[owner.kind]?.enqueue("\(pod.namespace)/\(owner.name)") }
            }
            return ReconcileResult()
        }
    }

    private static func deployments(_ setup: ControllerSetup) -> Loop {
        let caches = setup.caches
        return Loop("deployment-controller", setup, seed: { caches.deployments.keys }) { key, leader in
            guard let deployment = caches.deployments.get(key) else { return ReconcileResult() }
            let sets = caches.replicaSets.ownedOrAdoptable(by: deployment)
            let owned = sets.filter { $0.controllerReference?["uid"]?.string == deployment.uid }
            let pods = Dictionary(
                owned.map { ($0.uid, caches.pods.values("owner:\($0.uid)")) }, uniquingKeysWith: { $1 })
            let changes = DeploymentPlan.changes(deployment, sets: sets, pods: pods, now: leader.now())
            let result = await leader.perform(changes)
            guard let failure = result.failures.first, case .create(.replicaSets, let wanted) = failure.change else {
                return result
            }
            guard failure.error.isAlreadyExists else {
                return result.merged(
                    with: await leader.perform(
                        DeploymentPlan.reportCreateFailure(deployment, wanted, failure.error, now: leader.now())))
            }
            return await resolveCollision(result, wanted, deployment, leader)
        }
    }

    /// Handles a creation that failed because a ReplicaSet of that name exists. If that ReplicaSet is the Deployment's
    /// own and has the same template, the cache will show it soon. Otherwise `collisionCount` is increased, which gives
    /// the next attempt another name.
    private static func resolveCollision(
        _ result: ReconcileResult, _ wanted: JSON, _ deployment: JSON, _ leader: ActingLeader
    ) async
        -> ReconcileResult
    {
        do throws(StatusError) {
            let existing = try await leader.client.get(.replicaSets, namespace: wanted.namespace, name: wanted.name)
            let isOurs = existing.controllerReference?["uid"]?.string == deployment.uid
            let isSame =
                DeploymentPlan.comparableTemplate(existing["spec", "template"])
                == DeploymentPlan.comparableTemplate(wanted["spec", "template"])
            if isOurs && isSame { return ReconcileResult(requeueAfter: 20) }
        } catch {
            return result
        }
        var object = deployment
        object["status", "collisionCount"] = .int((deployment["status", "collisionCount"]?.int ?? 0) + 1)
        return await leader.perform([.updateStatus(.deployments, object)])
    }

    private static func replicas(
        _ kind: ReplicaKind, _ name: String, _ cache: IndexedCache<JSON>, _ setup: ControllerSetup
    ) -> Loop {
        let caches = setup.caches
        // Whoever switches evictions off wants no replacements on a node's loss either.
        let evicts = !setup.options.settings.choice.disabledLoops.contains("taint-eviction-controller")
        let settings = evicts ? setup.options.settings.earlyReplacement : EarlyReplacement(isOn: false)
        return Loop(name, setup, seed: { cache.keys }) { key, leader in
            guard let object = cache.get(key) else { return ReconcileResult() }
            let pods = caches.pods.ownedOrAdoptable(by: object, kind.selector(of: object))
            let siblings = siblings(of: object, cache).flatMap { caches.pods.values("owner:\($0.uid)") }
            let plan = ReplicaPlan(
                kind, object, now: leader.now(), rules: caches.replacementRules(of: object, settings))
            let result = await leader.perform(plan.changes(pods, siblings: siblings))
            recordPodEvents(result, object, leader)
            guard let failure = result.failures.first(where: \.isAboutPods) else { return result }
            // The failure ended the list before the status was written. Write it now, with a ReplicaFailure condition.
            let status = plan.changes(pods, failure: failure.error.message).filter(\.isStatusUpdate)
            return result.merged(with: await leader.perform(status))
        }
    }

    /// The other sets of the same owner.
    private static func siblings(of object: JSON, _ cache: IndexedCache<JSON>) -> [JSON] {
        guard let owner = object.controllerReference?["uid"]?.string else { return [] }
        return cache.values("owner:\(owner)").filter { $0.uid != object.uid }
    }

    private static func daemons(_ setup: ControllerSetup) -> Loop {
        let caches = setup.caches
        let backoffs = Locked<[String: DaemonBackoff]>([:])
        return Loop("daemonset-controller", setup, seed: { caches.daemonSets.keys }) { key, leader in
            var backoff: DaemonBackoff = backoffs.withLock { $0.removeValue(forKey: key) } ?? DaemonBackoff()
            guard let set = caches.daemonSets.get(key) else { return ReconcileResult() }
            let pods = caches.pods.ownedOrAdoptable(by: set, MatchSelector(set["spec", "selector"]))
            let revisions = caches.controllerRevisions.ownedOrAdoptable(by: set)
            let changes = DaemonPlan.changes(
                set, pods: pods, revisions: revisions, nodes: caches.nodes.all, now: leader.now(), backoff: &backoff)
            if !backoff.isEmpty { backoffs.withLock { [backoff] in $0[key] = backoff } }
            let result = await leader.perform(changes)
            if let next = await RevisionOwnership.resolveCollision(result, of: set, .daemonSets, leader) { return next }
            recordPodEvents(result, set, leader)
            // Write the status even if creating or deleting a pod failed, because it counts only existing pods.
            guard result.failures.contains(where: \.isAboutPods) else { return result }
            return result.merged(with: await leader.perform(changes.filter(\.isStatusUpdate)))
        }
    }

    /// The events about pods that were created and deleted, or could not be.
    static func recordPodEvents(_ result: ReconcileResult, _ owner: JSON, _ leader: ActingLeader) {
        let about = ObjectReference(owner)
        func record(_ reason: String, _ message: String, warning: Bool = false) {
            leader.recorder.record(
                about, warning: warning, reason: reason, message: message, component: leader.component,
                through: leader.client)
        }
        for name in result.created { record("SuccessfulCreate", "Created pod: \(name)") }
        // `.gone` is the entry for a successful deletion.
        for case .gone(.pods, let target) in result.written {
            record("SuccessfulDelete", "Deleted pod: \(target.name)")
        }
        if let failure = result.failures.first(where: \.isAboutPods) {
            if case .create = failure.change {
                record("FailedCreate", "Error creating: \(failure.error.message)", warning: true)
            } else if !failure.error.isConflict {
                record("FailedDelete", "Error deleting: \(failure.error.message)", warning: true)
            }
        }
    }
}

// Handlers that enqueue keys when objects change.
extension WorkloadLoops {
    func registerHandlers() {
        caches.deployments.onChange { [deployments] key, _, _ in deployments.enqueue(key) }
        caches.replicaSets.onChange { [self] key, old, new in
            replicaSets.enqueue(key)
            for set in [old, new].compactMap({ $0 }) { enqueueDeployment(of: set) }
        }
        caches.replicationControllers.onChange { [replicationControllers] key, _, _ in
            replicationControllers.enqueue(key)
        }
        caches.daemonSets.onChange { [daemonSets] key, _, _ in daemonSets.enqueue(key) }
        caches.controllerRevisions.onChange { [daemonSets] _, old, new in
            for revision in [old, new].compactMap({ $0 }) {
                if let owner = Owner(revision.controllerReference), owner.kind == "DaemonSet" {
                    daemonSets.enqueue("\(revision.namespace)/\(owner.name)")
                }
            }
        }
        caches.pods.onChange { [self] _, old, new in
            for pod in [old, new].compactMap({ $0 }) { enqueueOwner(of: pod, isGone: new == nil) }
        }
        caches.nodes.onChange { [caches, daemonSets, taintedNodes] name, old, new in
            if old?.taints ?? [] != new?.taints ?? [] { taintedNodes.enqueue(name) }
            if let old, let new, old.labels == new.labels, old.taints == new.taints { return }
            for key in caches.daemonSets.keys { daemonSets.enqueue(key) }
        }
    }

    private func enqueueDeployment(of set: JSON) {
        if let owner = Owner(set.controllerReference) {
            if owner.kind == "Deployment" { deployments.enqueue("\(set.namespace)/\(owner.name)") }
            return
        }
        for deployment in caches.deployments.values("ns:\(set.namespace)") {
            if MatchSelector(deployment["spec", "selector"]).matches(set.labels) { deployments.enqueue(deployment.key) }
        }
    }

    private func enqueueOwner(of pod: PodView, isGone: Bool) {
        guard let owner = pod.owner else { return enqueueAdopters(of: pod) }
        let key = "\(pod.namespace)/\(owner.name)"
        switch owner.kind {
        case "ReplicaSet":
            replicaSets.enqueue(key)
            // A deployment with the strategy Recreate waits until its old pods have ended.
            if isGone || pod.isFinished, let set = caches.replicaSets.get(key) { enqueueDeployment(of: set) }
        case "ReplicationController": replicationControllers.enqueue(key)
        case "DaemonSet": daemonSets.enqueue(key)
        default: break
        }
    }

    /// Any controller whose selector matches may adopt a pod without a controller.
    private func enqueueAdopters(of pod: PodView) {
        func maybeSelecting(_ cache: IndexedCache<JSON>, _ selector: (JSON) -> MatchSelector) -> [String] {
            cache.maybeSelecting(pod.labels, in: pod.namespace).filter { selector($0).matches(pod.labels) }.map(\.key)
        }
        for key in maybeSelecting(caches.replicaSets, ReplicaKind.replicaSet.selector) { replicaSets.enqueue(key) }
        for key in maybeSelecting(caches.replicationControllers, ReplicaKind.replicationController.selector) {
            replicationControllers.enqueue(key)
        }
        for key in maybeSelecting(caches.daemonSets, { MatchSelector($0["spec", "selector"]) }) {
            daemonSets.enqueue(key)
        }
    }
}

extension ReconcileResult {
    /// Returns this result combined with `other`.
    func merged(with other: ReconcileResult) -> ReconcileResult {
        var both = self
        both.merge(other)
        return both
    }
}

extension ReconcileResult.Failure {
    /// Whether the failed change was the creation or deletion of a pod.
    var isAboutPods: Bool {
        switch change {
        case .create(.pods, _), .delete(.pods, _, _): true
        default: false
        }
    }
}

extension Change {
    var isStatusUpdate: Bool {
        if case .update(_, _, "status") = self { true } else { false }
    }
}
