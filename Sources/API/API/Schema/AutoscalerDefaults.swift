// Defaults of HorizontalPodAutoscalers. Never changes a value that is set.
// `Defaults.apply` calls this; the helpers on `JSON` (`setDefault`, `ifPresent`, ...) are in Defaults.swift.

enum AutoscalerDefaults {
    private static func scalingPolicy(_ type: String, _ value: Int64) -> JSON {
        ["type": .string(type), "value": .int(value), "periodSeconds": 15]
    }

    static func apply(to object: inout JSON, _ version: String) {
        let hasOtherMetrics: Bool = object["metadata", "annotations", "autoscaling.alpha.kubernetes.io/metrics"] != nil
        object.withObject("spec") { spec in
            if version == "v1" && !hasOtherMetrics { spec.setDefault("targetCPUUtilizationPercentage", 80) }
            spec.setDefault("minReplicas", 1)
            // `autoscaling/v1` has neither `metrics` nor `behavior`.
            guard version != "v1" else { return }
            if spec["metrics"]?.elements.isEmpty ?? true { spec["metrics"] = [defaultCPUMetric] }
            guard spec["behavior"]?.object != nil else { return }
            spec.modify("behavior") { behavior in
                behavior.withObject("scaleUp") { rules in
                    rules.setDefault("stabilizationWindowSeconds", 0)
                    // With `keepEmpty`, an empty string counts as set and is left for validation to reject.
                    rules.setDefault("selectPolicy", "Max", keepEmpty: true)
                    rules.setDefault("policies", [scalingPolicy("Pods", 4), scalingPolicy("Percent", 100)])
                }
                behavior.withObject("scaleDown") { rules in
                    rules.setDefault("selectPolicy", "Max", keepEmpty: true)
                    rules.setDefault("policies", [scalingPolicy("Percent", 100)])
                }
            }
        }
    }

    private static var defaultCPUMetric: JSON {
        [
            "type": "Resource",
            "resource": ["name": "cpu", "target": ["type": "Utilization", "averageUtilization": 80]]
        ]
    }
}
