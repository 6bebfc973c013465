// Decides which objects a quota counts: all in its namespace, or those that its scopes select.

/// The scopes of a quota, ready to be matched.
package struct QuotaScopes: Sendable {
    private struct Requirement: Sendable {
        var scope: String
        /// The operator and values. Its key stays empty until `isValue` sets it. An entry of `spec.scopes` is `Exists`.
        var match: MatchExpression
    }
    private var requirements: [Requirement]

    /// Reads the scopes from a quota's spec.
    package init(_ spec: JSON?) {
        requirements = (spec?["scopes"]?.elements ?? []).compactMap(\.string).map {
            Requirement(scope: $0, match: MatchExpression(key: "", operation: .exists, values: []))
        }
        for expression in spec?["scopeSelector", "matchExpressions"]?.elements ?? [] {
            requirements.append(
                Requirement(scope: expression["scopeName"]?.string ?? "", match: MatchExpression(expression)))
        }
    }

    package var isEmpty: Bool { requirements.isEmpty }

    /// Whether the quota counts this object. A quota with scopes counts only pods and PersistentVolumeClaims.
    package func matches(_ object: JSON, _ resource: GroupVersionResource) -> Bool {
        if isEmpty { return true }
        guard resource.group.isEmpty else { return false }
        return requirements.allSatisfy { requirement in
            switch resource.resource {
            case "pods": Self.podMatches(object["spec"] ?? [:], requirement)
            case "persistentvolumeclaims": Self.claimMatches(object, requirement)
            default: false
            }
        }
    }

    private static func podMatches(_ spec: JSON, _ requirement: Requirement) -> Bool {
        let hasDeadline = (spec["activeDeadlineSeconds"]?.int ?? -1) >= 0
        switch requirement.scope {
        case "Terminating": return hasDeadline
        case "NotTerminating": return !hasDeadline
        case "BestEffort": return isBestEffort(spec)
        case "NotBestEffort": return !isBestEffort(spec)
        case "PriorityClass": return isValue(spec["priorityClassName"], matching: requirement)
        case "CrossNamespacePodAffinity": return hasCrossNamespaceAffinity(spec["affinity"])
        default: return false
        }
    }

    private static func claimMatches(_ claim: JSON, _ requirement: Requirement) -> Bool {
        guard requirement.scope == "VolumeAttributesClass" else { return false }
        let names = [claim["spec", "volumeAttributesClassName"], claim["status", "currentVolumeAttributesClassName"]]
        return names.contains { isValue($0, matching: requirement) }
    }

    /// Evaluates the requirement as a label selector, with the scope's name as the key of a label with this value.
    private static func isValue(_ value: JSON?, matching requirement: Requirement) -> Bool {
        var match = requirement.match
        match.key = requirement.scope
        let text = value?.string ?? ""
        return match.matches(text.isEmpty ? [:] : [requirement.scope: text])
    }

    private static func isBestEffort(_ spec: JSON) -> Bool {
        let podLevel = spec["resources"].map { [$0] } ?? []
        let containers = ["containers", "initContainers"].flatMap { spec[$0]?.elements ?? [] }
        let resources = podLevel.isEmpty ? containers.compactMap { $0["resources"] } : podLevel
        return !resources.contains { requirementSet in
            ["requests", "limits"].contains { list in
                ["cpu", "memory"].contains { name in Quantity(requirementSet[list, name]).map { !$0.isZero } ?? false }
            }
        }
    }

    /// Whether a pod affinity or anti-affinity term refers to other namespaces.
    private static func hasCrossNamespaceAffinity(_ affinity: JSON?) -> Bool {
        ["podAffinity", "podAntiAffinity"].contains { affinityKind in
            let required = affinity?[affinityKind, "requiredDuringSchedulingIgnoredDuringExecution"]?.elements ?? []
            let preferred = affinity?[affinityKind, "preferredDuringSchedulingIgnoredDuringExecution"]?.elements ?? []
            return (required + preferred.compactMap { $0["podAffinityTerm"] }).contains { term in
                term["namespaces"]?.elements.isEmpty == false || term["namespaceSelector"] != nil
            }
        }
    }
}
