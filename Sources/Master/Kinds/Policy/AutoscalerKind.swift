// Validation of HorizontalPodAutoscalers. As in Kubernetes, both API versions are validated in the form of
// `autoscaling/v2`.
import API
import Objects

struct AutoscalerKind: StoredKind {
    var hasStatus: Bool { true }

    func prepareNewObject(_ write: inout WriteRequest) {
        let isV1 = write.object.apiVersion == "autoscaling/v1"
        write.object["status"] =
            isV1 ? ["currentReplicas": 0, "desiredReplicas": 0] : ["currentMetrics": .null, "desiredReplicas": 0]
    }

    /// In v1, annotations hold a part of the status, which an update of the object must keep.
    func prepareUpdatedObject(_ write: inout WriteRequest, old: JSON, subresource: String) {
        guard subresource.isEmpty, write.object.apiVersion == "autoscaling/v1" else { return }
        for key in ["current-metrics", "conditions"].map({ "autoscaling.alpha.kubernetes.io/" + $0 }) {
            if let value = old["metadata", "annotations", key] { write.object["metadata", "annotations", key] = value }
        }
    }

    /// `StoredForm.toStorageVersion` converts the object to the version in which it is stored, `autoscaling/v2`.
    func check(_ object: JSON, _ issues: inout Issues) {
        AutoscalerValidation.validateSpec(StoredForm.toStorageVersion(object)["spec"] ?? [:], &issues)
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        guard subresource == "status" else { return issues.addNewFaults(of: new, since: old, check) }
        for field in ["currentReplicas", "desiredReplicas"] {
            issues.nonNegative(FieldPath("status")[field], new["status", field])
        }
    }
}

enum AutoscalerValidation {
    private static let windowSecondsMax: Int64 = 3600
    private static let periodSecondsMax: Int64 = 1800
    /// The metric sources with their types, in the order in which upstream checks them.
    private static let sources: [(field: String, type: String)] = [
        ("object", "Object"), ("external", "External"), ("pods", "Pods"), ("resource", "Resource"),
        ("containerResource", "ContainerResource")
    ]

    static func validateSpec(_ spec: JSON, _ issues: inout Issues) {
        let path: FieldPath = "spec"
        let minReplicas = spec["minReplicas"]?.int
        let maxReplicas = spec["maxReplicas"]?.int ?? 0
        if let minReplicas, minReplicas < 1 {
            issues.invalid(path["minReplicas"], .int(minReplicas), "must be greater than or equal to 1")
        }
        if maxReplicas == 0 { issues.required(path["maxReplicas"], "must be set and greater than 0") }
        if maxReplicas < 0 {
            issues.invalid(path["maxReplicas"], .int(maxReplicas), "must be greater than or equal to 1")
        }
        if let minReplicas, maxReplicas < minReplicas {
            issues.invalid(path["maxReplicas"], .int(maxReplicas), "must be greater than or equal to `minReplicas`")
        }
        validateObjectReference(spec["scaleTargetRef"] ?? [:], needsGroup: true, at: path["scaleTargetRef"], &issues)
        for (i, metric) in spec[list: "metrics"].enumerated() {
            validateMetric(metric, at: path["metrics"][i], &issues)
        }
        if minReplicas == 0, !spec[list: "metrics"].contains(where: { ["Object", "External"].contains($0["type"]) }) {
            let detail = "must specify at least one Object or External metric to support scaling to zero replicas"
            issues.forbidden(path["metrics"], detail)
        }
        for direction in ["scaleUp", "scaleDown"] {
            if let scalingRules = spec["behavior", direction], !scalingRules.isNull {
                validateScalingRules(scalingRules, at: path["behavior"][direction], &issues)
            }
        }
    }

    /// With `needsGroup`, `apiVersion` must name an API group, unless the kind is ReplicationController.
    private static func validateObjectReference(
        _ reference: JSON, needsGroup: Bool, at path: FieldPath, _ issues: inout Issues
    ) {
        for field in ["kind", "name"] {
            issues.requireName(path[field], reference[text: field], Names.pathSegment)
        }
        let version = reference[text: "apiVersion"]
        let slashes = version.filter { $0 == "/" }.count
        if slashes > 1 {
            issues.invalid(
                path["apiVersion"], .string(version), "unexpected GroupVersion string: \(version)")
        } else if needsGroup && (slashes == 0 || version.hasPrefix("/")) && reference["kind"] != "ReplicationController"
        {
            issues.invalid(path["apiVersion"], .string(version), "apiVersion must specify API group")
        }
    }

