// One RBAC rule, compiled once from a Role or ClusterRole. `covers` compares rules with each other, for the check
// against privilege escalation. No I/O.
import API
import Objects

package struct PolicyRule: Sendable, Hashable {
    package var verbs: [String]
    package var groups: [String]
    package var resources: [String]
    package var names: [String]
    package var urls: [String]

    package init(
        verbs: [String], groups: [String] = [], resources: [String] = [], names: [String] = [], urls: [String] = []
    ) {
        self.verbs = verbs
        self.groups = groups
        self.resources = resources
        self.names = names
        self.urls = urls
    }

    package init(_ rule: JSON) {
        func list(_ member: String) -> [String] { rule[member]?.elements.compactMap(\.string) ?? [] }
        self.init(
            verbs: list("verbs"), groups: list("apiGroups"), resources: list("resources"), names: list("resourceNames"),
            urls: list("nonResourceURLs"))
    }

    package var json: JSON {
        var rule = JSON.object([:])
        for (member, values) in [
            ("verbs", verbs), ("apiGroups", groups), ("resources", resources), ("resourceNames", names),
            ("nonResourceURLs", urls)
        ] where !values.isEmpty {
            rule[member] = .array(values.map { .string($0) })
        }
        return rule
    }

    package func allows(_ request: RequestAttributes) -> Bool {
        guard Self.includes(verbs, request.verb) else { return false }
        if !request.isResourceRequest { return urls.contains { Self.matches(url: request.path, rule: $0) } }
        return Self.includes(groups, request.group) && matches(request.resource, request.subresource)
            && (names.isEmpty || hasName(request.name))
    }

    private static func includes(_ list: [String], _ value: String) -> Bool {
        list.contains("*") || list.contains(value)
    }

    private func matches(_ resource: String, _ subresource: String) -> Bool {
        let full = subresource.isEmpty ? resource : "\(resource)/\(subresource)"
        return resources.contains { $0 == "*" || $0 == full || (!subresource.isEmpty && $0 == "*/\(subresource)") }
    }

    private static func matches(url: String, rule: String) -> Bool {
        rule == "*" || rule == url || (rule.hasSuffix("*") && url.hasPrefix(rule.dropLast()))
    }
}

/// Comparing rules with each other.
extension PolicyRule {
    /// Returns the permissions in `wanted` that the `owned` rules do not grant, each as a rule of its own.
    /// The list is cut short once it has `atomsMax` entries.
    static func missing(_ wanted: [PolicyRule], owned: [PolicyRule]) -> [PolicyRule] {
        var missing: [PolicyRule] = []
        for rule in wanted where missing.count < atomsMax {
            missing += rule.atoms.filter { atom in !owned.contains { $0.covers(atom) } }
        }
        return missing
    }

    /// The maximum number of single permissions into which a rule is split; a rule with more is compared as a whole.
    static let atomsMax = 10_000

    private var isTooLargeToSplit: Bool {
        let counts = [max(groups.count, urls.count), max(resources.count, 1), verbs.count, max(names.count, 1)]
        // Each factor is capped, so that the product cannot overflow.
        return counts.reduce(1) { min($0, Self.atomsMax + 1) * min($1, Self.atomsMax + 1) } > Self.atomsMax
    }

    /// The rule split into single permissions, each with one verb and one resource or URL.
    private var atoms: [PolicyRule] {
        if isTooLargeToSplit { return [self] }
        var atoms: [PolicyRule] = []
        for group in groups {
            for resource in resources {
                for verb in verbs {
                    if names.isEmpty { atoms.append(PolicyRule(verbs: [verb], groups: [group], resources: [resource])) }
                    for name in names {
                        atoms.append(PolicyRule(verbs: [verb], groups: [group], resources: [resource], names: [name]))
                    }
                }
            }
        }
        for url in urls {
            for verb in verbs { atoms.append(PolicyRule(verbs: [verb], urls: [url])) }
        }
        return atoms
    }

    /// Whether this rule grants everything that `atom` grants.
    private func covers(_ atom: PolicyRule) -> Bool {
        guard atom.verbs.allSatisfy({ Self.includes(verbs, $0) }) else { return false }
        if !atom.urls.isEmpty {
            return atom.urls.allSatisfy { url in
                urls.contains { $0 == url || ($0.hasSuffix("*") && url.hasPrefix($0.dropLast())) }
            }
        }
        guard atom.groups.allSatisfy({ Self.includes(groups, $0) }) else { return false }
        let isCovered = atom.resources.allSatisfy { wanted in
            guard let slash = wanted.firstIndex(of: "/") else { return Self.includes(resources, wanted) }
            return Self.includes(resources, wanted) || resources.contains("*" + wanted[slash...])
        }
        return isCovered && (names.isEmpty || (!atom.names.isEmpty && atom.names.allSatisfy(hasName)))
    }

    private func hasName(_ name: String) -> Bool { names.contains { ExactText($0) == ExactText(name) } }

    /// Merges single permissions on the same resource back into one rule.
    static func compact(_ atoms: [PolicyRule]) -> [PolicyRule] {
        var compacted: [PolicyRule] = []
        var indexByResource: [[String]: Int] = [:]
        for atom in atoms {
            guard atom.names.isEmpty, atom.urls.isEmpty else {
                compacted.append(atom)
                continue
            }
            // The "/" separates the groups from the resources in the key.
            if let index = indexByResource[atom.groups + ["/"] + atom.resources] {
                for verb in atom.verbs where !compacted[index].verbs.contains(verb) {
                    compacted[index].verbs.append(verb)
                }
            } else {
                indexByResource[atom.groups + ["/"] + atom.resources] = compacted.count
                compacted.append(atom)
            }
        }
        return compacted
    }

    /// The rule as Kubernetes' messages show it: `{APIGroups:[""], Resources:["pods"], Verbs:["get"]}`.
    var description: String {
        let parts: [(title: String, values: [String])] = [
            ("APIGroups", groups), ("Resources", resources), ("NonResourceURLs", urls), ("ResourceNames", names),
            ("Verbs", verbs)
        ]
        let formatted = parts.filter { !$0.values.isEmpty }.map { part in
            "\(part.title):[\(part.values.map { Go.quote($0) }.joined(separator: " "))]"
        }
        return "{\(formatted.joined(separator: ", "))}"
    }
}
