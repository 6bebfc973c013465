// Converts HorizontalPodAutoscalers between `autoscaling/v1` and `v2`. Version 1 has only a CPU target, so all other
// fields of v2 are kept in Kubernetes' standard annotations, and a v1 client loses nothing. No I/O.
import API

enum AutoscalerConversion {
    static let group = "autoscaling"
    private static let prefix = "autoscaling.alpha.kubernetes.io/"
    private static let defaultCPUPercent: JSON = 80

    /// Converts an autoscaler from v2 to v1.
    static func toV1(_ input: JSON) -> JSON {
        var object = input
        object["apiVersion"] = "autoscaling/v1"
        let metrics = input["spec", "metrics"]?.elements ?? []
        let cpuIndex = metrics.firstIndex(where: isCPU)
        object["spec", "targetCPUUtilizationPercentage"] = cpuIndex.flatMap {
            metrics[$0]["resource", "target", "averageUtilization"]
        }
        var otherMetrics = metrics
        if let cpuIndex { otherMetrics.remove(at: cpuIndex) }
        let current = input["status", "currentMetrics"]?.elements ?? []
        var annotations = input.annotations.filter { !$0.key.hasPrefix(prefix) }
        func storeInAnnotation(_ name: String, _ value: JSON?) {
            if let value, !value.isNull, value != [] { annotations[prefix + name] = value.text }
        }
        storeInAnnotation("metrics", .array(otherMetrics.map { v1Metric($0, "target") }))
        storeInAnnotation("current-metrics", .array(current.map { v1Metric($0, "current") }))
        storeInAnnotation("behavior", input["spec", "behavior"])
        storeInAnnotation("conditions", input["status", "conditions"])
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
    static func toV2(_ input: JSON) -> JSON {
        var object = input
        object["apiVersion"] = "autoscaling/v2"
        var annotations = input.annotations
        func removeAnnotation(_ name: String) -> JSON? {
            guard let text = annotations.removeValue(forKey: prefix + name) else { return nil }
            // An annotation that is not valid JSON is dropped, as in Kubernetes.
            do { return try JSON.parse(text) } catch { return nil }
        }
        var metrics = (removeAnnotation("metrics")?.elements ?? []).map { v2Metric($0, "target") }
        if let percent = input["spec", "targetCPUUtilizationPercentage"], !percent.isNull {
            metrics.append(cpuMetric(percent))
        }
        var current = (removeAnnotation("current-metrics")?.elements ?? []).map { v2Metric($0, "current") }
        if current.isEmpty, let percent = input["status", "currentCPUUtilizationPercentage"], !percent.isNull {
            current = [["type": "Resource", "resource": ["name": "cpu", "current": ["averageUtilization": percent]]]]
        }
        let behavior: JSON? = removeAnnotation("behavior").map(withFieldNames)
        let conditions = removeAnnotation("conditions")
        object["metadata", "annotations"] = annotations.isEmpty ? JSON?.none : JSON(annotations)
        object["spec", "metrics"] = .array(metrics.isEmpty ? [cpuMetric(defaultCPUPercent)] : metrics)
        if let behavior, behavior.object != nil { object["spec", "behavior"] = behavior }
        object["spec", "targetCPUUtilizationPercentage"] = nil
        object["status", "currentCPUUtilizationPercentage"] = nil
        object["status", "currentMetrics"] = current.isEmpty ? .null : .array(current)
        object["status", "conditions"] = conditions
        if object["status", "currentReplicas"] == 0 { object["status", "currentReplicas"] = nil }
        return object
    }

    /// Kubernetes writes the annotation `behavior` with capitalized names, and with null for what is not set.
    private static func withFieldNames(_ value: JSON) -> JSON {
        if let elements = value.array { return .array(elements.map(withFieldNames)) }
        guard let object = value.object else { return value }
        var renamed = MemberTable([:])
        for member in object where !member.value.isNull {
            renamed[member.key.prefix(1).lowercased() + member.key.dropFirst()] = withFieldNames(member.value)
        }
        return .object(renamed.object)
    }

    private static func isCPU(_ metric: JSON) -> Bool {
        metric["type"] == "Resource" && metric["resource", "name"] == "cpu"
            && metric["resource", "target", "averageUtilization"] != nil
    }

    private static func cpuMetric(_ percent: JSON) -> JSON {
        [
            "type": "Resource",
            "resource": ["name": "cpu", "target": ["type": "Utilization", "averageUtilization": percent]]
        ]
    }

    /// The field that holds a metric's details: its `type` with a lower-case first letter, such as `resource`.
    private static func sourceFieldName(_ metric: JSON) -> String {
        let type = metric["type"]?.string ?? ""
        return type.prefix(1).lowercased() + type.dropFirst()
    }

    /// Converts a metric to its v1 form. `side` is `target` in a spec, `current` in a status.
    private static func v1Metric(_ metric: JSON, _ side: String) -> JSON {
        let name = sourceFieldName(metric)
        guard var source = metric[name] else { return metric }
        let values = source[side] ?? [:]
        source[side] = nil
        for (v2, v1) in valueFieldNames(side, of: name) { source[v1] = values[v2] }
        // Version 1 cannot leave this field out.
        if name == "object" && source["\(side)Value"] == nil { source["\(side)Value"] = "0" }
        if side == "current", name != "object" {
            let required: String = name == "external" ? "currentValue" : "currentAverageValue"
            source[required] = source[required] ?? "0"
        }
        source["metricName"] = source["metric", "name"]
        source[name == "external" ? "metricSelector" : "selector"] = source["metric", "selector"]
        source["metric"] = nil
        // In v1, `target` names the object that the metric describes.
        source["target"] = source["describedObject"]
        source["describedObject"] = nil
        return ["type": metric["type"] ?? "", name: source]
    }

    /// The inverse of `v1Metric`.
    private static func v2Metric(_ metric: JSON, _ side: String) -> JSON {
        let name = sourceFieldName(metric)
        guard var source = metric[name] else { return metric }
        source["describedObject"] = source["target"]
        source["target"] = nil
        var values: JSON = [:]
        for (v2, v1) in valueFieldNames(side, of: name) {
            values[v2] = source[v1]
            source[v1] = nil
        }
        if name == "object" {
            // Builds before `41be169d` stored the average under this name.
            if let average = source["\(side)AverageValue"] { values["averageValue"] = average }
            source["\(side)AverageValue"] = nil
            if values["averageValue"] != nil && values["value"] == "0" { values["value"] = nil }
        }
        if side == "target" {
            let hasAverage = values["averageValue"] != nil
            values["type"] =
                values["averageUtilization"] != nil ? "Utilization" : hasAverage ? "AverageValue" : "Value"
        }
        if let metricName = source["metricName"] {
            source["metric", "name"] = metricName
            let selector = name == "external" ? "metricSelector" : "selector"
            source["metric", "selector"] = source[selector]
            source[selector] = nil
            source["metricName"] = nil
        }
        source[side] = values
        return ["type": metric["type"] ?? "", name: source]
    }

    private static func valueFieldNames(_ side: String, of source: String) -> [(v2: String, v1: String)] {
        [
            ("averageUtilization", "\(side)AverageUtilization"),
            ("averageValue", source == "object" ? "averageValue" : "\(side)AverageValue"),
            ("value", "\(side)Value")
        ]
    }
}
