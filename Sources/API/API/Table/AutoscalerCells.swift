// Table rows of HorizontalPodAutoscalers, with the current and the target value of each metric.

extension CellContext {
    private static let metricsMax = 2

    var autoscaler: [JSON] {
        let target = object["spec", "scaleTargetRef"]
        let least = object["spec", "minReplicas"]?.int.map { String($0) } ?? "<unset>"
        return [
            name, .string("\(target?["kind"]?.string ?? "")/\(target?["name"]?.string ?? "")"), .string(targets),
            .string(least), number("spec", "maxReplicas"), number("status", "currentReplicas"), age
        ]
    }

    private var targets: String {
        let metrics = object["spec", "metrics"]?.elements ?? []
        let current = object["status", "currentMetrics"]?.elements ?? []
        guard !metrics.isEmpty else { return oldTarget }
        let texts = metrics.enumerated().map { i, metric in
            Self.text(metric, current.indices.contains(i) ? current[i] : .null)
        }
        let shown = texts.prefix(Self.metricsMax).joined(separator: ", ")
        return texts.count > Self.metricsMax ? "\(shown) + \(texts.count - Self.metricsMax) more..." : shown
    }

    /// The Targets cell for `autoscaling/v1`, whose only metric is CPU utilization.
    private var oldTarget: String {
        guard let target = object["spec", "targetCPUUtilizationPercentage"]?.int else { return "<none>" }
        let current = object["status", "currentCPUUtilizationPercentage"]?.int.map { "\($0)%" } ?? "<unknown>"
        return "cpu: \(current)/\(target)%"
    }

    private static func text(_ metric: JSON, _ status: JSON) -> String {
        let type = metric["type"]?.string ?? ""
        let member = type.prefix(1).lowercased() + type.dropFirst()
        guard let source = metric[member] else { return "<unknown type>" }
        let target = source["target"] ?? [:]
        let current = status[member]?["current"]
        func amount(_ value: JSON?) -> String? { value?.string ?? value?.int.map { String($0) } }
        let isResource = type == "Resource" || type == "ContainerResource"
        let prefix = isResource ? "\(source["name"]?.string ?? ""): " : ""
        if let average = amount(target["averageValue"]) {
            let now = amount(current?["averageValue"]) ?? "<unknown>"
            return "\(prefix)\(now)/\(average)\(isResource || type == "Pods" ? "" : " (avg)")"
        }
        if isResource {
            let now = amount(current?["averageUtilization"]).map { "\($0)%" } ?? "<unknown>"
            return "\(prefix)\(now)/\(amount(target["averageUtilization"]).map { "\($0)%" } ?? "<auto>")"
        }
        return "\(amount(current?["value"]) ?? "<unknown>")/\(amount(target["value"]) ?? "")"
    }
}
