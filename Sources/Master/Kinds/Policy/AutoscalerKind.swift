// Validation of HorizontalPodAutoscalers. As in Kubernetes, both API versions are validated in the form of
// `autoscaling/v2`.
import API
import Objects

struct AutoscalerKind: StoredKind {
    init() {}
    var hasStatus: Bool { true }

    func fill(_ write: inout WriteRequest) {
        let isFirst = write.object.apiVersion == "autoscaling/v1"
        write.object["status"] =
            isFirst ? ["currentReplicas": 0, "desiredReplicas": 0] : ["currentMetrics": .null, "desiredReplicas": 0]
    }

    func check(_ object: JSON, _ issues: inout Issues) {
        AutoscalerValidation.spec(StoredForm.kept(object)["spec"] ?? [:], &issues)
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        guard subresource == "status" else { return check(new, &issues) }
        for member in ["currentReplicas", "desiredReplicas"] {
            issues.nonNegative(FieldPath("status")[member], new["status", member])
        }
    }
}

enum AutoscalerValidation {
    private static let windowSecondsMax: Int64 = 3600
    private static let periodSecondsMax: Int64 = 1800
    /// The metric sources with their types, in the order in which upstream checks them.
    private static let sources = [
        ("object", "Object"), ("external", "External"), ("pods", "Pods"), ("resource", "Resource"),
        ("containerResource", "ContainerResource")
    ]

    static func spec(_ spec: JSON, _ issues: inout Issues) {
        let path: FieldPath = "spec"
        let least = spec["minReplicas"]?.int
        let most = spec["maxReplicas"]?.int ?? 0
        if let least, least < 1 {
            issues.invalid(path["minReplicas"], .int(least), "must be greater than or equal to 1")
        }
        if most == 0 { issues.required(path["maxReplicas"], "must be set and greater than 0") }
        if most < 0 { issues.invalid(path["maxReplicas"], .int(most), "must be greater than or equal to 1") }
        if let least, most < least {
            issues.invalid(path["maxReplicas"], .int(most), "must be greater than or equal to `minReplicas`")
        }
        reference(spec["scaleTargetRef"] ?? [:], needsGroup: true, at: path["scaleTargetRef"], &issues)
        for (i, metric) in spec[list: "metrics"].enumerated() { self.metric(metric, at: path["metrics"][i], &issues) }
        if least == 0, !spec[list: "metrics"].contains(where: { ["Object", "External"].contains($0["type"]) }) {
            let text = "must specify at least one Object or External metric to support scaling to zero replicas"
            issues.forbidden(path["metrics"], text)
        }
        for rules in ["scaleUp", "scaleDown"] {
            if let given = spec["behavior", rules], !given.isNull {
                self.rules(given, at: path["behavior"][rules], &issues)
            }
        }
    }

    private static func reference(
        _ reference: JSON, needsGroup: Bool, at path: FieldPath, _ issues: inout Issues
    ) {
        for member in ["kind", "name"] {
            let text = reference[text: member]
            if text.isEmpty {
                issues.required(path[member])
            } else {
                issues.invalid(path[member], .string(text), Names.pathSegment(text))
            }
        }
        let version = reference[text: "apiVersion"]
        let slashes = version.filter { $0 == "/" }.count
        if slashes > 1 {
            issues.invalid(
                path["apiVersion"], .string(version), "unexpected GroupVersion string: \(version)")
        } else if needsGroup && slashes == 0 && reference["kind"] != "ReplicationController" {
            issues.invalid(path["apiVersion"], .string(version), "apiVersion must specify API group")
        }
    }

    private static func rules(_ rules: JSON, at path: FieldPath, _ issues: inout Issues) {
        if let seconds = rules["stabilizationWindowSeconds"]?.int {
            let place = path["stabilizationWindowSeconds"]
            if seconds < 0 { issues.invalid(place, .int(seconds), "must be greater than or equal to zero") }
            if seconds > windowSecondsMax {
                issues.invalid(place, .int(seconds), "must be less than or equal to \(windowSecondsMax)")
            }
        }
        issues.oneOf(path["selectPolicy"], rules["selectPolicy"], ["Disabled", "Max", "Min"])
        let policies = rules[list: "policies"]
        if policies.isEmpty { issues.required(path["policies"], "must specify at least one Policy") }
        for (i, policy) in policies.enumerated() {
            let place = path["policies"][i]
            if !["Pods", "Percent"].contains(policy["type"]) {
                issues.unsupported(place["type"], policy["type"] ?? "", ["Percent", "Pods"])
            }
            for member in ["value", "periodSeconds"] where policy[member]?.int ?? 0 <= 0 {
                issues.invalid(place[member], policy[member] ?? 0, "must be greater than zero")
            }
            if let period = policy["periodSeconds"]?.int, period > periodSecondsMax {
                let text = "must be less than or equal to \(periodSecondsMax)"
                issues.invalid(place["periodSeconds"], .int(period), text)
            }
        }
        if let tolerance = Quantity(rules["tolerance"]), tolerance.isNegative {
            issues.invalid(path["tolerance"], rules["tolerance"], "must be greater than or equal to 0")
        }
    }

