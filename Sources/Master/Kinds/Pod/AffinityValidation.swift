// Validation of a pod's node affinity, pod affinity, anti-affinity and topology spread constraints.
import API
import Objects

enum AffinityValidation {
    private static let required = "requiredDuringSchedulingIgnoredDuringExecution"
    private static let preferred = "preferredDuringSchedulingIgnoredDuringExecution"

    static func check(_ affinity: JSON?, at path: FieldPath, _ issues: inout Issues) {
        node(affinity?["nodeAffinity"] ?? [:], at: path["nodeAffinity"], &issues)
        for member in ["podAffinity", "podAntiAffinity"] {
            pod(affinity?[member] ?? [:], at: path[member], &issues)
        }
    }

    private static func node(_ affinity: JSON, at path: FieldPath, _ issues: inout Issues) {
        if let selector = affinity[required], !selector.isNull {
            self.selector(selector, at: path[required], &issues)
        }
        for (i, weighted) in affinity[list: preferred].enumerated() {
            let here = path[preferred][i]
            weight(weighted, at: here, &issues)
            nodeTerm(weighted["preference"] ?? [:], at: here["preference"], checksValues: false, &issues)
        }
    }

    /// Checks a node selector. PersistentVolumes and ResourceSlices use this check too.
    static func selector(_ selector: JSON, at path: FieldPath, _ issues: inout Issues) {
        let terms = path["nodeSelectorTerms"]
        let list = selector[list: "nodeSelectorTerms"]
        if list.isEmpty { issues.required(terms, "must have at least one node selector term") }
        for (i, term) in list.enumerated() { nodeTerm(term, at: terms[i], checksValues: true, &issues) }
    }

    /// Checks a node selector term. `checksValues` is false for preferred terms, where upstream accepts any value.
    private static func nodeTerm(_ term: JSON, at path: FieldPath, checksValues: Bool, _ issues: inout Issues) {
        for (i, requirement) in term[list: "matchExpressions"].enumerated() {
            let here = path["matchExpressions"][i]
            Selectors.checkRequirement(requirement, at: here, allowsGtLt: true, &issues)
            if checksValues { Selectors.checkValues(requirement, at: here, &issues) }
        }
        for (i, requirement) in term[list: "matchFields"].enumerated() {
            field(requirement, at: path["matchFields"][i], &issues)
        }
    }

    /// Checks an entry of `matchFields`, which can match only the node's name.
    private static func field(_ requirement: JSON, at path: FieldPath, _ issues: inout Issues) {
        let values = requirement[list: "values"]
        if ["In", "NotIn"].contains(requirement[text: "operator"]) {
            if values.count != 1 {
                let text = "must be only one value when `operator` is 'In' or 'NotIn' for node field selector"
                issues.required(path["values"], text)
            }
        } else {
            issues.invalid(path["operator"], .string(requirement[text: "operator"]), "not a valid selector operator")
        }
        guard requirement["key"] == "metadata.name" else {
            return issues.invalid(
                path["key"], .string(requirement[text: "key"]), "not a valid field selector key")
        }
        for (i, value) in values.enumerated() {
            issues.invalid(path["values"][i], value, Names.dnsSubdomain(value.string ?? ""))
        }
    }

    private static func weight(_ weighted: JSON, at path: FieldPath, _ issues: inout Issues) {
        let weight = weighted["weight"]?.int ?? 0
        if weight < 1 || weight > 100 { issues.invalid(path["weight"], .int(weight), "must be in the range 1-100") }
    }

    private static func pod(_ affinity: JSON, at path: FieldPath, _ issues: inout Issues) {
        for (i, term) in affinity[list: required].enumerated() { podTerm(term, at: path[required][i], &issues) }
        for (i, weighted) in affinity[list: preferred].enumerated() {
            let here = path[preferred][i]
            weight(weighted, at: here, &issues)
            podTerm(weighted["podAffinityTerm"] ?? [:], at: here["podAffinityTerm"], &issues)
        }
    }

    private static func podTerm(_ term: JSON, at path: FieldPath, _ issues: inout Issues) {
        for member in ["labelSelector", "namespaceSelector"] {
            Selectors.check(term[member], at: path[member], &issues)
        }
        for name in term[list: "namespaces"] {
            issues.invalid(path["namespace"], name, Names.label(name.string ?? ""))
        }
        LabelKeys.check(term, at: path, &issues)
        let key = term[text: "topologyKey"]
        if key.isEmpty { issues.required(path["topologyKey"], "can not be empty") }
        issues.invalid(path["topologyKey"], .string(key), Names.qualifiedName(key))
    }
}

