// The PodDisruptionBudget controller: its loop, and the object changes that enqueue a budget.

import API

struct DisruptionLoops: ControllerArea {
    private static let retryMilliseconds: Int64 = 15_000
    private let caches: Caches
    private let budgets: Loop

    init(_ setup: ControllerSetup) {
        let caches = setup.caches
        let served = setup.options.served
        self.caches = caches
        budgets = Loop("disruption-controller", setup, seed: { caches.disruptionBudgets.keys }) { key, leader in
            guard let budget = caches.disruptionBudgets.get(key) else { return ReconcileResult() }
            let selector = MatchSelector(budget["spec", "selector"])
            let pods = caches.pods.selected(by: selector, in: budget.namespace)
            let sizes = ControllerSizes(
                namespace: budget.namespace, caches: caches, scales: ScaleReader(client: leader.client, served: served))
            let ownerSizes = DisruptionPlan.needsSizes(budget) ? await sizes.read(pods.compactMap(\.owner)) : [:]
            let others: [PodView] = Set(pods.flatMap(\.originals)).subtracting(pods.map(\.name))
                .compactMap { caches.pods.get("\(budget.namespace)/\($0)") }
            var result = await leader.perform(
                DisruptionPlan.changes(budget, pods: pods, others: others, now: leader.now()) {
                    ownerSizes[$0] ?? .success(nil)
                })
            // No cache event reports the size of a custom controller, nor that of one whose template has other labels.
            if !ownerSizes.isEmpty {
                result.requeueAfter = min(result.requeueAfter ?? .max, Self.retryMilliseconds)
            }
            return result
        }
    }

    func registerHandlers() {
        caches.disruptionBudgets.onChange { [budgets] key, _, new in
            if new != nil { budgets.enqueue(key, forOutput: new, of: .podDisruptionBudgets) }
        }
        caches.pods.onChange { [self] _, old, new in
            if Self.isIrrelevantUpdate(old, new) { return }
            for pod in [old, new].compactMap({ $0 }) { enqueueBudgets(selecting: pod.labels, in: pod.namespace) }
        }
        // A controller that is scaled may get no new pod, as under a full quota.
        for cache in [caches.deployments, caches.replicaSets, caches.statefulSets, caches.replicationControllers] {
            cache.onChange { [self] _, old, new in
                guard let owner = new ?? old, old?["spec", "replicas"] != new?["spec", "replicas"] else { return }
                enqueueBudgets(selecting: owner["spec", "template"]?.labels ?? [:], in: owner.namespace)
            }
        }
    }

    private func enqueueBudgets(selecting labels: [String: String], in namespace: String) {
        for budget in caches.disruptionBudgets.maybeSelecting(labels, in: namespace)
        where MatchSelector(budget["spec", "selector"]).matches(labels) { budgets.enqueue(budget.key) }
    }

    /// Whether a pod update changes none of the fields that affect a budget.
    private static func isIrrelevantUpdate(_ old: PodView?, _ new: PodView?) -> Bool {
        guard let old, let new else { return false }
        return old.uid == new.uid && old.labels == new.labels && old.isReady == new.isReady
            && old.isBeingDeleted == new.isBeingDeleted && old.isFinished == new.isFinished && old.owner == new.owner
            && old.originals == new.originals
    }
}