    private static func metric(_ metric: JSON, at path: FieldPath, _ issues: inout Issues) {
        let type = metric[text: "type"]
        let types = ["ContainerResource", "External", "Object", "Pods", "Resource"]
        if type.isEmpty { issues.required(path["type"], "must specify a metric source type") }
        if !types.contains(type) { issues.unsupported(path["type"], .string(type), types) }
        let given = sources.filter { metric.has($0.0) }
        if let (name, _) = given.first { source(metric[name] ?? [:], name, at: path[name], &issues) }
        guard let expected = sources.first(where: { $0.1 == type })?.0 else {
            return issues.unsupported(path["type"], .string(type), types)
        }
        if !metric.has(expected) {
            issues.required(path[expected], "must populate information for the given metric source")
        }
        if given.count == 1 && given.first?.0 == expected { return }
        for (name, _) in given where name != expected {
            issues.forbidden(path[name], "must populate the given metric source only")
        }
    }

    private static func source(_ source: JSON, _ name: String, at path: FieldPath, _ issues: inout Issues) {
        switch name {
        case "resource": issues.requiredText(source, "name", "must specify a resource name", at: path)
        case "containerResource":
            issues.requiredText(source, "name", "must specify a resource name", at: path)
            issues.requiredText(source, "container", "must specify a container", at: path)
            let container = source[text: "container"]
            if !container.isEmpty { issues.invalid(path["container"], .string(container), Names.dnsLabel(container)) }
        default:
            if name == "object" {
                let object = source["describedObject"] ?? [:]
                reference(object, needsGroup: false, at: path["describedObject"], &issues)
            }
            let metric = source["metric"] ?? [:]
            issues.requiredText(metric, "name", "must specify a metric name", at: path["metric"])
            issues.invalid(path["metric"]["name"], metric["name"] ?? "", Names.pathSegment(metric[text: "name"]))
        }
        target(source["target"] ?? [:], name, at: path["target"], &issues)
    }

    private static func target(_ target: JSON, _ source: String, at path: FieldPath, _ issues: inout Issues) {
        let type = target[text: "type"]
        if type.isEmpty { issues.required(path["type"], "must specify a metric target type") }
        if !["Utilization", "Value", "AverageValue"].contains(type) {
            issues.invalid(path["type"], .string(type), "must be either Utilization, Value, or AverageValue")
        }
        for member in ["value", "averageValue"] {
            if let amount = Quantity(target[member]), amount <= .zero {
                issues.invalid(path[member], target[member], "must be positive")
            }
        }
        if let percent = target["averageUtilization"]?.int, percent < 1 {
            issues.invalid(path["averageUtilization"], .int(percent), "must be greater than 0")
        }
        let (value, average, percent) = (
            target.has("value"), target.has("averageValue"), target.has("averageUtilization")
        )
        switch source {
        case "object":
            if !value && !average {
                issues.required(path["averageValue"], "must set either a target value or averageValue")
            }
        case "external":
            let text = "a target value for metric"
            if !value && !average {
                issues.required(path["averageValue"], "must set either \(text) or a per-pod target")
            }
            if value && average { issues.forbidden(path["value"], "may not set both \(text) and a per-pod target") }
        case "pods":
            if !average { issues.required(path["averageValue"], "must specify a positive target averageValue") }
        default:
            let text = "a target raw value"
            if !percent && !average {
                issues.required(path["averageUtilization"], "must set either \(text) or a target utilization")
            }
            if percent && average {
                issues.forbidden(path["averageValue"], "may not set both \(text) and a target utilization")
            }
        }
    }
}

extension Issues {
    fileprivate mutating func requiredText(_ object: JSON, _ member: String, _ detail: String, at path: FieldPath) {
        if object[text: member].isEmpty { required(path[member], detail) }
    }
}
