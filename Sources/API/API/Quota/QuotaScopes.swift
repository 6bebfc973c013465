// Decides which objects a quota counts: all in its namespace, or those that its scopes select.

/// The scopes of a quota, ready to be matched.
package struct QuotaScopes: Sendable {
    private struct Requirement: Sendable {
        var scope: String
        var match: MatchExpression
    }
    private var requirements: [Requirement]

    /// Reads the scopes from a quota's spec.
    package init(_ spec: JSON?) {
        requirements = (spec?["scopes"]?.elements ?? []).compactMap(\.string).map {
            Requirement(scope: $0, match: MatchExpression(key: "", operation: .exists, values: []))
        }
        for tree in spec?["scopeSelector", "matchExpressions"]?.elements ?? [] {
            requirements.append(Requirement(scope: tree["scopeName"]?.string ?? "", match: MatchExpression(tree)))
        }
    }

    package var isEmpty: Bool { requirements.isEmpty }

    package func matches(_ object: JSON, _ resource: GroupVersionResource) -> Bool {
        if isEmpty { return true }
        guard resource.group.isEmpty else { return false }
        return requirements.allSatisfy { requirement in
            switch resource.resource {
            case "pods": Self.pod(object["spec"] ?? [:], requirement)
            case "persistentvolumeclaims": Self.claim(object, requirement)
            default: false
            }
        }
    }

    private static func pod(_ spec: JSON, _ requirement: Requirement) -> Bool {
        let hasDeadline = (spec["activeDeadlineSeconds"]?.int ?? -1) >= 0
        switch requirement.scope {
        case "Terminating": return hasDeadline
        case "NotTerminating": return !hasDeadline
        case "BestEffort": return isBestEffort(spec)
        case "NotBestEffort": return !isBestEffort(spec)
        case "PriorityClass": return value(spec["priorityClassName"], matches: requirement)
        case "CrossNamespacePodAffinity": return reachesOut(spec["affinity"])
        default: return false
        }
    }

    private static func claim(_ claim: JSON, _ requirement: Requirement) -> Bool {
        guard requirement.scope == "VolumeAttributesClass" else { return false }
        let names = [claim["spec", "volumeAttributesClassName"], claim["status", "currentVolumeAttributesClassName"]]
        return names.contains { value($0, matches: requirement) }
    }

    private static func value(_ value: JSON?, matches requirement: Requirement) -> Bool {
        var match = requirement.match
        match.key = requirement.scope
        let text = value?.string ?? ""
        return match.matches(text.isEmpty ? [:] : [requirement.scope: text])
    }

    private static func isBestEffort(_ spec: JSON) -> Bool {
        let ofPod = spec["resources"].map { [$0] } ?? []
        let containers = ["containers", "initContainers"].flatMap { spec[$0]?.elements ?? [] }
        let resources = ofPod.isEmpty ? containers.compactMap { $0["resources"] } : ofPod
        return !resources.contains { one in
            ["requests", "limits"].contains { list in
                ["cpu", "memory"].contains { name in Quantity(one[list, name]).map { !$0.isZero } ?? false }
            }
        }
    }

    /// Whether a pod affinity or anti-affinity term refers to other namespaces.
    private static func reachesOut(_ affinity: JSON?) -> Bool {
        ["podAffinity", "podAntiAffinity"].contains { side in
            let required = affinity?[side, "requiredDuringSchedulingIgnoredDuringExecution"]?.elements ?? []
            let preferred = affinity?[side, "preferredDuringSchedulingIgnoredDuringExecution"]?.elements ?? []
            return (required + preferred.compactMap { $0["podAffinityTerm"] }).contains { term in
                term["namespaces"]?.elements.isEmpty == false || term["namespaceSelector"] != nil
            }
        }
    }
}
