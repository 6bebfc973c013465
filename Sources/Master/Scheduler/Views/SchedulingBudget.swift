// The scheduler's view of a PodDisruptionBudget. Preemption avoids victims whose budget allows no disruption, but takes
// them if nothing else helps.

import API

/// A PodDisruptionBudget.
package struct SchedulingBudget: Sendable {
    let namespace: String
    let disruptionsAllowed: Int64
    private let selector: MatchSelector
    /// The names of the pods that `disruptionsAllowed` already counts as gone.
    private let disruptedPods: Set<String>

    package init(_ json: JSON) {
        namespace = json.namespace
        disruptionsAllowed = json["status", "disruptionsAllowed"]?.int ?? 0
        selector = MatchSelector(json["spec", "selector"])
        disruptedPods = Set((json["status", "disruptedPods"]?.stringMap ?? [:]).keys)
    }

    /// Whether the deletion of a pod of the budget's namespace uses up a disruption. As in kube-scheduler, an empty
    /// selector covers no pod here.
    private func covers(_ pod: SchedulingPod) -> Bool {
        selector.requirements?.isEmpty == false && !pod.labels.isEmpty && selector.matches(pod.labels)
            && !disruptedPods.contains(pod.name)
    }

    /// The keys of the pods that would break a budget if all were deleted in this order. `budgets` is by namespace.
    static func violating(_ pods: [SchedulingPod], _ budgets: [String: [SchedulingBudget]]) -> Set<String> {
        var used: [String: [Int: Int64]] = [:]
        var keys: Set<String> = []
        for pod in pods {
            for (index, budget) in budgets[pod.namespace, default: []].enumerated() where budget.covers(pod) {
                let count: Int64 = (used[pod.namespace]?[index] ?? 0) + 1
                used[pod.namespace, default: [:]][index] = count
                if count > budget.disruptionsAllowed { keys.insert(pod.key) }
            }
        }
        return keys
    }
}
