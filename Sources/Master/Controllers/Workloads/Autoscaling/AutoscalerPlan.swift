// The decision of a HorizontalPodAutoscaler: the largest replica count that any metric proposes, within the replica
// limits and scaling policies. The loop calls `decide`, writes the new size, and then calls `finish`. No I/O.

import API

/// A new size for the target.
package struct Rescale: Sendable, Hashable {
    package var replicas: Int64
    package var reason: String

    package init(replicas: Int64, reason: String) {
        self.replicas = replicas
        self.reason = reason
    }
}

package struct AutoscalerPlan: Sendable {
    let autoscaler: JSON
    let now: Int64
    private let settings: AutoscalerSettings
    private var conditions: [JSON]
    private var events: [Change] = []
    /// The scale of the target; nil until `decide` is called.
    private var target: ScaleTarget?
    /// The value for `status.desiredReplicas`.
    private var desired: Int64
    private var currentMetrics: [JSON] = []

    package init(_ autoscaler: JSON, now: Int64, _ settings: AutoscalerSettings = AutoscalerSettings()) {
        self.autoscaler = autoscaler
        self.settings = settings
        self.now = now
        conditions = autoscaler["status", "conditions"]?.elements ?? []
        desired = autoscaler.number("status", "desiredReplicas")
    }

    private var replicaRange: ClosedRange<Int64> {
        let minReplicas = autoscaler.number("spec", "minReplicas", or: 1)
        return minReplicas...max(minReplicas, autoscaler.number("spec", "maxReplicas", or: 1))
    }

    private mutating func setCondition(_ type: String, _ isTrue: Bool, _ reason: String, _ message: String) {
        let condition = Conditions.make(type, isTrue ? "True" : "False", reason, message, now: now)
        Conditions.replace(&conditions, condition)
    }

    private mutating func warn(_ reason: String, _ message: String) {
        events.append(.event(autoscaler, warning: true, reason, message))
    }

    /// Returns the status and event that report that the target's scale cannot be read.
    mutating func reportMissingTarget(_ errorMessage: String) -> [Change] {
        let text = "the HPA controller was unable to get the target's current scale: \(errorMessage)"
        setCondition("AbleToScale", false, "FailedGetScale", text)
        warn("FailedGetScale", errorMessage)
        return statusUpdate(autoscaler["status"] ?? [:]) + events
    }

    /// Whether the metrics must be read. They are not needed if the target has zero replicas or is outside the replica
    /// limits.
    package func needsMetrics(_ target: ScaleTarget) -> Bool {
        replicaRange.contains(target.replicas) && target.replicas > 0
    }

    /// The new replica count; nil leaves it unchanged. `metrics` has one entry per metric of the spec, or none if they
    /// are not needed.
    package mutating func decide(
        _ target: ScaleTarget, _ metrics: Result<[MetricOutcome], SelectorError>, _ history: inout ScalingHistory
    ) -> Rescale? {
        setCondition(
            "AbleToScale", true, "SucceededGetScale", "the HPA controller was able to get the target's current scale")
        history.begin(target.replicas, now: now)
        self.target = target
        let size = target.replicas
        if size == 0 {
            let text = "scaling is disabled since the replica count of the target is zero"
            setCondition("ScalingActive", false, "ScalingDisabled", text)
            desired = 0
            return nil
        }
        if size > replicaRange.upperBound {
            return Rescale(
                replicas: replicaRange.upperBound, reason: "Current number of replicas above Spec.MaxReplicas")
        }
        if size < replicaRange.lowerBound {
            return Rescale(
                replicas: replicaRange.lowerBound, reason: "Current number of replicas below Spec.MinReplicas")
        }
        guard let (wanted, title) = largestProposal(metrics, size) else { return nil }
        let reason = wanted > size ? "\(title) above target" : "All metrics below target"
        let replicas = applyLimits(wanted, size, &history)
        desired = replicas
        return replicas == size ? nil : Rescale(replicas: replicas, reason: reason)
    }

    /// Applies the stabilization windows, scaling policies and replica limits to `wanted`, and sets the conditions that
    /// explain the result.
    private mutating func applyLimits(_ wanted: Int64, _ size: Int64, _ history: inout ScalingHistory) -> Int64 {
        let behavior = autoscaler["spec", "behavior"].flatMap { $0.isNull ? JSON?.none : $0 }
        let stable = history.stabilized(wanted, current: size, behavior: behavior, now: now, settings)
        setCondition("AbleToScale", true, stable.reason, stable.message)
        let limited = history.limited(stable.replicas, current: size, range: replicaRange, behavior: behavior, now: now)
        setCondition("ScalingLimited", limited.replicas != stable.replicas, limited.reason, limited.message)
        return limited.replicas
    }

    /// The largest proposal; nil if the metrics are insufficient.
    /// `size` is the current replica count. The result's `title` describes the metric that made the proposal.
    private mutating func largestProposal(
        _ metrics: Result<[MetricOutcome], SelectorError>, _ size: Int64
    ) -> (Int64, title: String)? {
        let outcomes: [MetricOutcome]
        do throws(SelectorError) { outcomes = try metrics.get() } catch {
            warn(error.event, error.message)
            setCondition("ScalingActive", false, error.condition, error.conditionMessage)
            warn("FailedComputeMetricsReplicas", error.message)
            return nil
        }
        currentMetrics = outcomes.map(\.status)
        var best: (replicas: Int64, title: String)?
        var failures: [(metric: MetricOutcome, message: String)] = []
        for metric in outcomes {
            switch metric.proposal {
            case .success(let proposal):
                if proposal.replicas > (best?.replicas ?? -1) { best = (proposal.replicas, metric.title) }
            case .failure(let failure):
                failures.append((metric, failure.message))
                warn(metric.reason, failure.message)
            }
        }
        // If a metric failed, the target may be scaled up but not down.
        if let first = failures.first, best.map({ $0.replicas < size }) ?? true {
            let text = "the HPA was unable to compute the replica count: \(first.message)"
            setCondition("ScalingActive", false, first.metric.reason, text)
            warn(
                "FailedComputeMetricsReplicas",
                "invalid metrics (\(failures.count) invalid out of \(outcomes.count)), first error is: "
                    + first.metric.summaryPrefix + first.message)
            return nil
        }
        guard let best else { return nil }
        let text = "the HPA was able to successfully calculate a replica count from \(best.title)"
        setCondition("ScalingActive", true, "ValidMetricFound", text)
        return (best.replicas, best.title)
    }
}

