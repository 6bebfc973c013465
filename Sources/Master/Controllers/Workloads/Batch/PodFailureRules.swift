// Applies a job's `podFailurePolicy` to a failed pod. The first rule that matches decides. No I/O.

import API

struct PodFailureRules: Sendable {
    struct Verdict: Sendable, Hashable {
        /// The rule's action; nil: no rule matched.
        var action: String?
        /// The reason for failing the Job; nil unless the action is FailJob.
        var message: String?
        /// Whether the failure counts towards the back-off limits.
        var counts: Bool { action != "Ignore" }
    }
    private let rules: [JSON]

    init(_ job: JSON) { rules = job["spec", "podFailurePolicy", "rules"]?.elements ?? [] }

    func verdict(_ pod: PodView) -> Verdict {
        for (i, rule) in rules.enumerated() {
            let action = rule["action"]?.string ?? ""
            guard let description = match(rule, pod, action) else { continue }
            return Verdict(action: action, message: action == "FailJob" ? "\(description) rule at index \(i)" : nil)
        }
        return Verdict()
    }

    /// Describes how the rule matches the pod, in Kubernetes' words. Returns nil if it does not match.
    private func match(_ rule: JSON, _ pod: PodView, _ action: String) -> String? {
        guard let jobPod = pod.job else { return nil }
        if let wanted = rule["onExitCodes"], !wanted.isNull {
            let codes = Set((wanted["values"]?.elements ?? []).compactMap(\.int))
            let name = wanted["containerName"]?.string
            let isIn = wanted["operator"] == "In"
            let exit = jobPod.exits.first {
                (name == nil || $0.container == name) && codes.contains($0.code) == isIn
            }
            return exit.map {
                "Container \($0.container) for pod \(pod.key) failed with exit code \($0.code) matching \(action)"
            }
        }
        let patterns = (rule["onPodConditions"]?.elements ?? []).map {
            JobPodView.Condition(type: $0["type"]?.string ?? "", status: $0["status"]?.string ?? "True")
        }
        return jobPod.conditions.first(where: patterns.contains).map {
            "Pod \(pod.key) has condition \($0.type) matching \(action)"
        }
    }
}
