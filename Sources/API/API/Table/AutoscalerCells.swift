// Table rows of HorizontalPodAutoscalers, with the current and the target value of each metric.
// `CellContext` (Table.swift) supplies the `object` and helpers such as `name`, `age` and `text`.

extension CellContext {
    /// The number of metrics that the Targets cell lists.
    private static let metricsMax = 2

    /// The cells Name, Reference, Targets, MinPods, MaxPods, Replicas and Age.
    var autoscalerCells: [JSON] {
        let target = object["spec", "scaleTargetRef"]
        let minReplicas = object["spec", "minReplicas"]?.int.map { String($0) } ?? "<unset>"
        return [
            name, .string("\(target?["kind"]?.string ?? "")/\(target?["name"]?.string ?? "")"), .string(targets),
            .string(minReplicas), number("spec", "maxReplicas"), number("status", "currentReplicas"), age
        ]
    }

    private var targets: String {
        let metrics = object["spec", "metrics"]?.elements ?? []
        let current = object["status", "currentMetrics"]?.elements ?? []
        guard !metrics.isEmpty else { return v1Target }
        let texts = metrics.enumerated().map { i, metric in
            Self.metricText(metric, current.indices.contains(i) ? current[i] : .null)
        }
        let listed = texts.prefix(Self.metricsMax).joined(separator: ", ")
        return texts.count > Self.metricsMax ? "\(listed) + \(texts.count - Self.metricsMax) more..." : listed
    }

    /// The Targets cell for `autoscaling/v1`, whose only metric is CPU utilization.
    private var v1Target: String {
        guard let target = object["spec", "targetCPUUtilizationPercentage"]?.int else { return "<none>" }
        let current = object["status", "currentCPUUtilizationPercentage"]?.int.map { "\($0)%" } ?? "<unknown>"
        return "cpu: \(current)/\(target)%"
    }

    /// Formats one metric as `current/target`. `status` is its entry in `currentMetrics`, or null if it has none.
    private static func metricText(_ metric: JSON, _ status: JSON) -> String {
        let type = metric["type"]?.string ?? ""
        // The metric's details are in the member named after its type: `resource` for `Resource`.
        let member = type.prefix(1).lowercased() + type.dropFirst()
        guard let source = metric[member] else { return "<unknown type>" }
        let target = source["target"] ?? [:]
        let current = status[member]?["current"]
        func amount(_ value: JSON?) -> String? { value?.string ?? value?.int.map { String($0) } }
        let isResource = type == "Resource" || type == "ContainerResource"
        let prefix = isResource ? "\(source["name"]?.string ?? ""): " : ""
        if let average = amount(target["averageValue"]) {
            let currentText = amount(current?["averageValue"]) ?? "<unknown>"
            return "\(prefix)\(currentText)/\(average)\(isResource || type == "Pods" ? "" : " (avg)")"
        }
        if isResource {
            let currentText = amount(current?["averageUtilization"]).map { "\($0)%" } ?? "<unknown>"
            return "\(prefix)\(currentText)/\(amount(target["averageUtilization"]).map { "\($0)%" } ?? "<auto>")"
        }
        return "\(amount(current?["value"]) ?? "<unknown>")/\(amount(target["value"]) ?? "")"
    }
}
