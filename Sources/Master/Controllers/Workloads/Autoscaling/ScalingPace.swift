// Implements an autoscaler's `behavior`: stabilization windows over recent recommendations, and policies that limit the
// change per period. The leading master keeps one such value per autoscaler.

import API

package struct ScalingPace: Sendable {
    struct Moment: Sendable {
        var time: Int64
        var amount: Int64
    }
    /// A replica count, with the reason and message that say whether it was limited.
    struct Limited: Sendable, Hashable {
        var replicas: Int64
        var reason: String
        var message: String
    }
    static let downWindowSeconds: Int64 = 300
    /// The longest window and period that an autoscaler may have.
    private static let memoryMilliseconds: Int64 = 3_600_000
    /// The maximum number of stored recommendations, enough for one per second in the longest window. Beyond that, the
    /// oldest is dropped.
    private static let recommendationsMax = 3600

    private var recommendations: [Moment] = []
    private var added: [Moment] = []
    private var removed: [Moment] = []

    package init() {}

    /// Records the current size as the first recommendation, so that a new leader does not scale down at once.
    mutating func begin(_ current: Int64, now: Int64) {
        if recommendations.isEmpty { recommendations = [Moment(time: now, amount: current)] }
    }

    package mutating func scaled(from before: Int64, to after: Int64, now: Int64) {
        let change = Moment(time: now, amount: abs(after - before))
        if after > before { added.append(change) } else { removed.append(change) }
    }

    private mutating func forget(_ now: Int64) {
        func isOld(_ moment: Moment) -> Bool { moment.time < now - Self.memoryMilliseconds }
        recommendations.removeAll(where: isOld)
        if recommendations.count >= Self.recommendationsMax { recommendations.removeFirst() }
        added.removeAll(where: isOld)
        removed.removeAll(where: isOld)
    }

    /// Applies the stabilization windows. It scales up only to the lowest recommendation in the scale-up window, and
    /// down only to the highest recommendation in the scale-down window.
    mutating func stabilized(_ wanted: Int64, current: Int64, behavior: JSON?, now: Int64) -> Limited {
        forget(now)
        let upWindow = behavior?["scaleUp"]?["stabilizationWindowSeconds"]?.int ?? 0
        let downWindow = behavior?["scaleDown"]?["stabilizationWindowSeconds"]?.int ?? Self.downWindowSeconds
        let recent = recommendations
        func within(_ seconds: Int64) -> [Int64] { recent.filter { $0.time > now - seconds * 1000 }.map(\.amount) }
        let least = min(wanted, within(upWindow).min() ?? wanted)
        let most = max(wanted, within(downWindow).max() ?? wanted)
        recommendations.append(Moment(time: now, amount: wanted))
        let stable = behavior == nil ? most : min(max(current, least), most)
        if stable == wanted {
            return Limited(
                replicas: stable, reason: "ReadyForNewScale", message: "recommended size matches current size")
        }
        let isUp = behavior != nil && wanted >= current
        let (side, other) = isUp ? ("lower", "lowest") : ("higher", "highest")
        let text = "recent recommendations were \(side) than current one, applying the \(other) recent recommendation"
        return Limited(replicas: stable, reason: isUp ? "ScaleUpStabilized" : "ScaleDownStabilized", message: text)
    }

    /// Limits `wanted` to `minReplicas`, `maxReplicas` and the scaling policies.
    func limited(_ wanted: Int64, current: Int64, range: ClosedRange<Int64>, behavior: JSON?, now: Int64) -> Limited {
        var (least, most) = (range.lowerBound, range.upperBound)
        var reasons = ("TooFewReplicas", "TooManyReplicas")
        var texts = (
            "the desired replica count is less than the minimum replica count",
            "the desired replica count is more than the maximum replica count"
        )
        let upLimit =
            behavior.map { max(current, limit($0["scaleUp"], current, now, isUp: true)) } ?? max(2 * current, 4)
        if upLimit < most {
            most = upLimit
            reasons.1 = "ScaleUpLimit"
            texts.1 = "the desired replica count is increasing faster than the maximum scale rate"
        }
        if let behavior {
            let downLimit = min(current, limit(behavior["scaleDown"], current, now, isUp: false))
            if downLimit > least {
                least = downLimit
                reasons.0 = "ScaleDownLimit"
                texts.0 = "the desired replica count is decreasing faster than the maximum scale rate"
            }
        }
        if wanted < least { return Limited(replicas: least, reason: reasons.0, message: texts.0) }
        if wanted > most { return Limited(replicas: most, reason: reasons.1, message: texts.1) }
        return Limited(
            replicas: wanted, reason: "DesiredWithinRange",
            message: "the desired count is within the acceptable range")
    }

    /// The replica count that the scaling policies allow.
    private func limit(_ rules: JSON?, _ current: Int64, _ now: Int64, isUp: Bool) -> Int64 {
        let select = rules?["selectPolicy"]?.string ?? "Max"
        guard select != "Disabled" else { return current }
        let limits = (rules?["policies"]?.elements ?? []).map { policy -> Int64 in
            let cutoff = now - policy.number("periodSeconds") * 1000
            func sum(_ moments: [Moment]) -> Int64 {
                moments.filter { $0.time > cutoff }.reduce(0) { $0 + $1.amount }
            }
            let start = current - sum(added) + sum(removed)
            let value = policy.number("value")
            guard policy["type"] == "Percent" else { return isUp ? start + value : start - value }
            let factor = 1 + (isUp ? 1 : -1) * Double(value) / 100
            return Int64((Double(start) * factor).rounded(isUp ? .up : .towardZero))
        }
        let wantsMost = (select == "Min") != isUp
        return (wantsMost ? limits.max() : limits.min()) ?? current
    }
}