    private static func validateScalingRules(_ rules: JSON, at path: FieldPath, _ issues: inout Issues) {
        if let seconds = rules["stabilizationWindowSeconds"]?.int {
            let windowPath = path["stabilizationWindowSeconds"]
            if seconds < 0 { issues.invalid(windowPath, .int(seconds), "must be greater than or equal to zero") }
            if seconds > windowSecondsMax {
                issues.invalid(windowPath, .int(seconds), "must be less than or equal to \(windowSecondsMax)")
            }
        }
        issues.oneOf(path["selectPolicy"], rules["selectPolicy"], ["Disabled", "Max", "Min"])
        let policies = rules[list: "policies"]
        if policies.isEmpty { issues.required(path["policies"], "must specify at least one Policy") }
        for (i, policy) in policies.enumerated() {
            let policyPath = path["policies"][i]
            if !["Pods", "Percent"].contains(policy["type"]) {
                issues.unsupported(policyPath["type"], policy["type"] ?? "", ["Percent", "Pods"])
            }
            for field in ["value", "periodSeconds"] where (policy[field]?.int ?? 0) <= 0 {
                issues.invalid(policyPath[field], policy[field] ?? 0, "must be greater than zero")
            }
            if let period = policy["periodSeconds"]?.int, period > periodSecondsMax {
                let detail = "must be less than or equal to \(periodSecondsMax)"
                issues.invalid(policyPath["periodSeconds"], .int(period), detail)
            }
        }
        if let tolerance = Quantity(rules["tolerance"]), tolerance.isNegative {
            issues.invalid(path["tolerance"], rules["tolerance"], "must be greater than or equal to 0")
        }
    }

    private static func validateMetric(_ metric: JSON, at path: FieldPath, _ issues: inout Issues) {
        let type = metric[text: "type"]
        let types = ["ContainerResource", "External", "Object", "Pods", "Resource"]
        if type.isEmpty { issues.required(path["type"], "must specify a metric source type") }
        if !types.contains(type) { issues.unsupported(path["type"], .string(type), types) }
        let setSources = sources.filter { metric.has($0.field) }
        if let (name, _) = setSources.first { validateMetricSource(metric[name] ?? [:], name, at: path[name], &issues) }
        // As in Kubernetes, an unknown type is reported a second time here.
        guard let expectedField = sources.first(where: { $0.type == type })?.field else {
            return issues.unsupported(path["type"], .string(type), types)
        }
        if !metric.has(expectedField) {
            issues.required(path[expectedField], "must populate information for the given metric source")
        }
        if setSources.count == 1 { return }
        for (name, _) in setSources where name != expectedField {
            issues.forbidden(path[name], "must populate the given metric source only")
        }
    }

    /// `name` is the field that holds the source, such as `pods` or `containerResource`.
    private static func validateMetricSource(_ source: JSON, _ name: String, at path: FieldPath, _ issues: inout Issues)
    {
        switch name {
        case "resource": issues.requiredText(source, "name", "must specify a resource name", at: path)
        case "containerResource":
            issues.requiredText(source, "name", "must specify a resource name", at: path)
            let resource: String = source[text: "name"]
            if !resource.isEmpty {
                ResourceValidation.validateContainerResourceName(resource, at: path["name"], &issues)
            }
            issues.requiredText(source, "container", "must specify a container", at: path)
            let container = source[text: "container"]
            if !container.isEmpty { issues.invalid(path["container"], .string(container), Names.dnsLabel(container)) }
        default:
            if name == "object" {
                let object = source["describedObject"] ?? [:]
                validateObjectReference(object, needsGroup: false, at: path["describedObject"], &issues)
            }
            let metric = source["metric"] ?? [:]
            issues.requiredText(metric, "name", "must specify a metric name", at: path["metric"])
            issues.invalid(path["metric"]["name"], metric["name"] ?? "", Names.pathSegment(metric[text: "name"]))
        }
        validateMetricTarget(source["target"] ?? [:], name, at: path["target"], &issues)
    }

    /// `source` is the field that holds the metric's source, such as `pods`.
    private static func validateMetricTarget(
        _ target: JSON, _ source: String, at path: FieldPath, _ issues: inout Issues
    ) {
        let type = target[text: "type"]
        if type.isEmpty { issues.required(path["type"], "must specify a metric target type") }
        if !["Utilization", "Value", "AverageValue"].contains(type) {
            issues.invalid(path["type"], .string(type), "must be either Utilization, Value, or AverageValue")
        }
        for field in ["value", "averageValue"] {
            if let amount = Quantity(target[field]), amount <= .zero {
                issues.invalid(path[field], target[field], "must be positive")
            }
        }
        if let percent = target["averageUtilization"]?.int, percent < 1 {
            issues.invalid(path["averageUtilization"], .int(percent), "must be greater than 0")
        }
        let hasValue = target.has("value")
        let hasAverageValue = target.has("averageValue")
        let hasUtilization = target.has("averageUtilization")
        switch source {
        case "object":
            if !hasValue && !hasAverageValue {
                issues.required(path["averageValue"], "must set either a target value or averageValue")
            }
        case "external":
            let detail = "a target value for metric"
            if !hasValue && !hasAverageValue {
                issues.required(path["averageValue"], "must set either \(detail) or a per-pod target")
            }
            if hasValue && hasAverageValue {
                issues.forbidden(path["value"], "may not set both \(detail) and a per-pod target")
            }
        case "pods":
            if !hasAverageValue { issues.required(path["averageValue"], "must specify a positive target averageValue") }
        default:
            let detail = "a target raw value"
            if !hasUtilization && !hasAverageValue {
                issues.required(path["averageUtilization"], "must set either \(detail) or a target utilization")
            }
            if hasUtilization && hasAverageValue {
                issues.forbidden(path["averageValue"], "may not set both \(detail) and a target utilization")
            }
        }
    }
}

extension Issues {
    fileprivate mutating func requiredText(_ object: JSON, _ field: String, _ detail: String, at path: FieldPath) {
        if object[text: field].isEmpty { required(path[field], detail) }
    }
}