/// Handles `matchLabelKeys` and `mismatchLabelKeys`, which add the values of a new pod's own labels to a term's
/// selector.
enum LabelKeys {
    static func check(_ term: JSON, at path: FieldPath, _ issues: inout Issues) {
        let selector = term["labelSelector"]
        let keys = term[list: "matchLabelKeys"].compactMap(\.string)
        let others = term[list: "mismatchLabelKeys"].compactMap(\.string)
        for (member, list) in [("matchLabelKeys", keys), ("mismatchLabelKeys", others)] where !list.isEmpty {
            guard selector != nil else {
                issues.forbidden(path[member], "must not be specified when labelSelector is not set")
                continue
            }
            for (i, key) in list.enumerated() {
                issues.invalid(path[member][i], .string(key), Names.qualifiedName(key))
            }
        }
        // The server adds one requirement per key, so a second one with that key came from the client.
        var seen = Set(selector?["matchLabels"]?.object?.keys ?? [])
        for expression in selector?[list: "matchExpressions"] ?? [] {
            let key = expression[text: "key"]
            if !seen.insert(key).inserted, let index = keys.lastIndex(of: key) {
                issues.invalid(path[index], .string(key), "exists in both matchLabelKeys and labelSelector")
            }
        }
        for (i, key) in keys.enumerated() where others.contains(key) {
            issues.invalid(
                path["matchLabelKeys"][i], .string(key), "exists in both matchLabelKeys and mismatchLabelKeys")
        }
    }

    /// Adds the values of the pod's own labels to the selectors of its terms.
    static func merge(into pod: inout JSON) {
        let labels = pod.labels
        guard var spec = pod["spec"] else { return }
        spec.editElements("topologySpreadConstraints") { merge(into: &$0, labels) }
        for member in ["podAffinity", "podAntiAffinity"] {
            guard spec["affinity", member] != nil else { continue }
            spec.modify("affinity") { affinity in
                affinity.modify(member) { terms in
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
        let before = expressions.count
        for (member, operation) in [("matchLabelKeys", "In"), ("mismatchLabelKeys", "NotIn")] {
            for key in term[list: member].compactMap(\.string) {
                guard let value = labels[key] else { continue }
                expressions.append([
                    "key": .string(key), "operator": .string(operation), "values": [.string(value)]
                ])
            }
        }
        if expressions.count > before { term["labelSelector", "matchExpressions"] = .array(expressions) }
    }
}

/// Validation of a pod's `topologySpreadConstraints`.
enum SpreadValidation {
    static func check(_ constraints: JSON?, at path: FieldPath, _ issues: inout Issues) {
        let constraints = constraints?.elements ?? []
        let keys = constraints.map { "{\($0[text: "topologyKey"]), \($0[text: "whenUnsatisfiable"])}" }
        var count: [String: Int] = [:]
        for key in keys { count[key, default: 0] += 1 }
        for (i, constraint) in constraints.enumerated() {
            let here = path[i]
            issues.positive(here["maxSkew"], constraint["maxSkew"] ?? 0)
            if constraint[text: "topologyKey"].isEmpty { issues.required(here["topologyKey"], "can not be empty") }
            issues.oneOf(
                here["whenUnsatisfiable"], constraint["whenUnsatisfiable"] ?? "", ["DoNotSchedule", "ScheduleAnyway"])
            count[keys[i], default: 0] -= 1
            if count[keys[i], default: 0] > 0 {
                issues.duplicate(here["{topologyKey, whenUnsatisfiable}"], .string(keys[i]))
            }
            if let domains = constraint["minDomains"]?.int {
                issues.positive(here["minDomains"], .int(domains))
                let action = constraint[text: "whenUnsatisfiable"]
                if action != "DoNotSchedule" {
                    issues.invalid(
                        here["minDomains"], .int(domains),
                        "can only use minDomains if whenUnsatisfiable=DoNotSchedule, not \(action)")
                }
            }
            for member in ["nodeAffinityPolicy", "nodeTaintsPolicy"] {
                issues.oneOf(here[member], constraint[member], ["Honor", "Ignore"])
            }
            LabelKeys.check(constraint, at: here, &issues)
            Selectors.check(constraint["labelSelector"], at: here["labelSelector"], &issues)
        }
    }
}

extension JSON {
    /// Changes each element of a list member; an absent one stays absent.
    package mutating func editElements(_ key: String, _ body: (inout JSON) -> Void) {
        guard var values = self[key]?.array else { return }
        for i in values.indices { body(&values[i]) }
        self[key] = .array(values)
    }
}
