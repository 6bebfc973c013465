// One entry of an autoscaler's `spec.metrics`: its source, its target, and its name in status, conditions and events.
// The texts match Kubernetes', because users and tools match them. No I/O.

import API

package struct MetricSource: Sendable {
    package enum Kind: String, Sendable {
        case resource = "Resource"
        case containerResource = "ContainerResource"
        case pods = "Pods"
        case object = "Object"
        case external = "External"
    }

    package enum Target: Sendable, Hashable {
        /// The average usage, in percent of the pods' requests.
        case utilization(Int64)
        /// The average value per pod, in thousandths.
        case average(Int64)
        /// The total value, in thousandths.
        case value(Int64)
    }

    package let kind: Kind
    /// The entry's field for its type, such as `resource` or `pods`.
    let source: JSON

    /// Returns nil if the entry's type is unknown.
    package init?(_ entry: JSON) {
        guard let kind = Kind(rawValue: entry["type"]?.string ?? "") else { return nil }
        self.kind = kind
        source = entry[Self.fieldName(kind)] ?? [:]
    }

    private static func fieldName(_ kind: Kind) -> String {
        kind.rawValue.prefix(1).lowercased() + kind.rawValue.dropFirst()
    }

    /// Whether this is a resource metric (CPU or memory) of the pods.
    var isResource: Bool { kind == .resource || kind == .containerResource }

    /// The name of the resource or metric.
    var name: String { (isResource ? source["name"] : source["metric", "name"])?.string ?? "" }
    /// The container of a ContainerResource metric; "" for other types.
    var container: String { source["container"]?.string ?? "" }

    /// The metric's target; nil if the entry has no target that is valid for its type.
    package var target: Target? {
        func amount(_ fieldName: String) -> Int64? {
            // A target is at least 1, because the usage is divided by it.
            Quantity(source["target", fieldName]).map { max(1, $0.milliValue) }
        }
        let average = amount("averageValue").map(Target.average)
        let value = amount("value").map(Target.value)
        switch kind {
        case .resource, .containerResource:
            return average ?? source["target", "averageUtilization"]?.int.map { .utilization(max(1, $0)) }
        case .pods: return average
        case .object: return source["target", "type"] == "Value" ? value : average
        case .external: return average ?? value
        }
    }

    /// The reason in the condition and event when the metric cannot be fetched.
    var failureReason: String { "FailedGet\(kind.rawValue)Metric" }
}

// Message texts.
extension MetricSource {
    /// The metric's description in conditions and events.
    var title: String {
        switch kind {
        case .resource, .containerResource:
            guard case .utilization = target else { return "\(name) resource" }
            let kindName = kind == .resource ? "resource" : "container resource"
            return "\(name) \(kindName) utilization (percentage of request)"
        case .pods: return "pods metric \(name)"
        case .object:
            // Kubernetes, too, calls an object metric with an average target an "external metric".
            guard case .value = target else { return "external metric \(name)(\(selectorText))" }
            return "\(source["describedObject", "kind"]?.string ?? "") metric \(name)"
        case .external: return "external metric \(name)(\(selectorText))"
        }
    }

    /// The prefix of an error message in the condition.
    var failurePrefix: String {
        guard isResource else { return "" }
        if case .average = target { return "failed to get \(name) usage: " }
        return target == nil ? "" : "failed to get \(name) utilization: "
    }

    /// The additional prefix of an error message in the event that summarizes all failures.
    var summaryPrefix: String {
        let isAverage = if case .average = target { true } else { false }
        switch kind {
        case .resource: return "failed to get \(name) resource metric value: "
        case .containerResource: return "failed to get \(container) container metric value: "
        case .pods: return "failed to get pods metric value: "
        case .object:
            return "failed to get object metric value: " + (isAverage ? "failed to get \(name) object metric: " : "")
        case .external:
            return "failed to get \(name) external metric value: "
                + (isAverage ? "failed to get \(name) external metric: " : "failed to get external metric \(name): ")
        }
    }

    /// The error message for an entry without a valid target.
    var missingTarget: String {
        let wanted =
            isResource
            ? "neither an average utilization target nor an average value (usage) target was set"
            : "neither a value target nor an average value target was set"
        return "invalid \(isResource ? "resource" : kind.rawValue.lowercased()) metric source: \(wanted)"
    }

    /// The metric's selector as Go prints it.
    var selectorText: String {
        guard let selector = source["metric", "selector"], !selector.isNull else { return "nil" }
        let labels = (selector["matchLabels"]?.stringMap ?? [:]).sorted { $0.key < $1.key }
        let expressions = (selector["matchExpressions"]?.elements ?? []).map { expression in
            let values = (expression["values"]?.elements ?? []).compactMap(\.string).joined(separator: " ")
            let (key, operation) = (expression["key"]?.string ?? "", expression["operator"]?.string ?? "")
            return "LabelSelectorRequirement{Key:\(key),Operator:\(operation),Values:[\(values)],},"
        }
        return "&LabelSelector{MatchLabels:map[string]string{\(labels.map { "\($0.key): \($0.value)," }.joined())},"
            + "MatchExpressions:[]LabelSelectorRequirement{\(expressions.joined())},}"
    }
}

// Status.
extension MetricSource {
    /// The entry of `status.currentMetrics`.
    func status(_ proposal: ReplicaProposal) -> JSON {
        let format: Quantity.Format = isResource && name == "memory" ? .binary : .decimal
        let amount = JSON.string(Quantity(milli: proposal.amount, format: format).text)
        var current: JSON = [:]
        if let percent = proposal.percent { current["averageUtilization"] = .int(percent) }
        if case .value = target { current["value"] = amount } else { current["averageValue"] = amount }
        var entry: JSON = ["current": current]
        for fieldName in ["name", "container", "metric", "describedObject"] { entry[fieldName] = source[fieldName] }
        return ["type": .string(kind.rawValue), Self.fieldName(kind): entry]
    }
}
