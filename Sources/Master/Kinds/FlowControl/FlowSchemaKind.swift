// Validation of FlowSchemas, which assign requests to priority levels. `FlowControl` applies them.
import API
import Objects

struct FlowSchemaKind: StoredKind {
    init() {}
    var isNamespaced: Bool { false }
    var hasStatus: Bool { true }
    var hasGeneration: Bool { true }
    var createsOnUpdate: Bool { true }
    var allowsUnconditionalUpdate: Bool { false }
    static let precedenceMax: Int64 = 10_000
    private static let verbs = [
        "create", "delete", "deletecollection", "get", "list", "patch", "proxy", "update", "watch"
    ]

    func check(_ object: JSON, _ issues: inout Issues) {
        let spec = object["spec"] ?? [:]
        let path: FieldPath = "spec"
        precedence(spec["matchingPrecedence"]?.int ?? 0, object.name, at: path["matchingPrecedence"], &issues)
        if let method = spec["distinguisherMethod"], !method.isNull {
            let types = ["ByNamespace", "ByUser"]
            if !types.contains(method[text: "type"]) {
                issues.unsupported(path["distinguisherMethod"]["type"], method, types)
            }
        }
        let level = spec["priorityLevelConfiguration", "name"]?.string ?? ""
        let levelPath = path["priorityLevelConfiguration"]["name"]
        if level.isEmpty {
            issues.required(levelPath, "must reference a priority level")
        } else {
            issues.invalid(levelPath, .string(level), Names.dnsSubdomain(level))
        }
        for (i, rule) in spec[list: "rules"].enumerated() { self.rule(rule, at: path["rules"][i], &issues) }
        FlowDefaults.keep(object, &issues)
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        if subresource.isEmpty { return check(new, &issues) }
        FlowConditions.check(new, &issues)
    }

    private func precedence(_ value: Int64, _ name: String, at path: FieldPath, _ issues: inout Issues) {
        if value <= 0 { issues.invalid(path, .int(value), "must be a positive value") }
        if value > Self.precedenceMax {
            issues.invalid(path, .int(value), "must not be greater than \(Self.precedenceMax)")
        }
        if value == 1 && name != "exempt" {
            issues.invalid(path, .int(value), "only the schema named 'exempt' may have matchingPrecedence 1")
        }
    }

    private func rule(_ rule: JSON, at path: FieldPath, _ issues: inout Issues) {
        let subjects = rule[list: "subjects"]
        if subjects.isEmpty { issues.required(path["subjects"], "subjects must contain at least one value") }
        for (i, subject) in subjects.enumerated() {
            FlowSubject.check(subject, at: path["subjects"][i], &issues)
        }
        let resources = rule[list: "resourceRules"]
        let paths = rule[list: "nonResourceRules"]
        if resources.isEmpty && paths.isEmpty {
            issues.required(path, "at least one of resourceRules and nonResourceRules has to be non-empty")
        }
        for (i, one) in resources.enumerated() { resource(one, at: path["resourceRules"][i], &issues) }
        for (i, one) in paths.enumerated() { nonResource(one, at: path["nonResourceRules"][i], &issues) }
    }

    /// Checks that a list contains either `*` or explicit values, not both. Returns true if the values need validation.
    private func list(
        _ rule: JSON, _ member: String, _ shown: String, missing: String, at path: FieldPath, _ issues: inout Issues
    ) -> Bool {
        let values = rule[list: member]
        if values.isEmpty { issues.required(path[member], missing) }
        guard values.contains("*") else { return true }
        if values.count > 1 {
            issues.invalid(path[member], rule[member], "if '*' is present, must not specify other \(shown)")
        }
        return false
    }

    private func verbs(_ rule: JSON, at path: FieldPath, _ issues: inout Issues) {
        let isOpen = list(
            rule, "verbs", "verbs", missing: "verbs must contain at least one value", at: path, &issues)
        let known = rule[list: "verbs"].allSatisfy { Self.verbs.contains($0.string ?? "") }
        if isOpen && !known { issues.unsupported(path["verbs"], rule["verbs"], Self.verbs) }
    }

