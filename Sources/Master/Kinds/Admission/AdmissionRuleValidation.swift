// Validation of the fields that webhook configurations and admission policies share: rules, selectors and match
// conditions.
import API
import CEL
import Objects

enum AdmissionRuleValidation {
    static let failurePolicies = ["Fail", "Ignore"]
    static let matchPolicies = ["Equivalent", "Exact"]
    static let reinvocationPolicies = ["IfNeeded", "Never"]
    private static let operations = ["*", "CONNECT", "CREATE", "DELETE", "UPDATE"]
    private static let conditionsMax = 64

    /// An element of `rules` or `resourceRules`.
    static func rule(_ rule: JSON, at path: FieldPath, _ issues: inout Issues) {
        let given = rule[list: "operations"]
        if given.isEmpty { issues.required(path["operations"]) }
        alone("operations", "operations", rule, at: path, &issues)
        for (i, operation) in given.enumerated() where !operations.contains(operation.string ?? "") {
            issues.unsupported(path["operations"][i], operation, operations)
        }
        if rule[list: "apiGroups"].isEmpty { issues.required(path["apiGroups"]) }
        alone("apiGroups", "API groups", rule, at: path, &issues)
        let versions = rule[list: "apiVersions"]
        if versions.isEmpty { issues.required(path["apiVersions"]) }
        alone("apiVersions", "API versions", rule, at: path, &issues)
        for (i, version) in versions.enumerated() where version == "" { issues.required(path["apiVersions"][i]) }
        resources(rule[list: "resources"], at: path["resources"], &issues)
        issues.oneOf(path["scope"], rule["scope"], ["*", "Cluster", "Namespaced"])
    }

    private static func alone(
        _ member: String, _ shown: String, _ rule: JSON, at path: FieldPath, _ issues: inout Issues
    ) {
        let values = rule[list: member]
        guard values.count > 1, values.contains("*") else { return }
        issues.invalid(path[member], .array(values), "if '*' is present, must not specify other \(shown)")
    }

    private static func resources(_ values: [JSON], at path: FieldPath, _ issues: inout Issues) {
        if values.isEmpty { issues.required(path) }
        var wholeResources: Set<Substring> = []
        var wholeSubresources: Set<Substring> = []
        var hasPlain = false
        for (i, value) in values.enumerated() {
            let text = value.string ?? ""
            if text.isEmpty {
                issues.required(path[i])
                continue
            }
            let parts = text.split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false)
            guard parts.count == 2 else {
                hasPlain = text != "*"
                continue
            }
            let (resource, subresource) = (parts[0], parts[1])
            if wholeResources.contains(resource) {
                issues.invalid(path[i], value, "if '\(resource)/*' is present, must not specify \(text)")
            }
            if wholeSubresources.contains(subresource) {
                issues.invalid(path[i], value, "if '*/\(subresource)' is present, must not specify \(text)")
            }
            if subresource == "*" { wholeResources.insert(resource) }
            if resource == "*" { wholeSubresources.insert(subresource) }
        }
        if values.count > 1 && values.contains("*/*") {
            issues.invalid(path, .array(values), "if '*/*' is present, must not specify other resources")
        }
        if values.contains("*") && hasPlain {
            let text = "if '*' is present, must not specify other resources without subresources"
            issues.invalid(path, .array(values), text)
        }
    }

    /// Checks `matchConstraints` or `matchResources`.
    static func match(_ match: JSON, at path: FieldPath, _ issues: inout Issues) {
        if !match.has("matchPolicy") { issues.required(path["matchPolicy"]) }
        issues.oneOf(path["matchPolicy"], match["matchPolicy"], matchPolicies)
        for selector in ["namespaceSelector", "objectSelector"] {
            Selectors.check(match[selector], at: path[selector], &issues)
        }
        for list in ["resourceRules", "excludeResourceRules"] {
            for (i, rule) in match[list: list].enumerated() { named(rule, at: path[list][i], &issues) }
        }
    }

    private static func named(_ rule: JSON, at path: FieldPath, _ issues: inout Issues) {
        var seen: Set<String> = []
        for (i, name) in rule[list: "resourceNames"].enumerated() {
            let text = name.string ?? ""
            issues.invalid(path["resourceNames"][i], name, Names.pathSegment(text))
            if !seen.insert(text).inserted { issues.duplicate(path["resourceNames"][i], name) }
        }
        self.rule(rule, at: path, &issues)
    }

    /// Checks `matchConditions`.
    static func conditions(
        _ conditions: [JSON], hasParams: Bool, at path: FieldPath, _ issues: inout Issues
    ) {
        if conditions.count > conditionsMax { issues.tooMany(path, count: conditions.count, max: conditionsMax) }
        let environment = AdmissionVariables.environment(hasParams: hasParams)
        var names: Set<String> = []
        for (i, condition) in conditions.enumerated().prefix(conditionsMax) {
            let place = path[i]
            let text = condition[text: "expression"].trimmedSpace
            if text.isEmpty {
                issues.required(place["expression"])
            } else {
                expression(text, environment, [.bool], at: place["expression"], &issues)
            }
            let name = condition[text: "name"]
            if name.isEmpty {
                issues.required(place["name"])
            } else {
                issues.invalid(place["name"], .string(name), Names.qualifiedName(name))
                if !names.insert(name).inserted { issues.duplicate(place["name"], .string(name)) }
            }
        }
    }

    /// Reports why an expression does not compile.
    static func expression(
        _ text: String, _ environment: CELEnvironment, _ types: [CELType], at path: FieldPath, _ issues: inout Issues
    ) {
        do throws(CELCompileError) { _ = try environment.compile(text, returning: types) } catch {
            issues.invalid(path, .string(text), error.detail)
        }
    }

    /// Warns about names with a suffix that is reserved for file-based configuration.
    static func warnings(_ object: JSON) -> [String] {
        let end = ".static.k8s.io"
        guard object.name.hasSuffix(end) else { return [] }
        return [
            "metadata.name: names ending with \(Go.quote(end)) are reserved for static manifest-based configurations "
                + "and cannot be managed via the API"
        ]
    }
}
