// Whether a disruption budget lets a pod be evicted, and how the eviction changes the budget. No I/O. The caller writes
// the budget and the pod's deletion in one transaction, so that two evictions never use the same allowance.
import API
import Objects

package struct EvictionBudget {
    /// The maximum number of evictions that the disruption controller has not processed yet. Beyond it, the controller
    /// is assumed to be down and evictions are rejected.
    private static let disruptedPodsMax = 2000
    private static let refusalMessage = "Cannot evict pod as it would violate the pod's disruption budget."

    /// The PodDisruptionBudget.
    let budget: JSON
    private var status: JSON { budget["status"] ?? [:] }
    private func count(_ field: String) -> Int64 { status[field]?.int ?? 0 }

    /// Returns the pod's budget as it is after the eviction, or nil if no budget needs an update. Throws a 429 error if
    /// the budget forbids the eviction.
    package static func budgetAfterEvicting(_ pod: JSON, _ budgets: [JSON], now: Double) throws(StatusError) -> JSON? {
        let matching = budgets.filter { budget in
            let selector = budget["spec", "selector"]
            return Selectors.isWellFormed(selector) && MatchSelector(selector).matches(pod.labels)
        }
        if matching.count > 1 {
            let detail =
                "This pod has more than one PodDisruptionBudget, which the eviction subresource does not support."
            // The empty string is the Status's `reason`, which Kubernetes leaves unset here.
            throw Status.failure("", detail, code: 500)
        }
        guard let budget = matching.first else { return nil }
        return try EvictionBudget(budget: budget).budgetAfterEvicting(pod, now)
    }

    private func budgetAfterEvicting(_ pod: JSON, _ now: Double) throws(StatusError) -> JSON? {
        let ready = pod["status"]?[list: "conditions"].first { $0["type"] == "Ready" }
        if ready?["status"] != "True" && allowsEvictingUnhealthyPods { return nil }
        if count("observedGeneration") < budget.generation {
            throw tooManyRequestsError("is still being processed by the server.", retryAfterSeconds: 10)
        }
        let allowed = count("disruptionsAllowed")
        let disrupted = status["disruptedPods"]?.object?.count ?? 0
        let resource = GroupVersionResource("policy", "", "poddisruptionbudget")
        if allowed < 0 {
            throw Status.forbidden(resource, budget.name, "pdb disruptions allowed is negative")
        }
        if disrupted > Self.disruptedPodsMax {
            let detail = "DisruptedPods map too big - too many evictions not confirmed by PDB controller"
            throw Status.forbidden(resource, budget.name, detail)
        }
        if allowed == 0 { throw tooManyRequestsError(refusalDetail, retryAfterSeconds: nil) }
        var updated = budget
        updated["status", "disruptionsAllowed"] = .int(allowed - 1)
        updated["status", "disruptedPods", pod.name] = .string(Timestamp.text(now))
        if allowed == 1 { updated["status", "conditions"] = conditionsWhenExhausted(now) }
        return updated
    }

    /// The budget's conditions after its last allowed disruption has been used.
    private func conditionsWhenExhausted(_ now: Double) -> JSON {
        var conditions = status[list: "conditions"]
        let old = conditions.first { $0["type"] == "DisruptionAllowed" }
        let isTransition = old?["status"] != "False"
        conditions.removeAll { $0["type"] == "DisruptionAllowed" }
        let condition: JSON = [
            "type": "DisruptionAllowed", "status": "False", "observedGeneration": .int(count("observedGeneration")),
            "lastTransitionTime": (isTransition ? nil : old?["lastTransitionTime"]) ?? .string(Timestamp.text(now)),
            "reason": "InsufficientPods", "message": ""
        ]
        return .array(conditions + [condition])
    }

    /// Whether pods that are not ready may be evicted without using the budget: its policy allows it, or enough other
    /// pods are healthy.
    private var allowsEvictingUnhealthyPods: Bool {
        if budget["spec", "unhealthyPodEvictionPolicy"] == "AlwaysAllow" { return true }
        return count("currentHealthy") >= count("desiredHealthy") && count("desiredHealthy") > 0
    }

    /// Why the budget allows no disruption, worded to follow "The disruption budget <name>".
    private var refusalDetail: String {
        let condition = status[list: "conditions"].first {
            $0["type"] == "DisruptionAllowed" && $0["status"] == "False"
        }
        let message = condition?[text: "message"] ?? ""
        if condition?["reason"] == "SyncFailed" && !message.isEmpty {
            return "does not allow evicting pods currently because it failed sync: \(message)"
        }
        if count("currentHealthy") <= count("desiredHealthy") {
            return "needs \(count("desiredHealthy")) healthy pods and has \(count("currentHealthy")) currently"
        }
        let suffix = message.isEmpty ? "" : " (\(condition?[text: "reason"] ?? "")): \(message)"
        return "does not allow evicting pods currently\(suffix)"
    }

    private func tooManyRequestsError(_ detail: String, retryAfterSeconds: Int?) -> StatusError {
        let cause = StatusCause(
            reason: "DisruptionBudget", message: "The disruption budget \(budget.name) \(detail)", field: "")
        return Status.tooManyRequests(Self.refusalMessage, retryAfterSeconds: retryAfterSeconds, causes: [cause])
    }
}
