// Validation of label selectors inside objects (`matchLabels`, `matchExpressions`).
import API
import Objects

package enum Selectors {
    package static func check(_ selector: JSON?, at path: FieldPath, _ issues: inout Issues) {
        Metadata.labels(selector?["matchLabels"], at: path["matchLabels"], &issues)
        for (i, requirement) in (selector?["matchExpressions"]?.elements ?? []).enumerated() {
            let requirementPath = path["matchExpressions"][i]
            checkRequirement(requirement, at: requirementPath, allowsGtLt: false, &issues)
            checkValues(requirement, at: requirementPath, &issues)
        }
    }

    package static func checkValues(_ requirement: JSON, at path: FieldPath, _ issues: inout Issues) {
        for (i, value) in requirement[list: "values"].enumerated() {
            // `invalid` adds one error per problem in the list, so none for a valid value.
            issues.invalid(path["values"][i], value, Names.labelValue(value.string ?? ""))
        }
    }

    /// Checks one requirement of a label selector or, with the operators `Gt` and `Lt`, of a node selector. With
    /// `allowsUnknownOperator`, an unknown operator is accepted.
    package static func checkRequirement(
        _ requirement: JSON, at path: FieldPath, allowsGtLt: Bool, allowsUnknownOperator: Bool = false,
        _ issues: inout Issues
    ) {
        if !checkCount(requirement, at: path, allowsGtLt: allowsGtLt, &issues) && !allowsUnknownOperator {
            issues.invalid(
                path["operator"], .string(requirement["operator"]?.string ?? ""), "not a valid selector operator")
        }
        let key = requirement["key"]?.string ?? ""
        issues.invalid(path["key"], .string(key), Names.qualifiedName(key))
    }

    /// Checks that the number of values suits the operator. Returns false for an unknown operator.
    @discardableResult
    package static func checkCount(
        _ requirement: JSON, at path: FieldPath, allowsGtLt: Bool = false, _ issues: inout Issues
    ) -> Bool {
        let values = requirement["values"]?.elements ?? []
        switch requirement["operator"]?.string ?? "" {
        case "In", "NotIn":
            if values.isEmpty {
                issues.required(path["values"], "must be specified when `operator` is 'In' or 'NotIn'")
            }
        case "Exists", "DoesNotExist":
            if !values.isEmpty {
                issues.forbidden(path["values"], "may not be specified when `operator` is 'Exists' or 'DoesNotExist'")
            }
        case "Gt" where allowsGtLt, "Lt" where allowsGtLt:
            if values.count != 1 {
                issues.required(path["values"], "must be specified single value when `operator` is 'Lt' or 'Gt'")
            }
        default: return false
        }
        return true
    }

    /// Whether `check` finds no error. True for an absent selector.
    static func isWellFormed(_ selector: JSON?) -> Bool {
        var issues = Issues()
        check(selector, at: .root, &issues)
        return issues.isEmpty
    }

    /// A selector as error messages show it, with Kubernetes' field order and sorted labels.
    static func printed(_ selector: JSON?) -> JSON? {
        guard let selector, selector.object != nil else { return selector }
        var result: JSON = [:]
        if let labels = selector["matchLabels"] { result["matchLabels"] = labels.sorted }
        if selector.has("matchExpressions") {
            let terms = selector[list: "matchExpressions"].map { term in
                var ordered: JSON = ["key": term["key"] ?? "", "operator": term["operator"] ?? ""]
                if term.has("values") { ordered["values"] = term["values"] }
                return ordered
            }
            result["matchExpressions"] = .array(terms)
        }
        return result
    }

    /// Whether the selector has no requirements. True for an absent selector.
    static func isEmpty(_ selector: JSON?) -> Bool {
        (selector?["matchLabels"]?.object?.isEmpty ?? true) && (selector?["matchExpressions"]?.elements.isEmpty ?? true)
    }
}
