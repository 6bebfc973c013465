// Checks an autoscaler's pod selector. If the target has no selector, or two autoscalers select the same pods, the
// autoscaler must not scale. No I/O.

import API

/// The reason why the target's pods cannot be determined.
package struct SelectorError: Error, Sendable, Hashable {
    /// The reason for the event. `condition` is the reason for the `ScalingActive` condition.
    package var event: String
    package var condition: String
    package var message: String
    /// The message for the condition, which can differ from the event's `message`.
    var conditionMessage: String

    static let missing = SelectorError(
        event: "SelectorRequired", condition: "InvalidSelector", message: "selector is required",
        conditionMessage: "the HPA target's scale is missing a selector")

    static func invalid(_ parseError: String) -> SelectorError {
        let text = "couldn't convert selector into a corresponding internal selector object: \(parseError)"
        return SelectorError(
            event: "InvalidSelector", condition: "InvalidSelector", message: text, conditionMessage: text)
    }

    static func ambiguous(_ selector: String, _ autoscalers: [String]) -> SelectorError {
        let names = autoscalers.sorted().joined(separator: " ")
        let text = "pods by selector \(selector) are controlled by multiple HPAs: [\(names)]"
        return SelectorError(
            event: "AmbiguousSelector", condition: "AmbiguousSelector", message: text, conditionMessage: text)
    }
}

package enum PodSelection {
    package static func selector(of target: ScaleTarget) throws(SelectorError) -> LabelSelector {
        if target.selector.isEmpty { throw .missing }
        do throws(StatusError) { return try LabelSelector(target.selector) } catch { throw .invalid(error.message) }
    }

    /// Throws if another autoscaler selects any of the pods. `others` holds the selectors of the namespace's other
    /// autoscalers, by `namespace/name`.
    package static func check(
        _ pods: [JSON], of key: String, _ target: ScaleTarget, others: [String: LabelSelector]
    ) throws(SelectorError) {
        let labels = Set(pods.map(\.labels))
        let overlapping = others.filter { other in labels.contains { other.value.matches($0) } }
        if !overlapping.isEmpty { throw .ambiguous(target.selector, [key] + overlapping.keys) }
    }
}
