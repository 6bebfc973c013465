// Validation of a pod's node affinity, pod affinity, anti-affinity and topology spread constraints.
import API
import Objects

enum AffinityValidation {
    private static let required = "requiredDuringSchedulingIgnoredDuringExecution"
    private static let preferred = "preferredDuringSchedulingIgnoredDuringExecution"

    static func check(_ affinity: JSON?, at path: FieldPath, _ issues: inout Issues) {
        validateNodeAffinity(affinity?["nodeAffinity"] ?? [:], at: path["nodeAffinity"], &issues)
        for field in ["podAffinity", "podAntiAffinity"] {
            validatePodAffinity(affinity?[field] ?? [:], at: path[field], &issues)
        }
    }

    /// `affinity` with the node affinity of `other`. An empty result is absent if `other` is.
    static func replacingNodeAffinity(of affinity: JSON?, from other: JSON?) -> JSON? {
        var result: JSON = affinity ?? [:]
        result["nodeAffinity"] = other?["nodeAffinity"]
        if case .none = other, result == [:] { return JSON?.none }
        return result
    }

    private static func validateNodeAffinity(_ affinity: JSON, at path: FieldPath, _ issues: inout Issues) {
        if let selector = affinity[required], !selector.isNull {
            validateNodeSelector(selector, at: path[required], &issues)
        }
        for (i, weighted) in affinity[list: preferred].enumerated() {
            let termPath = path[preferred][i]
            validateWeight(weighted, at: termPath, &issues)
            validateNodeSelectorTerm(
                weighted["preference"] ?? [:], at: termPath["preference"], checksValues: false, &issues)
        }
    }

    /// Checks a node selector. PersistentVolumes and ResourceSlices use this check too.
    static func validateNodeSelector(_ selector: JSON, at path: FieldPath, _ issues: inout Issues) {
        let terms = path["nodeSelectorTerms"]
        let list = selector[list: "nodeSelectorTerms"]
        if list.isEmpty { issues.required(terms, "must have at least one node selector term") }
        for (i, term) in list.enumerated() { validateNodeSelectorTerm(term, at: terms[i], checksValues: true, &issues) }
    }

    /// Checks a node selector term. `checksValues` is false for preferred terms, where upstream accepts any value.
    private static func validateNodeSelectorTerm(
        _ term: JSON, at path: FieldPath, checksValues: Bool, _ issues: inout Issues
    ) {
        for (i, requirement) in term[list: "matchExpressions"].enumerated() {
            let requirementPath = path["matchExpressions"][i]
            Selectors.checkRequirement(requirement, at: requirementPath, allowsGtLt: true, &issues)
            if checksValues { Selectors.checkValues(requirement, at: requirementPath, &issues) }
        }
        for (i, requirement) in term[list: "matchFields"].enumerated() {
            validateFieldRequirement(requirement, at: path["matchFields"][i], &issues)
        }
    }

    /// Checks an entry of `matchFields`, which can match only the node's name.
    private static func validateFieldRequirement(_ requirement: JSON, at path: FieldPath, _ issues: inout Issues) {
        let values = requirement[list: "values"]
        if ["In", "NotIn"].contains(requirement[text: "operator"]) {
            if values.count != 1 {
                let detail = "must be only one value when `operator` is 'In' or 'NotIn' for node field selector"
                issues.required(path["values"], detail)
            }
        } else {
            issues.invalid(path["operator"], .string(requirement[text: "operator"]), "not a valid selector operator")
        }
        guard requirement["key"] == "metadata.name" else {
            return issues.invalid(
                path["key"], .string(requirement[text: "key"]), "not a valid field selector key")
        }
        for (i, value) in values.enumerated() {
            // `invalid` adds one error per problem in the list, so none for a valid value.
            issues.invalid(path["values"][i], value, Names.dnsSubdomain(value.string ?? ""))
        }
    }

    private static func validateWeight(_ weighted: JSON, at path: FieldPath, _ issues: inout Issues) {
        let weight = weighted["weight"]?.int ?? 0
        if weight < 1 || weight > 100 { issues.invalid(path["weight"], .int(weight), "must be in the range 1-100") }
    }

    private static func validatePodAffinity(_ affinity: JSON, at path: FieldPath, _ issues: inout Issues) {
        for (i, term) in affinity[list: required].enumerated() {
            validatePodAffinityTerm(term, at: path[required][i], &issues)
        }
        for (i, weighted) in affinity[list: preferred].enumerated() {
            let termPath = path[preferred][i]
            validateWeight(weighted, at: termPath, &issues)
            validatePodAffinityTerm(weighted["podAffinityTerm"] ?? [:], at: termPath["podAffinityTerm"], &issues)
        }
    }

    private static func validatePodAffinityTerm(_ term: JSON, at path: FieldPath, _ issues: inout Issues) {
        for field in ["labelSelector", "namespaceSelector"] {
            Selectors.check(term[field], at: path[field], &issues)
        }
        for name in term[list: "namespaces"] {
            issues.invalid(path["namespace"], name, Names.label(name.string ?? ""))
        }
        MatchLabelKeys.check(term, at: path, &issues)
        let key = term[text: "topologyKey"]
        if key.isEmpty { issues.required(path["topologyKey"], "can not be empty") }
        issues.invalid(path["topologyKey"], .string(key), Names.qualifiedName(key))
    }
}

