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
    private var conditions: [JSON]
    private var events: [Change] = []
    private var target: ScaleTarget?
    private var desired: Int64
    private var current: [JSON] = []

    package init(_ autoscaler: JSON, now: Int64) {
        self.autoscaler = autoscaler
        self.now = now
        conditions = autoscaler["status", "conditions"]?.elements ?? []
        desired = autoscaler.number("status", "desiredReplicas")
    }

    private var range: ClosedRange<Int64> {
        let least = autoscaler.number("spec", "minReplicas", or: 1)
        return least...max(least, autoscaler.number("spec", "maxReplicas", or: 1))
    }

    private mutating func set(_ type: String, _ isTrue: Bool, _ reason: String, _ message: String) {
        var condition = Conditions.make(type, isTrue ? "True" : "False", reason, message, now: now)
        guard let old = conditions.firstIndex(where: { $0["type"]?.string == type }) else {
            return conditions.append(condition)
        }
        if conditions[old]["status"] == condition["status"] {
            condition["lastTransitionTime"] = conditions[old]["lastTransitionTime"]
        }
        conditions[old] = condition
    }

    private mutating func warn(_ reason: String, _ message: String) {
        events.append(.event(autoscaler, warning: true, reason, message))
    }

    /// Returns the status and event that report that the target's scale cannot be read.
    mutating func withoutTarget(_ why: String) -> [Change] {
        let text = "the HPA controller was unable to get the target's current scale: \(why)"
        set("AbleToScale", false, "FailedGetScale", text)
        warn("FailedGetScale", why)
        return write(autoscaler["status"] ?? [:]) + events
    }

    /// Whether the metrics must be read. They are not needed if the target has zero replicas or is outside the replica
    /// limits.
    package func needsMetrics(_ target: ScaleTarget) -> Bool { range.contains(target.replicas) && target.replicas > 0 }

    /// The new replica count; nil leaves it unchanged. `metrics` has one entry per metric of the spec, or none if they
    /// are not needed.
    package mutating func decide(
        _ target: ScaleTarget, _ metrics: Result<[MetricOutcome], SelectionFault>, _ pace: inout ScalingPace
    ) -> Rescale? {
        set("AbleToScale", true, "SucceededGetScale", "the HPA controller was able to get the target's current scale")
        pace.begin(target.replicas, now: now)
        self.target = target
        let size = target.replicas
        if size == 0 {
            let text = "scaling is disabled since the replica count of the target is zero"
            set("ScalingActive", false, "ScalingDisabled", text)
            desired = 0
            return nil
        }
        if size > range.upperBound {
            return Rescale(
                replicas: range.upperBound, reason: "Current number of replicas above Spec.MaxReplicas")
        }
        if size < range.lowerBound {
            return Rescale(
                replicas: range.lowerBound, reason: "Current number of replicas below Spec.MinReplicas")
        }
        guard let (wanted, title) = judge(metrics, size) else { return nil }
        let reason = wanted > size ? "\(title) above target" : "All metrics below target"
        let replicas = limited(wanted, size, &pace)
        desired = replicas
        return replicas == size ? nil : Rescale(replicas: replicas, reason: reason)
    }

    /// Applies the stabilization windows, scaling policies and replica limits to `wanted`, and sets the conditions that
    /// explain the result.
    private mutating func limited(_ wanted: Int64, _ size: Int64, _ pace: inout ScalingPace) -> Int64 {
        let behavior = autoscaler["spec", "behavior"].flatMap { $0.isNull ? JSON?.none : $0 }
        let stable = pace.stabilized(wanted, current: size, behavior: behavior, now: now)
        set("AbleToScale", true, stable.reason, stable.message)
        let limited = pace.limited(stable.replicas, current: size, range: range, behavior: behavior, now: now)
        set("ScalingLimited", limited.replicas != stable.replicas, limited.reason, limited.message)
        return limited.replicas
    }

    /// The largest proposal; nil if the metrics are insufficient.
    private mutating func judge(
        _ metrics: Result<[MetricOutcome], SelectionFault>, _ size: Int64
    ) -> (Int64, title: String)? {
        let outcomes: [MetricOutcome]
        do throws(SelectionFault) { outcomes = try metrics.get() } catch {
            warn(error.event, error.message)
            set("ScalingActive", false, error.condition, error.conditionMessage)
            warn("FailedComputeMetricsReplicas", error.message)
            return nil
        }
        current = outcomes.map(\.status)
        var best: (replicas: Int64, title: String)?
        var failures: [(metric: MetricOutcome, message: String)] = []
        for metric in outcomes {
            switch metric.proposal {
            case .success(let proposal):
                if proposal.replicas > best?.replicas ?? -1 { best = (proposal.replicas, metric.title) }
            case .failure(let failure):
                failures.append((metric, failure.message))
                warn(metric.reason, failure.message)
            }
        }
        // If a metric failed, the target may be scaled up but not down.
        if let first = failures.first, best.map({ $0.replicas < size }) ?? true {
            let text = "the HPA was unable to compute the replica count: \(first.message)"
            set("ScalingActive", false, first.metric.reason, text)
            warn(
                "FailedComputeMetricsReplicas",
                "invalid metrics (\(failures.count) invalid out of \(outcomes.count)), first error is: "
                    + first.metric.summaryPrefix + first.message)
            return nil
        }
        guard let best else { return nil }
        let text = "the HPA was able to successfully calculate a replica count from \(best.title)"
        set("ScalingActive", true, "ValidMetricFound", text)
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
            set("AbleToScale", false, "FailedUpdateScale", text)
            let size = "New size: \(rescale.replicas); reason: \(rescale.reason)"
            warn("FailedRescale", "\(size); error: \(refusal.message)")
            desired = autoscaler.number("status", "desiredReplicas")
        } else if let rescale {
            let text = "the HPA controller was able to update the target scale to \(rescale.replicas)"
            set("AbleToScale", true, "SucceededRescale", text)
            let size = "New size: \(rescale.replicas); reason: \(rescale.reason)"
            events.append(.event(autoscaler, "SuccessfulRescale", size))
            desired = rescale.replicas
            status["lastScaleTime"] = .string(Timestamp.seconds(now))
        }
        status["desiredReplicas"] = .int(desired)
        if let size = target?.replicas, size != 0 { status["currentReplicas"] = .int(size) }
        status["currentMetrics"] = current.isEmpty ? .null : .array(current)
        return write(status) + events
    }

    private func write(_ given: JSON) -> [Change] {
        var status = given
        status["conditions"] = .array(conditions)
        guard status.essential != (autoscaler["status"] ?? .null).essential else { return [] }
        var object = autoscaler
        object["status"] = status
        return [.updateStatus(.horizontalPodAutoscalers, object)]
    }
}