// Writes.
extension AutoscalerPlan {
    /// Returns the patch that sets the target's replica count.
    package func scale(_ rescale: Rescale) -> [Change] {
        guard let target else { return [] }
        let object = Target(namespace: autoscaler.namespace, name: target.name, uid: target.uid)
        let patch: JSON = ["spec": ["replicas": .int(rescale.replicas)]]
        return [.patch(target.resource, object, subresource: "scale", .merge, patch)]
    }

    /// Returns the status update and the events. `refusal` is the error if the API server rejected the `rescale`.
    package mutating func finish(_ rescale: Rescale?, refusal: StatusError? = nil) -> [Change] {
        var status: JSON = [:]
        status["lastScaleTime"] = autoscaler["status", "lastScaleTime"]
        if let rescale, let refusal {
            let text = "the HPA controller was unable to update the target scale: \(refusal.message)"
            setCondition("AbleToScale", false, "FailedUpdateScale", text)
            let size = "New size: \(rescale.replicas); reason: \(rescale.reason)"
            warn("FailedRescale", "\(size); error: \(refusal.message)")
            desired = autoscaler.number("status", "desiredReplicas")
        } else if let rescale {
            let text = "the HPA controller was able to update the target scale to \(rescale.replicas)"
            setCondition("AbleToScale", true, "SucceededRescale", text)
            let size = "New size: \(rescale.replicas); reason: \(rescale.reason)"
            events.append(.event(autoscaler, "SuccessfulRescale", size))
            desired = rescale.replicas
            status["lastScaleTime"] = .string(Timestamp.seconds(now))
        }
        status["desiredReplicas"] = .int(desired)
        if let size = target?.replicas, size != 0 { status["currentReplicas"] = .int(size) }
        status["currentMetrics"] = currentMetrics.isEmpty ? .null : .array(currentMetrics)
        return statusUpdate(status) + events
    }

    private func statusUpdate(_ newStatus: JSON) -> [Change] {
        var status = newStatus
        status["conditions"] = .array(conditions)
        guard status.withoutEmptyFields != (autoscaler["status"] ?? .null).withoutEmptyFields else { return [] }
        var object = autoscaler
        object["status"] = status
        return [.updateStatus(.horizontalPodAutoscalers, object)]
    }
}
