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

    /// Checks an element of `rules` or `resourceRules`.
    static func validateRule(_ rule: JSON, at path: FieldPath, _ issues: inout Issues) {
        let ruleOperations = rule[list: "operations"]
        if ruleOperations.isEmpty { issues.required(path["operations"]) }
        validateWildcardIsAlone("operations", "operations", rule, at: path, &issues)
        for (i, operation) in ruleOperations.enumerated() where !operations.contains(operation.string ?? "") {
            issues.unsupported(path["operations"][i], operation, operations)
        }
        if rule[list: "apiGroups"].isEmpty { issues.required(path["apiGroups"]) }
        validateWildcardIsAlone("apiGroups", "API groups", rule, at: path, &issues)
        let versions = rule[list: "apiVersions"]
        if versions.isEmpty { issues.required(path["apiVersions"]) }
        validateWildcardIsAlone("apiVersions", "API versions", rule, at: path, &issues)
        for (i, version) in versions.enumerated() where version == "" { issues.required(path["apiVersions"][i]) }
        validateResources(rule[list: "resources"], at: path["resources"], &issues)
        issues.oneOf(path["scope"], rule["scope"], ["*", "Cluster", "Namespaced"])
    }

    /// Rejects a list that has `*` beside other values. `pluralName` names the values in the message.
    private static func validateWildcardIsAlone(
        _ field: String, _ pluralName: String, _ rule: JSON, at path: FieldPath, _ issues: inout Issues
    ) {
        let values = rule[list: field]
        guard values.count > 1, values.contains("*") else { return }
        issues.invalid(path[field], .array(values), "if '*' is present, must not specify other \(pluralName)")
    }

    /// Rejects empty entries, and entries that a wildcard (`*`, `*/*`, `pods/*` or `*/status`) already covers.
    private static func validateResources(_ values: [JSON], at path: FieldPath, _ issues: inout Issues) {
        if values.isEmpty { issues.required(path) }
        var resourcesWithWildcard: Set<Substring> = []
        var subresourcesWithWildcard: Set<Substring> = []
        var hasResourceWithoutSubresource = false
        for (i, value) in values.enumerated() {
            let text = value.string ?? ""
            if text.isEmpty {
                issues.required(path[i])
                continue
            }
            let parts = text.split(byte: "/", maxSplits: 1, omittingEmptySubsequences: false)
            guard parts.count == 2 else {
                // As in Kubernetes, each entry overwrites the flag, so only the last one without a subresource counts.
                hasResourceWithoutSubresource = text != "*"
                continue
            }
            let (resource, subresource) = (parts[0], parts[1])
            if resourcesWithWildcard.contains(resource) {
                issues.invalid(path[i], value, "if '\(resource)/*' is present, must not specify \(text)")
            }
            if subresourcesWithWildcard.contains(subresource) {
                issues.invalid(path[i], value, "if '*/\(subresource)' is present, must not specify \(text)")
            }
            if subresource == "*" { resourcesWithWildcard.insert(resource) }
            if resource == "*" { subresourcesWithWildcard.insert(subresource) }
        }
        if values.count > 1 && values.contains("*/*") {
            issues.invalid(path, .array(values), "if '*/*' is present, must not specify other resources")
        }
        if values.contains("*") && hasResourceWithoutSubresource {
            let detail = "if '*' is present, must not specify other resources without subresources"
            issues.invalid(path, .array(values), detail)
        }
    }

    /// Checks `matchConstraints` or `matchResources`.
    static func validateMatchResources(_ match: JSON, at path: FieldPath, _ issues: inout Issues) {
        if !match.has("matchPolicy") { issues.required(path["matchPolicy"]) }
        issues.oneOf(path["matchPolicy"], match["matchPolicy"], matchPolicies)
        for selector in ["namespaceSelector", "objectSelector"] {
            Selectors.check(match[selector], at: path[selector], &issues)
        }
        for list in ["resourceRules", "excludeResourceRules"] {
            for (i, rule) in match[list: list].enumerated() { validateNamedRule(rule, at: path[list][i], &issues) }
        }
    }

    /// A mutating policy or its binding cannot match deletions, which have no object to change.
    static func validateMutatingOperations(_ match: JSON, at path: FieldPath, _ issues: inout Issues) {
        let allowed: [String] = operations.filter { $0 != "DELETE" }
        for operation in match[list: "resourceRules"].flatMap({ $0[list: "operations"] }) {
            issues.oneOf(path["resourceRules"]["operations"], operation, allowed)
        }
    }

    private static func validateNamedRule(_ rule: JSON, at path: FieldPath, _ issues: inout Issues) {
        var seen: Set<String> = []
        for (i, name) in rule[list: "resourceNames"].enumerated() {
            let text = name.string ?? ""
            // `invalid` adds one error per problem in the list, so none for a valid value.
            issues.invalid(path["resourceNames"][i], name, Names.pathSegment(text))
            if !seen.insert(text).inserted { issues.duplicate(path["resourceNames"][i], name) }
        }
        validateRule(rule, at: path, &issues)
    }

    /// Checks `matchConditions`.
    static func validateMatchConditions(
        _ conditions: [JSON], hasParams: Bool, at path: FieldPath, _ issues: inout Issues
    ) {
        if conditions.count > conditionsMax { issues.tooMany(path, count: conditions.count, max: conditionsMax) }
        let environment = AdmissionVariables.environment(hasParams: hasParams)
        var names: Set<String> = []
        for (i, condition) in conditions.enumerated().prefix(conditionsMax) {
            let conditionPath = path[i]
            let text = condition[text: "expression"].trimmedSpace
            if text.isEmpty {
                issues.required(conditionPath["expression"])
            } else {
                validateExpression(text, environment, [.bool], at: conditionPath["expression"], &issues)
            }
            let name = condition[text: "name"]
            if name.isEmpty {
                issues.required(conditionPath["name"])
            } else {
                issues.invalid(conditionPath["name"], .string(name), Names.qualifiedName(name))
                if !names.insert(name).inserted { issues.duplicate(conditionPath["name"], .string(name)) }
            }
        }
    }

    /// Reports why an expression does not compile.
    /// `types` are the allowed result types.
    static func validateExpression(
        _ text: String, _ environment: CELEnvironment, _ types: [CELType], at path: FieldPath, _ issues: inout Issues
    ) {
        do throws(CELCompileError) { _ = try environment.compile(text, returning: types) } catch {
            issues.invalid(path, .string(text), error.detail)
        }
    }

    /// Warns about names with a suffix that is reserved for file-based configuration.
    static func warnings(_ object: JSON) -> [String] {
        let reservedSuffix = ".static.k8s.io"
        guard object.name.hasSuffix(reservedSuffix) else { return [] }
        return [
            "metadata.name: names ending with \(Go.quote(reservedSuffix)) are reserved for "
                + "static manifest-based configurations and cannot be managed via the API"
        ]
    }
}
