// Converts HorizontalPodAutoscalers between `autoscaling/v1` and `v2`. Version 1 has only a CPU target, so all other
// fields of v2 are kept in Kubernetes' standard annotations, and a v1 client loses nothing. No I/O.
import API

enum AutoscalerConversion {
    static let group = "autoscaling"
    private static let prefix = "autoscaling.alpha.kubernetes.io/"
    private static let cpuDefault: JSON = 80

    /// Converts an autoscaler from v2 to v1.
    static func toFirst(_ given: JSON) -> JSON {
        var object = given
        object["apiVersion"] = "autoscaling/v1"
        let metrics = given["spec", "metrics"]?.elements ?? []
        let cpu = metrics.firstIndex(where: isCPU)
        object["spec", "targetCPUUtilizationPercentage"] = cpu.flatMap {
            metrics[$0]["resource", "target", "averageUtilization"]
        }
        var others = metrics
        if let cpu { others.remove(at: cpu) }
        let current = given["status", "currentMetrics"]?.elements ?? []
        var annotations = given.annotations.filter { !$0.key.hasPrefix(prefix) }
        func keep(_ name: String, _ value: JSON?) {
            if let value, !value.isNull, value != [] { annotations[prefix + name] = value.text }
        }
        keep("metrics", .array(others.map { oldMetric($0, "target") }))
        keep("current-metrics", .array(current.map { oldMetric($0, "current") }))
        keep("behavior", given["spec", "behavior"])
        keep("conditions", given["status", "conditions"])
        object["metadata", "annotations"] = annotations.isEmpty ? JSON?.none : JSON(annotations)
        for member in ["metrics", "behavior"] { object["spec", member] = nil }
        for member in ["currentMetrics", "conditions"] { object["status", member] = nil }
        object["status", "currentCPUUtilizationPercentage"] =
            current.first { $0["resource", "name"] == "cpu" }?["resource", "current", "averageUtilization"]
        for member in ["currentReplicas", "desiredReplicas"] where object["status", member] == nil {
            object["status", member] = 0
        }
        return object
    }

    /// Converts an autoscaler from v1 to v2.
    static func toSecond(_ given: JSON) -> JSON {
        var object = given
        object["apiVersion"] = "autoscaling/v2"
        var annotations = given.annotations
        func take(_ name: String) -> JSON? {
            guard let text = annotations.removeValue(forKey: prefix + name) else { return nil }
            // An annotation that is not valid JSON is dropped, as in Kubernetes.
            do { return try JSON.parse(text) } catch { return nil }
        }
        var metrics = (take("metrics")?.elements ?? []).map { newMetric($0, "target") }
        if let percent = given["spec", "targetCPUUtilizationPercentage"], !percent.isNull {
            metrics.append(cpu(percent))
        }
        let current = (take("current-metrics")?.elements ?? []).map { newMetric($0, "current") }
        let behavior = take("behavior")
        let conditions = take("conditions")
        object["metadata", "annotations"] = annotations.isEmpty ? JSON?.none : JSON(annotations)
        object["spec", "metrics"] = .array(metrics.isEmpty ? [cpu(cpuDefault)] : metrics)
        if let behavior, behavior.object != nil { object["spec", "behavior"] = behavior }
        object["spec", "targetCPUUtilizationPercentage"] = nil
        object["status", "currentCPUUtilizationPercentage"] = nil
        object["status", "currentMetrics"] = current.isEmpty ? .null : .array(current)
        object["status", "conditions"] = conditions
        if object["status", "currentReplicas"] == 0 { object["status", "currentReplicas"] = nil }
        return object
    }

    private static func isCPU(_ metric: JSON) -> Bool {
        metric["type"] == "Resource" && metric["resource", "name"] == "cpu"
            && metric["resource", "target", "averageUtilization"] != nil
    }

    private static func cpu(_ percent: JSON) -> JSON {
        [
            "type": "Resource",
            "resource": ["name": "cpu", "target": ["type": "Utilization", "averageUtilization": percent]]
        ]
    }

    private static func source(_ metric: JSON) -> String {
        let type = metric["type"]?.string ?? ""
        return type.prefix(1).lowercased() + type.dropFirst()
    }

    /// Converts a metric to its v1 form. `side` is `target` in a spec, `current` in a status.
    private static func oldMetric(_ metric: JSON, _ side: String) -> JSON {
        let name = source(metric)
        guard var source = metric[name] else { return metric }
        let amounts = source[side] ?? [:]
        source[side] = nil
        for (new, old) in amountNames(side) { source[old] = amounts[new] }
        source["metricName"] = source["metric", "name"]
        source[name == "external" ? "metricSelector" : "selector"] = source["metric", "selector"]
        source["metric"] = nil
        source["target"] = source["describedObject"]
        source["describedObject"] = nil
        return ["type": metric["type"] ?? "", name: source]
    }

    private static func newMetric(_ metric: JSON, _ side: String) -> JSON {
        let name = source(metric)
        guard var source = metric[name] else { return metric }
        source["describedObject"] = source["target"]
        source["target"] = nil
        var amounts: JSON = [:]
        for (new, old) in amountNames(side) {
            amounts[new] = source[old]
            source[old] = nil
        }
        if side == "target" {
            let hasAverage = amounts["averageValue"] != nil
            amounts["type"] =
                amounts["averageUtilization"] != nil ? "Utilization" : hasAverage ? "AverageValue" : "Value"
        }
        if let metricName = source["metricName"] {
            source["metric", "name"] = metricName
            let selector = name == "external" ? "metricSelector" : "selector"
            source["metric", "selector"] = source[selector]
            source[selector] = nil
            source["metricName"] = nil
        }
        source[side] = amounts
        return ["type": metric["type"] ?? "", name: source]
    }

    private static func amountNames(_ side: String) -> [(new: String, old: String)] {
        [
            ("averageUtilization", "\(side)AverageUtilization"), ("averageValue", "\(side)AverageValue"),
            ("value", "\(side)Value")
        ]
    }
}
