// Defaults of HorizontalPodAutoscalers. Never changes a value that is set.

enum AutoscalerDefaults {
    private static func policy(_ type: String, _ value: Int64) -> JSON {
        ["type": .string(type), "value": .int(value), "periodSeconds": 15]
    }

    static func apply(to object: inout JSON, _ version: String) {
        object.with("spec") { spec in
            spec.fill("minReplicas", 1)
            guard version != "v1" else { return }
            if spec["metrics"]?.elements.isEmpty ?? true { spec["metrics"] = [cpu] }
            guard spec["behavior"]?.object != nil else { return }
            spec.modify("behavior") { behavior in
                behavior.with("scaleUp") { rules in
                    rules.fill("stabilizationWindowSeconds", 0)
                    rules.fill("selectPolicy", "Max", evenEmpty: true)
                    rules.fill("policies", [policy("Pods", 4), policy("Percent", 100)])
                }
                behavior.with("scaleDown") { rules in
                    rules.fill("selectPolicy", "Max", evenEmpty: true)
                    rules.fill("policies", [policy("Percent", 100)])
                }
            }
        }
    }

    private static var cpu: JSON {
        [
            "type": "Resource",
            "resource": ["name": "cpu", "target": ["type": "Utilization", "averageUtilization": 80]]
        ]
    }
}
