// The StatefulSet controller: its loop, and the object changes that enqueue a StatefulSet.

import API

struct StatefulLoops: ControllerArea {
    private let caches: Caches
    private let sets: Loop

    init(_ setup: ControllerSetup) {
        let caches = setup.caches
        self.caches = caches
        sets = Loop("statefulset-controller", setup, seed: { caches.statefulSets.keys }) { key, leader in
            guard let set = caches.statefulSets.get(key) else { return ReconcileResult() }
            return await Self.reconcile(set, caches, leader)
        }
    }

    func registerHandlers() {
        caches.statefulSets.onChange { [sets] key, _, new in if new != nil { sets.enqueue(key) } }
        caches.controllerRevisions.onChange { [sets] _, old, new in
            for revision in [old, new].compactMap({ $0 }) {
                guard let owner = Owner(revision.controllerReference), owner.kind == "StatefulSet" else { continue }
                sets.enqueue("\(revision.namespace)/\(owner.name)")
            }
        }
        caches.pods.onChange { [self] _, old, new in
            for pod in [old, new].compactMap({ $0 }) { enqueueSet(of: pod) }
        }
    }

    private func enqueueSet(of pod: PodView) {
        if let owner = pod.owner {
            if owner.kind == "StatefulSet" { sets.enqueue("\(pod.namespace)/\(owner.name)") }
            return
        }
        // A set adopts only pods of its own name.
        guard let dash = pod.name.lastIndex(of: "-") else { return }
        let key = "\(pod.namespace)/\(pod.name[..<dash])"
        if caches.statefulSets.get(key) != nil { sets.enqueue(key) }
    }

    private static func reconcile(_ set: JSON, _ caches: Caches, _ leader: ActingLeader) async -> ReconcileResult {
        let changes = StatefulPlan.changes(
            set, pods: caches.pods.ownedOrAdoptable(by: set, MatchSelector(set["spec", "selector"])),
            revisions: caches.controllerRevisions.ownedOrAdoptable(by: set),
            now: leader.now(), claim: { caches.storage.claims.get("\(set.namespace)/\($0)") })
        let result = await leader.perform(changes)
        guard let failure = result.failures.first else { return result }
        if let next = await RevisionOwnership.resolveCollision(result, of: set, .statefulSets, leader) { return next }
        let pruning: [Change] = changes.filter {
            if case .delete(.controllerRevisions, _, _) = $0 { true } else { false }
        }
        let followUps = events(about: failure, set) + changes.filter(\.isStatusUpdate) + pruning
        return followUps.isEmpty ? result : result.merged(with: await leader.perform(followUps))
    }

    /// Events about a refused pod or claim. The status is written anyway, since it counts existing pods.
    private static func events(about failure: ReconcileResult.Failure, _ set: JSON) -> [Change] {
        let text = failure.error.message
        switch failure.change {
        case .create(.pods, let pod):
            let message = "Create Pod \(pod.name) in StatefulSet \(set.name) failed error: \(text)"
            return [.event(set, warning: true, "FailedCreate", message)]
        case .create(StatefulClaims.resource, let claim):
            let message = "Create Claim \(claim.name) in StatefulSet \(set.name) failed error: \(text)"
            return [.event(set, warning: true, "FailedCreate", message)]
        case .delete(.pods, let target, _):
            let message = "Delete Pod \(target.name) in StatefulSet \(set.name) failed error: \(text)"
            return [.event(set, warning: true, "FailedDelete", message)]
        default: return []
        }
    }
}