    private func resource(_ rule: JSON, at path: FieldPath, _ issues: inout Issues) {
        verbs(rule, at: path, &issues)
        let text = "resource rules must supply at least one"
        _ = list(rule, "apiGroups", "api groups", missing: "\(text) api group", at: path, &issues)
        _ = list(rule, "resources", "resources", missing: "\(text) resource", at: path, &issues)
        if rule["clusterScope"] == true && rule[list: "namespaces"].isEmpty { return }
        let missing = "resource rules that are not cluster scoped must supply at least one namespace"
        guard list(rule, "namespaces", "namespaces", missing: missing, at: path, &issues) else { return }
        for (i, namespace) in rule[list: "namespaces"].enumerated() {
            let problems = Names.label(namespace.string ?? "")
            issues.invalid(
                path["namespaces"][i], namespace,
                problems.map { "each member of this list must be '*' or a DNS-1123 label; \($0)" })
        }
    }

    private func nonResource(_ rule: JSON, at path: FieldPath, _ issues: inout Issues) {
        verbs(rule, at: path, &issues)
        let missing = "nonResourceURLs must contain at least one value"
        guard list(rule, "nonResourceURLs", "non-resource URLs", missing: missing, at: path, &issues) else { return }
        for (i, url) in rule[list: "nonResourceURLs"].enumerated() {
            if let problem = Self.problem(url.string ?? "") {
                issues.invalid(path["nonResourceURLs"][i], url, problem)
            }
        }
    }

    private static func problem(_ url: String) -> String? {
        if url.isEmpty { return "must not be empty" }
        if url == "/" { return nil }
        if !url.hasPrefix("/") { return "must start with slash" }
        if url.contains(" ") { return "must not contain white-space" }
        if url.contains("//") { return "must not contain double slash" }
        let stars = url.filter { $0 == "*" }.count
        return stars == 0 || (stars == 1 && url.hasSuffix("/*")) ? nil : "wildcard can only do suffix matching"
    }
}

/// Validation of the subjects in a FlowSchema's rules.
enum FlowSubject {
    private static let members = ["ServiceAccount": "serviceAccount", "User": "user", "Group": "group"]

    static func check(_ subject: JSON, at path: FieldPath, _ issues: inout Issues) {
        guard let member = members[subject.kind] else {
            return issues.unsupported(path["kind"], .string(subject.kind), ["Group", "ServiceAccount", "User"])
        }
        if let value = subject[member], !value.isNull {
            name(value, member, at: path[member], &issues)
        } else {
            issues.required(path[member], "\(member) is required when subject kind is '\(subject.kind)'")
        }
        for (kind, other) in members.sorted(by: { $0.key > $1.key }) where other != member && subject.has(other) {
            issues.forbidden(path[other], "\(other) is forbidden when subject kind is not '\(kind)'")
        }
    }

    private static func name(_ value: JSON, _ member: String, at path: FieldPath, _ issues: inout Issues) {
        let name = value[text: "name"]
        if name.isEmpty { issues.required(path["name"]) }
        guard member == "serviceAccount" else { return }
        if !name.isEmpty && name != "*" { issues.invalid(path["name"], .string(name), Names.dnsSubdomain(name)) }
        let namespace = value[text: "namespace"]
        if namespace.isEmpty {
            issues.required(path["namespace"], "must specify namespace for service account")
        } else {
            issues.invalid(path["namespace"], .string(namespace), Names.label(namespace))
        }
    }
}

/// Validates that each condition type occurs once.
enum FlowConditions {
    static func check(_ object: JSON, _ issues: inout Issues) {
        var types = Set<String>()
        for (i, condition) in (object["status"]?[list: "conditions"] ?? []).enumerated() {
            let path = FieldPath("status.conditions")[i]["type"]
            let type = condition[text: "type"]
            if !types.insert(type).inserted { issues.duplicate(path, .string(type)) }
            if type.isEmpty { issues.required(path) }
        }
    }
}