/// Handles `matchLabelKeys` and `mismatchLabelKeys`, which add the values of a new pod's own labels to a term's
/// selector.
enum MatchLabelKeys {
    static func check(_ term: JSON, at path: FieldPath, _ issues: inout Issues) {
        let selector = term["labelSelector"]
        let keys = term[list: "matchLabelKeys"].compactMap(\.string)
        let mismatchKeys = term[list: "mismatchLabelKeys"].compactMap(\.string)
        for (field, list) in [("matchLabelKeys", keys), ("mismatchLabelKeys", mismatchKeys)] where !list.isEmpty {
            guard selector != nil else {
                issues.forbidden(path[field], "must not be specified when labelSelector is not set")
                continue
            }
            for (i, key) in list.enumerated() {
                issues.invalid(path[field][i], .string(key), Names.qualifiedName(key))
            }
        }
        // The server adds one requirement per key, so a second one with that key came from the client.
        var seen = Set(selector?["matchLabels"]?.object?.keys ?? [])
        for expression in selector?[list: "matchExpressions"] ?? [] {
            let key = expression[text: "key"]
            if !seen.insert(key).inserted, let index = keys.lastIndex(of: key) {
                // As in Kubernetes, the path has the index but omits `matchLabelKeys`.
                issues.invalid(path[index], .string(key), "exists in both matchLabelKeys and labelSelector")
            }
        }
        for (i, key) in keys.enumerated() where mismatchKeys.contains(key) {
            issues.invalid(
                path["matchLabelKeys"][i], .string(key), "exists in both matchLabelKeys and mismatchLabelKeys")
        }
    }

    /// Adds the values of the pod's own labels to the selectors of its terms.
    static func merge(into pod: inout JSON) {
        let labels = pod.labels
        guard var spec = pod["spec"] else { return }
        spec.editElements("topologySpreadConstraints") { merge(into: &$0, labels) }
        for field in ["podAffinity", "podAntiAffinity"] {
            guard spec["affinity", field] != nil else { continue }
            spec.modify("affinity") { affinity in
                affinity.modify(field) { terms in
                    terms.editElements("requiredDuringSchedulingIgnoredDuringExecution") { merge(into: &$0, labels) }
                    terms.editElements("preferredDuringSchedulingIgnoredDuringExecution") { weighted in
                        guard weighted["podAffinityTerm"] != nil else { return }
                        weighted.modify("podAffinityTerm") { merge(into: &$0, labels) }
                    }
                }
            }
        }
        pod["spec"] = spec
    }

    private static func merge(into term: inout JSON, _ labels: [String: String]) {
        guard term.has("labelSelector") else { return }
        var expressions = term["labelSelector"]?[list: "matchExpressions"] ?? []
        let originalCount = expressions.count
        for (field, operation) in [("matchLabelKeys", "In"), ("mismatchLabelKeys", "NotIn")] {
            for key in term[list: field].compactMap(\.string) {
                guard let value = labels[key] else { continue }
                expressions.append([
                    "key": .string(key), "operator": .string(operation), "values": [.string(value)]
                ])
            }
        }
        if expressions.count > originalCount { term["labelSelector", "matchExpressions"] = .array(expressions) }
    }
}

/// Validation of a pod's `topologySpreadConstraints`.
enum TopologySpreadValidation {
    static func check(_ constraints: JSON?, at path: FieldPath, _ issues: inout Issues) {
        let constraints = constraints?.elements ?? []
        let keys = constraints.map { "{\($0[text: "topologyKey"]), \($0[text: "whenUnsatisfiable"])}" }
        var count: [String: Int] = [:]
        for key in keys { count[key, default: 0] += 1 }
        for (i, constraint) in constraints.enumerated() {
            let itemPath = path[i]
            issues.positive(itemPath["maxSkew"], constraint["maxSkew"] ?? 0)
            if constraint[text: "topologyKey"].isEmpty { issues.required(itemPath["topologyKey"], "can not be empty") }
            issues.oneOf(
                itemPath["whenUnsatisfiable"], constraint["whenUnsatisfiable"] ?? "",
                ["DoNotSchedule", "ScheduleAnyway"])
            // Report a constraint if a later one has the same key.
            count[keys[i], default: 0] -= 1
            if count[keys[i], default: 0] > 0 {
                issues.duplicate(itemPath["{topologyKey, whenUnsatisfiable}"], .string(keys[i]))
            }
            if let domains = constraint["minDomains"]?.int {
                issues.positive(itemPath["minDomains"], .int(domains))
                let action = constraint[text: "whenUnsatisfiable"]
                if action != "DoNotSchedule" {
                    issues.invalid(
                        itemPath["minDomains"], .int(domains),
                        "can only use minDomains if whenUnsatisfiable=DoNotSchedule, not \(action)")
                }
            }
            for field in ["nodeAffinityPolicy", "nodeTaintsPolicy"] {
                issues.oneOf(itemPath[field], constraint[field], ["Honor", "Ignore"])
            }
            MatchLabelKeys.check(constraint, at: itemPath, &issues)
            Selectors.check(constraint["labelSelector"], at: itemPath["labelSelector"], &issues)
        }
    }
}

extension JSON {
    /// Changes each element of a list field; an absent one stays absent.
    package mutating func editElements(_ key: String, _ body: (inout JSON) -> Void) {
        guard var values = self[key]?.array else { return }
        for i in values.indices { body(&values[i]) }
        self[key] = .array(values)
    }
}
