// Turns the measurements of one autoscaler metric into a proposed replica count and a status entry. No I/O.

import API

/// The measured values of a metric.
package enum Measurement: Sendable {
    /// One value for each pod, by pod name.
    case pods([String: PodUsage])
    /// One value for all pods together, in thousandths.
    case total(Int64)
}

/// The result of one metric.
package struct MetricOutcome: Sendable {
    package var proposal: Result<ReplicaProposal, ReplicaCalculator.Failure>
    /// The entry of `status.currentMetrics`.
    package var status: JSON
    /// The metric's description in conditions and events, such as `cpu resource utilization (percentage of request)`.
    package var title: String
    /// The reason to report if the metric fails, such as `FailedGetResourceMetric`.
    package var reason: String
    /// The prefix of this metric's error in the event that summarizes all failures.
    var summaryPrefix: String

    package init(
        _ proposal: Result<ReplicaProposal, ReplicaCalculator.Failure>, status: JSON, title: String, reason: String,
        summaryPrefix: String = ""
    ) {
        self.proposal = proposal
        self.status = status
        self.title = title
        self.reason = reason
        self.summaryPrefix = summaryPrefix
    }
}

package struct MetricEvaluator: Sendable {
    package typealias Failure = ReplicaCalculator.Failure
    let calculator: ReplicaCalculator
    /// The target's `status.replicas`.
    let running: Int64

    /// `pods` are the target's pods. `behavior` is the autoscaler's `spec.behavior`, which may set the tolerances.
    package init(
        _ target: ScaleTarget, pods: [JSON], behavior: JSON?, now: Int64,
        _ settings: AutoscalerSettings = AutoscalerSettings()
    ) {
        func tolerance(_ rules: String) -> Double {
            Quantity(behavior?[rules]?["tolerance"])?.double ?? settings.tolerance
        }
        calculator = ReplicaCalculator(
            pods: pods, current: target.replicas, now: now, tolerance: (tolerance("scaleDown"), tolerance("scaleUp")),
            settings)
        running = target.running
    }

    package func outcome(_ source: MetricSource, _ measured: Result<Measurement, Failure>) -> MetricOutcome {
        let proposal: Result<ReplicaProposal, Failure>
        do throws(Failure) { proposal = .success(try propose(source, try measured.get())) } catch {
            proposal = .failure(Failure(message: source.failurePrefix + error.message))
        }
        // A metric that failed has an empty entry.
        let status = if case .success(let proposed) = proposal { source.status(proposed) } else { ["type": ""] as JSON }
        return MetricOutcome(
            proposal, status: status, title: source.title, reason: source.failureReason,
            summaryPrefix: source.summaryPrefix)
    }

    /// Chooses the formula by the type of the metric's target, and by whether the metric is measured per pod or in
    /// total.
    private func propose(_ source: MetricSource, _ measured: Measurement) throws(Failure) -> ReplicaProposal {
        // The calculator treats `cpu` specially. "" keeps a custom metric of that name from being taken for it.
        let resource = source.isResource ? source.name : ""
        switch (source.target, measured) {
        case (.utilization(let percent), .pods(let usage)):
            return try calculator.utilization(usage, resource, container: source.container, target: percent)
        case (.average(let amount), .pods(let usage)):
            return try calculator.average(usage, resource, target: amount)
        case (.average(let amount), .total(let total)):
            return calculator.share(of: total, running: running, target: amount)
        case (.value(let amount), .total(let total)): return try calculator.total(total, target: amount)
        default: throw Failure(message: source.missingTarget)
        }
    }
}
