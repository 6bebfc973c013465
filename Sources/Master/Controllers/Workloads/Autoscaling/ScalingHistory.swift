// Implements an autoscaler's `behavior`: stabilization windows over recent recommendations, and policies that limit the
// change per period. The leading master keeps one such value per autoscaler.

import API

package struct ScalingHistory: Sendable {
    struct TimedCount: Sendable {
        var time: Int64
        var amount: Int64
    }
    /// A replica count, with the reason and message that say whether it was limited.
    struct Limited: Sendable, Hashable {
        var replicas: Int64
        var reason: String
        var message: String
    }
    /// The longest window and period that an autoscaler may have.
    private static let historyMilliseconds: Int64 = 3_600_000
    /// The maximum number of stored recommendations, enough for one per second in the longest window. Beyond that, the
    /// oldest is dropped.
    private static let recommendationsMax = 3600

    private var recommendations: [TimedCount] = []
    /// The replicas that recent scale-ups added. `removed` holds those of recent scale-downs.
    private var added: [TimedCount] = []
    private var removed: [TimedCount] = []

    package init() {}

    /// Records the current size as the first recommendation, so that a new leader does not scale down at once.
    mutating func begin(_ current: Int64, now: Int64) {
        if recommendations.isEmpty { recommendations = [TimedCount(time: now, amount: current)] }
    }

    package mutating func recordScale(from before: Int64, to after: Int64, now: Int64) {
        let change = TimedCount(time: now, amount: abs(after - before))
        if after > before { added.append(change) } else { removed.append(change) }
    }

    private mutating func dropOldHistory(_ now: Int64) {
        func isOld(_ entry: TimedCount) -> Bool { entry.time < now - Self.historyMilliseconds }
        recommendations.removeAll(where: isOld)
        if recommendations.count >= Self.recommendationsMax { recommendations.removeFirst() }
        added.removeAll(where: isOld)
        removed.removeAll(where: isOld)
    }

    /// Applies the stabilization windows. It scales up only to the lowest recommendation in the scale-up window, and
    /// down only to the highest recommendation in the scale-down window.
    mutating func stabilized(
        _ wanted: Int64, current: Int64, behavior: JSON?, now: Int64, _ settings: AutoscalerSettings
    ) -> Limited {
        dropOldHistory(now)
        let upWindow = behavior?["scaleUp"]?["stabilizationWindowSeconds"]?.int ?? 0
        let downWindow = behavior?["scaleDown"]?["stabilizationWindowSeconds"]?.int ?? settings.downWindowSeconds
        let recent = recommendations
        func recommendationsWithin(_ seconds: Int64) -> [Int64] {
            recent.filter { $0.time > now - seconds * 1000 }.map(\.amount)
        }
        let lowest = min(wanted, recommendationsWithin(upWindow).min() ?? wanted)
        let highest = max(wanted, recommendationsWithin(downWindow).max() ?? wanted)
        recommendations.append(TimedCount(time: now, amount: wanted))
        // Without a `behavior`, Kubernetes takes the highest recent recommendation, even if that scales up.
        let stable = behavior == nil ? highest : min(max(current, lowest), highest)
        if stable == wanted {
            return Limited(
                replicas: stable, reason: "ReadyForNewScale", message: "recommended size matches current size")
        }
        let isUp = behavior != nil && wanted >= current
        let (comparative, superlative) = isUp ? ("lower", "lowest") : ("higher", "highest")
        let text =
            "recent recommendations were \(comparative) than current one, "
            + "applying the \(superlative) recent recommendation"
        return Limited(replicas: stable, reason: isUp ? "ScaleUpStabilized" : "ScaleDownStabilized", message: text)
    }

    /// Limits `wanted` to `minReplicas`, `maxReplicas` and the scaling policies.
    func limited(_ wanted: Int64, current: Int64, range: ClosedRange<Int64>, behavior: JSON?, now: Int64) -> Limited {
        var (lowest, highest) = (range.lowerBound, range.upperBound)
        var reasons = (low: "TooFewReplicas", high: "TooManyReplicas")
        var messages = (
            low: "the desired replica count is less than the minimum replica count",
            high: "the desired replica count is more than the maximum replica count"
        )
        // Without a `behavior`, Kubernetes allows twice the current size, and at least 4.
        let upLimit =
            behavior.map { max(current, policyLimit($0["scaleUp"], current, now, isUp: true)) } ?? max(2 * current, 4)
        if upLimit < highest {
            highest = upLimit
            reasons.high = "ScaleUpLimit"
            messages.high = "the desired replica count is increasing faster than the maximum scale rate"
        }
        if let behavior {
            let downLimit = min(current, policyLimit(behavior["scaleDown"], current, now, isUp: false))
            if downLimit > lowest {
                lowest = downLimit
                reasons.low = "ScaleDownLimit"
                messages.low = "the desired replica count is decreasing faster than the maximum scale rate"
            }
        }
        if wanted < lowest { return Limited(replicas: lowest, reason: reasons.low, message: messages.low) }
        if wanted > highest { return Limited(replicas: highest, reason: reasons.high, message: messages.high) }
        return Limited(
            replicas: wanted, reason: "DesiredWithinRange",
            message: "the desired count is within the acceptable range")
    }

    /// The replica count that the scaling policies allow.
    /// `rules` is `behavior.scaleUp` or `behavior.scaleDown`, as `isUp` says.
    private func policyLimit(_ rules: JSON?, _ current: Int64, _ now: Int64, isUp: Bool) -> Int64 {
        let selectPolicy = rules?["selectPolicy"]?.string ?? "Max"
        guard selectPolicy != "Disabled" else { return current }
        let limits = (rules?["policies"]?.elements ?? []).map { policy -> Int64 in
            let cutoff = now - policy.number("periodSeconds") * 1000
            func sum(_ entries: [TimedCount]) -> Int64 {
                entries.filter { $0.time > cutoff }.reduce(0) { $0 + $1.amount }
            }
            let periodStartReplicas = current - sum(added) + sum(removed)
            // A `behavior` from an annotation of autoscaling/v1 is not limited to 32 bits.
            let value = Int64(Int32(clamping: policy.number("value")))
            guard policy["type"] == "Percent" else {
                return isUp ? periodStartReplicas + value : periodStartReplicas - value
            }
            let factor = 1 + (isUp ? 1 : -1) * Double(value) / 100
            let limit = (Double(periodStartReplicas) * factor).rounded(isUp ? .up : .towardZero)
            return Int64(min(max(limit, Double(Int32.min)), Double(Int32.max)))
        }
        // `Max` selects the largest change: the highest limit for a scale-up, and the lowest for a scale-down.
        let takesLargest = (selectPolicy == "Min") != isUp
        return (takesLargest ? limits.max() : limits.min()) ?? current
    }
}
