// Turns the outcomes of a worker's trials into conditions of its Node, and into the label for fencing. No I/O.
import API
import Fencing
import Health
import Pods

/// A trial that is in neither collection does not apply to this worker, so its condition is removed.
package struct TrialReport: Equatable, Sendable {
    package var outcomes: [NodeTrial: TrialOutcome]
    /// The trials without a result since the worker started. The Node keeps what it says about them, so that a restart
    /// changes nothing.
    package var pending: Set<NodeTrial>
    /// nil until the kubelet knows its pods. The Node keeps what it says about them too.
    package var occupancy: Occupancy?

    package init(outcomes: [NodeTrial: TrialOutcome] = [:], pending: Set<NodeTrial> = []) {
        (self.outcomes, self.pending) = (outcomes, pending)
    }

    /// With the parts that the kubelet knows itself.
    func adding(
        start: TrialOutcome, pulls: TrialOutcome, shutdown: TrialOutcome?, _ occupancy: Occupancy?
    ) -> TrialReport {
        var report: TrialReport = self
        (report.outcomes[.podStart], report.occupancy) = (start, occupancy)
        (report.outcomes[.pulls], report.outcomes[.shutdown]) = (pulls, shutdown)
        return report
    }

    /// Returns a Node's status with the trials' conditions. They come first, because scripts expect `Ready` last. They
    /// get the same heartbeat time as `Ready`, which tells them from those that a replaced worker has left behind.
    package func added(to status: JSON, now: Nanoseconds, isCordoned: Bool = false) -> JSON {
        let old: [JSON] = status["conditions"]?.elements ?? []
        let time: JSON = .string(TimeText.text(now))
        var own: [JSON] = NodeTrial.allCases.compactMap { (trial: NodeTrial) -> JSON? in
            let previous: JSON? = old.first { $0["type"]?.string == trial.rawValue }
            guard let outcome = outcomes[trial] else { return pending.contains(trial) ? previous : .none }
            guard trial.isAlwaysListed || ![.passed, .unknown].contains(outcome) else { return .none }
            return Self.condition(trial, outcome, previous: previous, time: time)
        }
        let previous: JSON? = old.first { $0["type"]?.string == NodeTrial.occupancy }
        if occupancy == .empty || (occupancy == .daemons && isCordoned) {
            own.append(Self.vacancy(since: previous?["lastTransitionTime"] ?? time))
        } else if occupancy == nil, let previous {
            own.append(previous)
        }
        for index in own.indices { own[index]["lastHeartbeatTime"] = time }
        let ownTypes: [String] = NodeTrial.allCases.map(\.rawValue) + [NodeTrial.occupancy]
        var status = status
        status["conditions"] = .array(own + old.filter { !ownTypes.contains($0["type"]?.string ?? "") })
        return status
    }

    /// The value of `NodeTrial.annotation`, which is written together with the conditions.
    package func annotation(for node: JSON) -> String? {
        var all: [NodeTrial: TrialOutcome] = outcomes
        for trial in pending { all[trial] = trial.outcome(in: node) }
        return NodeTrial.annotation(of: all)
    }

    private static func vacancy(since: JSON) -> JSON {
        [
            "type": .string(NodeTrial.occupancy), "status": "False", "lastHeartbeatTime": since,
            "lastTransitionTime": since, "reason": "NoPods", "message": "the node is empty or drained"
        ]
    }

    /// A merge patch that gives the Node the label for fencing or takes it away; nil if the label is right.
    package func labelPatch(for node: JSON) -> JSON? {
        if pending.contains(.fencing) || outcomes[.fencing] == .unknown { return .none }
        let wanted: String? = outcomes[.fencing] == .passed ? "true" : nil
        if node.labels[FenceTerms.label] == wanted { return .none }
        let value: JSON = wanted == nil ? .null : "true"
        return ["metadata": ["labels": .object([FenceTerms.label: value])]]
    }

    private static func condition(_ trial: NodeTrial, _ outcome: TrialOutcome, previous: JSON?, time: JSON) -> JSON {
        let (status, reason, message): (String, String, String) =
            switch outcome {
            case .passed: ("False", "TrialPassed", "the worker's probe passes")
            case .failing(let failures): ("True", "TrialFailed", failures.text)
            case .unknown: ("Unknown", "TrialHasNoResult", "the worker's probe has no recent result; its log says why")
            }
        var since: JSON = time
        if previous?["status"]?.string == status, let earlier = previous?["lastTransitionTime"] { since = earlier }
        return [
            "type": .string(trial.rawValue), "status": .string(status), "lastHeartbeatTime": time,
            "lastTransitionTime": since, "reason": .string(reason), "message": .string(message)
        ]
    }
}
