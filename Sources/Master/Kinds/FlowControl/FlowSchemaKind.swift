// Validation of FlowSchemas, which assign requests to priority levels. `FlowControl` applies them.
import API
import Objects

struct FlowSchemaKind: StoredKind {
    var isNamespaced: Bool { false }
    var hasStatus: Bool { true }
    var hasGeneration: Bool { true }
    static let precedenceMax: Int64 = 10_000
    private static let verbs = [
        "create", "delete", "deletecollection", "get", "list", "patch", "proxy", "update", "watch"
    ]

    func prepareUpdatedObject(_ write: inout WriteRequest, old: JSON, subresource: String) {
        if subresource == "status" { write.object["metadata", "generateName"] = old["metadata", "generateName"] }
    }

    func check(_ object: JSON, _ issues: inout Issues) {
        let spec = object["spec"] ?? [:]
        let path: FieldPath = "spec"
        validatePrecedence(spec["matchingPrecedence"]?.int ?? 0, object.name, at: path["matchingPrecedence"], &issues)
        if let method = spec["distinguisherMethod"], !method.isNull {
            let types = ["ByNamespace", "ByUser"]
            if !types.contains(method[text: "type"]) {
                issues.unsupported(path["distinguisherMethod"]["type"], method, types)
            }
        }
        let level = spec["priorityLevelConfiguration", "name"]?.string ?? ""
        let levelPath = path["priorityLevelConfiguration"]["name"]
        issues.requireName(levelPath, level, Names.dnsSubdomain, missing: "must reference a priority level")
        for (i, rule) in spec[list: "rules"].enumerated() { validateRule(rule, at: path["rules"][i], &issues) }
        FlowDefaults.validateMandatorySpec(object, &issues)
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        if subresource.isEmpty { return check(new, &issues) }
        FlowConditions.check(new, &issues)
    }

    private func validatePrecedence(_ value: Int64, _ name: String, at path: FieldPath, _ issues: inout Issues) {
        if value <= 0 { issues.invalid(path, .int(value), "must be a positive value") }
        if value > Self.precedenceMax {
            issues.invalid(path, .int(value), "must not be greater than \(Self.precedenceMax)")
        }
        if value == 1 && name != "exempt" {
            issues.invalid(path, .int(value), "only the schema named 'exempt' may have matchingPrecedence 1")
        }
    }

    private func validateRule(_ rule: JSON, at path: FieldPath, _ issues: inout Issues) {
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
        for (i, item) in resources.enumerated() { validateResourceRule(item, at: path["resourceRules"][i], &issues) }
        for (i, item) in paths.enumerated() { validateNonResourceRule(item, at: path["nonResourceRules"][i], &issues) }
    }

    /// Checks that a list contains either `*` or explicit values, not both. Returns true if the values need validation.
    /// `pluralName` names the values in a message, and `missing` is the message for an empty list.
    private func validateWildcardList(
        _ rule: JSON, _ field: String, _ pluralName: String, missing: String, at path: FieldPath, _ issues: inout Issues
    ) -> Bool {
        let values = rule[list: field]
        if values.isEmpty { issues.required(path[field], missing) }
        guard values.contains("*") else { return true }
        if values.count > 1 {
            issues.invalid(path[field], rule[field], "if '*' is present, must not specify other \(pluralName)")
        }
        return false
    }

    private func validateVerbs(_ rule: JSON, at path: FieldPath, _ issues: inout Issues) {
        let hasExplicitVerbs = validateWildcardList(
            rule, "verbs", "verbs", missing: "verbs must contain at least one value", at: path, &issues)
        let areSupported = rule[list: "verbs"].allSatisfy { Self.verbs.contains($0.string ?? "") }
        if hasExplicitVerbs && !areSupported { issues.unsupported(path["verbs"], rule["verbs"], Self.verbs) }
    }

    private func validateResourceRule(_ rule: JSON, at path: FieldPath, _ issues: inout Issues) {
        validateVerbs(rule, at: path, &issues)
        let detail = "resource rules must supply at least one"
        _ = validateWildcardList(rule, "apiGroups", "api groups", missing: "\(detail) api group", at: path, &issues)
        _ = validateWildcardList(rule, "resources", "resources", missing: "\(detail) resource", at: path, &issues)
        if rule["clusterScope"] == true && rule[list: "namespaces"].isEmpty { return }
        let missing = "resource rules that are not cluster scoped must supply at least one namespace"
        guard validateWildcardList(rule, "namespaces", "namespaces", missing: missing, at: path, &issues) else {
            return
        }
        for (i, namespace) in rule[list: "namespaces"].enumerated() {
            let problems = Names.label(namespace.string ?? "")
            issues.invalid(
                path["namespaces"][i], namespace,
                problems.map { "each member of this list must be '*' or a DNS-1123 label; \($0)" })
        }
    }

    private func validateNonResourceRule(_ rule: JSON, at path: FieldPath, _ issues: inout Issues) {
        validateVerbs(rule, at: path, &issues)
        let missing = "nonResourceURLs must contain at least one value"
        guard validateWildcardList(rule, "nonResourceURLs", "non-resource URLs", missing: missing, at: path, &issues)
        else { return }
        for (i, url) in rule[list: "nonResourceURLs"].enumerated() {
            if let problem = Self.urlProblem(url.string ?? "") {
                issues.invalid(path["nonResourceURLs"][i], url, problem)
            }
        }
    }

    private static func urlProblem(_ url: String) -> String? {
        if url.isEmpty { return "must not be empty" }
        if url == "/" { return nil }
        if !url.hasPrefix(bytes: "/") { return "must start with slash" }
        if url.contains(" ") { return "must not contain white-space" }
        if url.contains("//") { return "must not contain double slash" }
        let wildcardCount = url.filter { $0 == "*" }.count
        return wildcardCount == 0 || (wildcardCount == 1 && url.hasSuffix("/*"))
            ? nil : "wildcard can only do suffix matching"
    }
}

/// Validation of the subjects in a FlowSchema's rules.
enum FlowSubject {
    private static let fieldsByKind = ["ServiceAccount": "serviceAccount", "User": "user", "Group": "group"]

    static func check(_ subject: JSON, at path: FieldPath, _ issues: inout Issues) {
        guard let field = fieldsByKind[subject.kind] else {
            return issues.unsupported(path["kind"], .string(subject.kind), ["Group", "ServiceAccount", "User"])
        }
        if let value = subject[field], !value.isNull {
            validateName(value, field, at: path[field], &issues)
        } else {
            issues.required(path[field], "\(field) is required when subject kind is '\(subject.kind)'")
        }
        for (kind, other) in fieldsByKind.sorted(by: { $0.key > $1.key }) where other != field && subject.has(other) {
            issues.forbidden(path[other], "\(other) is forbidden when subject kind is not '\(kind)'")
        }
    }

    private static func validateName(_ value: JSON, _ field: String, at path: FieldPath, _ issues: inout Issues) {
        let name = value[text: "name"]
        if name.isEmpty { issues.required(path["name"]) }
        guard field == "serviceAccount" else { return }
        if !name.isEmpty && name != "*" { issues.invalid(path["name"], .string(name), Names.dnsSubdomain(name)) }
        let namespace = value[text: "namespace"]
        issues.requireName(
            path["namespace"], namespace, Names.label, missing: "must specify namespace for service account")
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
