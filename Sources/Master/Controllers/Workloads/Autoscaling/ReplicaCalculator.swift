// The autoscaler's formula: current usage divided by target usage, times the number of measured pods. Unready and
// unmeasured pods are counted conservatively, so that they never reverse the direction of scaling. Amounts are in
// thousandths. No I/O.

import API

/// The usage of a pod.
package struct PodUsage: Sendable, Hashable {
    package var amount: Int64
    /// When the usage was measured, in milliseconds since 1970, and the length of the measured period.
    package var time: Int64
    package var windowMilliseconds: Int64

    package init(amount: Int64, time: Int64, windowMilliseconds: Int64) {
        self.amount = amount
        self.time = time
        self.windowMilliseconds = windowMilliseconds
    }
}

/// The replicas that a metric asks for, and the values that its status shows.
package struct ReplicaProposal: Sendable, Hashable {
    package var replicas: Int64
    /// The usage in percent of the pods' requests; nil when the target is an amount.
    package var percent: Int64?
    /// The average usage per pod, or the total if the target is a total value.
    package var amount: Int64

    package init(replicas: Int64, percent: Int64? = nil, amount: Int64) {
        self.replicas = replicas
        self.percent = percent
        self.amount = amount
    }
}

package struct ReplicaCalculator: Sendable {
    package struct Failure: Error, Sendable, Hashable {
        package var message: String
        package init(message: String) { self.message = message }
    }
    /// The target's pods. `current` is its `spec.replicas`.
    let pods: [JSON]
    let current: Int64
    let now: Int64
    /// The relative deviations below and above the target within which the replica count stays unchanged.
    let tolerance: (down: Double, up: Double)
    private let settings: AutoscalerSettings

    package init(
        pods: [JSON], current: Int64, now: Int64, tolerance: (down: Double, up: Double) = (0.1, 0.1),
        _ settings: AutoscalerSettings = AutoscalerSettings()
    ) {
        self.pods = pods
        self.current = current
        self.now = now
        self.tolerance = tolerance
        self.settings = settings
    }

    private struct PodGroups {
        /// The number of pods in `measured`.
        var ready = 0
        /// The names of the pods that are pending, or whose CPU sample is ignored because they were starting.
        var unready: [String] = []
        /// The names of the pods without a sample.
        var missing: [String] = []
        /// The usable samples, by pod name.
        var measured: [String: Int64] = [:]
    }

    /// Proposes replicas for a target in percent of the pods' requests. If `container` is "", all containers count.
    package func utilization(
        _ usage: [String: PodUsage], _ resource: String, container: String, target: Int64
    ) throws(Failure) -> ReplicaProposal {
        let groups = try groupPods(usage, resource)
        var requests: [String: Int64] = [:]
        for pod in pods { requests[pod.name] = try request(of: pod, resource, container) }
        func ratio(_ amounts: [String: Int64]) -> (ratio: Double, percent: Int64, average: Int64) {
            let withRequest = amounts.filter { requests[$0.key] != nil }
            let used = Self.sum(withRequest.values)
            let requested = Self.sum(withRequest.keys.map { requests[$0] ?? 0 })
            let percent = requested > 0 ? Int64(Int32(clamping: used * 100 / requested)) : 0
            return (
                Double(percent) / Double(target), percent, Int64(clamping: used / Int128(max(1, withRequest.count)))
            )
        }
        let measuredUsage = ratio(groups.measured)
        if groups.measured.keys.allSatisfy({ (requests[$0] ?? 0) == 0 }) {
            throw Failure(message: "no metrics returned matched known pods")
        }
        // In a scale-down, an unmeasured pod is assumed to use its full request, or the target if that is higher.
        func assumedUsage(_ name: String) -> Int64 {
            Int64(clamping: Int128(requests[name] ?? 0) * Int128(max(100, target)) / 100)
        }
        let replicas = replicaCount(groups, measuredUsage.ratio, missing: assumedUsage) { ratio($0).ratio }
        return ReplicaProposal(replicas: replicas, percent: measuredUsage.percent, amount: measuredUsage.average)
    }

    /// Proposes replicas for a per-pod metric with an average value as its target.
    package func average(
        _ usage: [String: PodUsage], _ resource: String, target: Int64
    ) throws(Failure) -> ReplicaProposal {
        let groups = try groupPods(usage, resource)
        func mean(_ amounts: [String: Int64]) -> Int64 {
            Int64(clamping: Self.sum(amounts.values) / Int128(max(1, amounts.count)))
        }
        let measuredUsage = mean(groups.measured)
        let replicas = replicaCount(groups, Double(measuredUsage) / Double(target), missing: { _ in target }) {
            Double(mean($0)) / Double(target)
        }
        return ReplicaProposal(replicas: replicas, amount: measuredUsage)
    }

    /// Proposes replicas for a single metric with a total value as its target. The usage ratio is multiplied by the
    /// number of ready pods.
    package func total(_ usage: Int64, target: Int64) throws(Failure) -> ReplicaProposal {
        let ratio = Double(usage) / Double(target)
        if isWithinTolerance(ratio) { return ReplicaProposal(replicas: current, amount: usage) }
        if pods.isEmpty {
            let text = "no pods returned by selector while calculating replica count"
            throw Failure(message: "unable to calculate ready pods: \(text)")
        }
        let ready = pods.count { $0["status", "phase"] == "Running" && $0.condition("Ready")?["status"] == "True" }
        return ReplicaProposal(replicas: replicas(ratio, ready), amount: usage)
    }

    /// Proposes replicas for a single metric with a per-pod average as its target. `running` is the number of existing
    /// pods.
    package func share(of usage: Int64, running: Int64, target: Int64) -> ReplicaProposal {
        guard running > 0 else {
            return ReplicaProposal(replicas: replicas(Double(usage) / Double(target), 1), amount: usage)
        }
        // Rounded up.
        let average = usage / running + (usage % running > 0 ? 1 : 0)
        let isUnchanged = isWithinTolerance(Double(usage) / (Double(target) * Double(running)))
        return ReplicaProposal(
            replicas: isUnchanged ? running : replicas(Double(usage) / Double(target), 1), amount: average)
    }

    private static func sum(_ amounts: some Sequence<Int64>) -> Int128 { amounts.reduce(0) { $0 + Int128($1) } }

    private func isWithinTolerance(_ ratio: Double) -> Bool {
        ratio >= 1 - tolerance.down && ratio <= 1 + tolerance.up
    }

    /// Returns `ratio` times `count`, rounded up and limited to the range of a replica count.
    private func replicas(_ ratio: Double, _ count: Int) -> Int64 {
        // Values from adapters may be negative.
        let wanted = (ratio * Double(count)).rounded(.up)
        return wanted > 0 ? Int64(min(wanted, Double(Int32.max))) : 0
    }

    /// Turns the usage ratio of the measured pods into a replica count. If some pods are unready or unmeasured,
    /// `recomputeRatio` recomputes the ratio with conservative values for them: 0 for a scale-up, and the result of
    /// `missing` for an unmeasured pod in a scale-down. If that reverses the direction, the count stays unchanged.
    private func replicaCount(
        _ groups: PodGroups, _ ratio: Double, missing: (String) -> Int64, recomputeRatio: ([String: Int64]) -> Double
    ) -> Int64 {
        let countsUnready = !groups.unready.isEmpty && ratio > 1
        guard countsUnready || !groups.missing.isEmpty else {
            return isWithinTolerance(ratio) ? current : replicas(ratio, groups.ready)
        }
        var amounts = groups.measured
        if ratio != 1 { for name in groups.missing { amounts[name] = ratio < 1 ? missing(name) : 0 } }
        if countsUnready { for name in groups.unready { amounts[name] = 0 } }
        let adjustedRatio = recomputeRatio(amounts)
        let reversesDirection = (ratio < 1 && adjustedRatio > 1) || (ratio > 1 && adjustedRatio < 1)
        if isWithinTolerance(adjustedRatio) || reversesDirection { return current }
        let count = replicas(adjustedRatio, amounts.count)
        return (adjustedRatio < 1 && count > current) || (adjustedRatio > 1 && count < current) ? current : count
    }

    private func groupPods(_ usage: [String: PodUsage], _ resource: String) throws(Failure) -> PodGroups {
        if pods.isEmpty { throw Failure(message: "no pods returned by selector while calculating replica count") }
        var groups = PodGroups()
        for pod in pods where !pod.isBeingDeleted && pod["status", "phase"] != "Failed" {
            // The replacement of a pod on a lost node counts in its place.
            if Replacement(of: pod) != nil, usage[pod.name] == nil { continue }
            guard pod["status", "phase"] != "Pending" else {
                groups.unready.append(pod.name)
                continue
            }
            guard let sample = usage[pod.name] else {
                groups.missing.append(pod.name)
                continue
            }
            if resource == "cpu" && isStarting(pod, sample) {
                groups.unready.append(pod.name)
            } else {
                groups.ready += 1
                groups.measured[pod.name] = sample.amount
            }
        }
        guard !groups.measured.isEmpty else {
            throw Failure(message: "did not receive metrics for targeted pods (pods might be unready)")
        }
        return groups
    }

    /// Whether the pod's CPU sample must be ignored because the pod was still starting, when it uses more CPU than
    /// later.
    private func isStarting(_ pod: JSON, _ usage: PodUsage) -> Bool {
        guard let ready = pod.condition("Ready"),
            let start = Timestamp.milliseconds(pod["status", "startTime"]?.string ?? "")
        else { return true }
        let since = Timestamp.milliseconds(ready["lastTransitionTime"]?.string ?? "") ?? 0
        let isUnready = ready["status"] == "False"
        if start + settings.initializationMilliseconds > now {
            return isUnready || usage.time < since + usage.windowMilliseconds
        }
        return isUnready && start + settings.firstReadinessMilliseconds > since
    }

    private func request(of pod: JSON, _ resource: String, _ container: String) throws(Failure) -> Int64 {
        if container.isEmpty, let podRequests = pod["spec", "resources", "requests"],
            podRequests.object?.isEmpty == false
        {
            guard let amount = Quantity(podRequests[resource]) else {
                throw Failure(message: "missing pod-level request for \(resource) in Pod \(pod.name)")
            }
            return amount.milliValue
        }
        let sidecars = (pod["spec", "initContainers"]?.elements ?? []).filter { $0["restartPolicy"] == "Always" }
        let all = (pod["spec", "containers"]?.elements ?? []) + sidecars
        let counted = container.isEmpty ? all : all.filter { $0["name"]?.string == container }
        if counted.isEmpty { throw Failure(message: "container \(container) not found in Pod \(pod.name)") }
        var total = Quantity.zero
        for containerSpec in counted {
            guard let amount = Quantity(containerSpec["resources", "requests", resource]) else {
                let name = containerSpec["name"]?.string ?? ""
                throw Failure(message: "missing request for \(resource) in container \(name) of Pod \(pod.name)")
            }
            total = total + amount
        }
        return total.milliValue
    }
}
