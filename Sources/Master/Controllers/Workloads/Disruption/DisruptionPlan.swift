// Computes a PodDisruptionBudget's status: how many selected pods are healthy, how many must be, and so how many may be
// evicted now. No I/O: the time is an argument.

import API

/// How many pods a controller should have.
package struct ControllerScale: Sendable, Hashable {
    package var uid: String
    package var replicas: Int64

    package init(uid: String, replicas: Int64) {
        self.uid = uid
        self.replicas = replicas
    }
}

package struct DisruptionPlan: Sendable {
    /// How long a pod in `disruptedPods` counts as evicted while the cache does not show its deletion.
    static let evictionMilliseconds: Int64 = 120_000

    private static let othersMilliseconds: Int64 = 5000

    /// Why a budget cannot be worked out.
    package struct Failure: Error, Sendable {
        package var message: String
        package init(message: String) { self.message = message }
    }
    /// Looks up the desired replicas of a pod's controller. The result is nil if the controller does not exist.
    package typealias Scale = (Owner) -> Result<ControllerScale?, Failure>

    let budget: JSON
    let pods: [PodView]
    let now: Int64
    private var events: [Change] = []

    /// `pods` are the pods that the budget selects. A replacement counts only when its original has ended, so it allows
    /// no eviction that Kubernetes would refuse. That original may have other labels, and is then among `others`.
    package static func changes(
        _ budget: JSON, pods: [PodView], others: [PodView] = [], now: Int64, scale: Scale
    ) -> [Change] {
        let counted: [PodView] = ReplicaLineage.originals(among: pods + others).filter { pod in
            !others.contains { $0 === pod }
        }
        var plan = DisruptionPlan(budget: budget, pods: counted, now: now)
        // No event for this budget tells when one of the others ends.
        return plan.run(scale) + (others.isEmpty ? [] : [.requeue(milliseconds: othersMilliseconds)])
    }

    private init(budget: JSON, pods: [PodView], now: Int64) {
        self.budget = budget
        self.pods = pods
        self.now = now
    }

    private mutating func run(_ scale: Scale) -> [Change] {
        if pods.isEmpty { events.append(.event(budget, "NoPods", "No matching pods found")) }
        let needed: (expected: Int64, healthy: Int64)
        switch requiredCounts(scale) {
        case .success(let counts): needed = counts
        case .failure(let failure): return reportFailure(failure)
        }
        let (disrupted, wait) = disruptedPods()
        let healthy = Int64(pods.count { $0.isReady && !$0.isBeingDeleted && disrupted[$0.name] == nil })
        let allowed = needed.expected > 0 ? max(0, healthy - needed.healthy) : 0
        var status: JSON = ["observedGeneration": .int(budget.generation)]
        if !disrupted.isEmpty { status["disruptedPods"] = JSON(disrupted) }
        status["disruptionsAllowed"] = .int(allowed)
        status["currentHealthy"] = .int(healthy)
        status["desiredHealthy"] = .int(needed.healthy)
        status["expectedPods"] = .int(needed.expected)
        let reason = allowed > 0 ? "SufficientPods" : "InsufficientPods"
        status["conditions"] = conditions(allowed > 0, reason, "", generation: budget.generation)
        return (wait.map { [.requeue(milliseconds: $0)] } ?? []) + statusUpdate(status) + events
    }

    private func statusUpdate(_ status: JSON) -> [Change] {
        guard status.withoutEmptyFields != (budget["status"] ?? .null).withoutEmptyFields else { return [] }
        var object = budget
        object["status"] = status
        return [.updateStatus(.podDisruptionBudgets, object)]
    }

    private func conditions(_ isTrue: Bool, _ reason: String, _ message: String, generation: Int64) -> JSON {
        var list = budget["status", "conditions"]?.elements ?? []
        var condition = Conditions.make(
            "DisruptionAllowed", isTrue ? "True" : "False", reason, message, now: now)
        condition["observedGeneration"] = .int(generation)
        Conditions.replace(&list, condition)
        return .array(list)
    }

    /// The budget allows no eviction while the expected number of pods is unknown.
    private mutating func reportFailure(_ failure: Failure) -> [Change] {
        var status = budget["status"] ?? [:]
        status["disruptionsAllowed"] = 0
        let generation = status.number("observedGeneration")
        status["conditions"] = conditions(false, "SyncFailed", failure.message, generation: generation)
        let text = "Failed to calculate the number of expected pods: \(failure.message)"
        events.append(.event(budget, warning: true, "CalculateExpectedPodCountFailed", text))
        return statusUpdate(status) + events
    }

    /// Whether the budget depends on the sizes of the pods' controllers.
    static func needsSizes(_ budget: JSON) -> Bool {
        if let maxUnavailable = budget["spec", "maxUnavailable"], !maxUnavailable.isNull { return true }
        // A string is a percentage.
        return budget["spec", "minAvailable"]?.string != nil
    }

    /// Returns the status's `expectedPods` and `desiredHealthy`.
    private mutating func requiredCounts(_ scale: Scale) -> Result<(expected: Int64, healthy: Int64), Failure> {
        let spec = budget["spec"]
        if let maxUnavailable = spec?["maxUnavailable"], !maxUnavailable.isNull {
            return expectedPodCount(scale).map {
                ($0, max(0, $0 - IntOrPercent.resolve(maxUnavailable, of: $0, roundUp: true)))
            }
        }
        guard let minAvailable = spec?["minAvailable"], !minAvailable.isNull else { return .success((0, 0)) }
        if let number = minAvailable.int { return .success((Int64(pods.count), number)) }
        return expectedPodCount(scale).map { ($0, IntOrPercent.resolve(minAvailable, of: $0, roundUp: true)) }
    }

    /// Returns the sum of the desired replicas of the pods' controllers.
    private mutating func expectedPodCount(_ scale: Scale) -> Result<Int64, Failure> {
        var sizes: [String: Int64] = [:]
        var seenOwners: Set<String> = []
        var hasUnmanaged = false
        for pod in pods {
            guard let owner = pod.owner else {
                hasUnmanaged = true
                continue
            }
            guard seenOwners.insert(owner.uid).inserted else { continue }
            switch scale(owner) {
            case .success(let controller?): sizes[controller.uid] = controller.replicas
            case .success(nil):
                return .failure(Failure(message: "found no controllers for pod \(Go.quote(pod.name))"))
            case .failure(let failure): return .failure(failure)
            }
        }
        if hasUnmanaged { events.append(unmanagedPodsEvent) }
        return .success(sizes.values.reduce(0, +))
    }

    private var unmanagedPodsEvent: Change {
        let text =
            "Pods selected by this PodDisruptionBudget (selector: \(budget["spec", "selector"]?.text ?? "")) were "
            + "found to be unmanaged. As a result, the status of the PDB cannot be calculated correctly, which may "
            + "result in undefined behavior. To account for these pods please set \".spec.minAvailable\" field of the "
            + "PDB to an integer value."
        return .event(budget, warning: true, "UnmanagedPods", text)
    }

    /// Returns the entries of `disruptedPods` to keep: pods whose eviction was allowed recently and that are not
    /// terminating yet. `wait` is the time until the first entry expires.
    private mutating func disruptedPods() -> ([String: String], wait: Int64?) {
        let recorded = budget["status", "disruptedPods"]?.stringMap ?? [:]
        guard !recorded.isEmpty else { return ([:], nil) }
        var kept: [String: String] = [:]
        var wait: Int64?
        for pod in pods where !pod.isBeingDeleted {
            guard let text = recorded[pod.name] else { continue }
            let remainingMilliseconds = (Timestamp.milliseconds(text) ?? 0) &+ Self.evictionMilliseconds &- now
            if remainingMilliseconds > 0 {
                kept[pod.name] = text
                wait = min(wait ?? remainingMilliseconds, remainingMilliseconds)
            } else {
                let text = "Pod was expected by PDB \(budget.namespace)/\(budget.name) to be deleted but it wasn't"
                events.append(.event(pod, warning: true, "NotDeleted", text))
            }
        }
        return (kept, wait)
    }
}
