// Validation of ValidatingAdmissionPolicies and MutatingAdmissionPolicies, with Kubernetes' messages. Every expression
// must compile. Type errors against the matched objects are found later and only cause warnings (`PolicyTypeCheck`).
import API
import CEL
import Objects

struct AdmissionPolicyKind: StoredKind {
    private let isMutating: Bool

    init(isMutating: Bool) { self.isMutating = isMutating }

    var isNamespaced: Bool { false }
    func requiresQualifiedFinalizers(of object: JSON) -> Bool { false }
    var hasStatus: Bool { !isMutating }
    var hasGeneration: Bool { true }
    var allowsUnconditionalUpdate: Bool { false }
    func warnings(_ write: WriteRequest) -> [String] { AdmissionRuleValidation.warnings(write.object) }

    func check(_ object: JSON, _ issues: inout Issues) { check(object, skipsConditions: false, &issues) }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        if subresource == "status" { return Self.status(new["status"] ?? [:], &issues) }
        let isSame = ["paramKind", "matchConditions"].allSatisfy { new["spec", $0] == old["spec", $0] }
        check(new, skipsConditions: isSame, &issues)
    }

    private func check(_ object: JSON, skipsConditions: Bool, _ issues: inout Issues) {
        let spec = object["spec"] ?? [:]
        let path: FieldPath = "spec"
        issues.oneOf(path["failurePolicy"], spec["failurePolicy"], AdmissionRuleValidation.failurePolicies)
        let hasParams = spec.has("paramKind")
        if hasParams { parameterKind(spec["paramKind"] ?? [:], at: path["paramKind"], &issues) }
        constraints(spec, at: path["matchConstraints"], &issues)
        if !skipsConditions {
            AdmissionRuleValidation.conditions(
                spec[list: "matchConditions"], hasParams: hasParams, at: path["matchConditions"], &issues)
        }
        var expressions = PolicyExpressions(hasParams: hasParams)
        expressions.define(spec[list: "variables"], at: path["variables"], &issues)
        if isMutating {
            expressions.mutations(spec[list: "mutations"], at: path["mutations"], &issues)
            reinvocation(spec, at: path["reinvocationPolicy"], &issues)
        } else {
            validations(object, spec, expressions, at: path, &issues)
        }
    }

    private func constraints(_ spec: JSON, at path: FieldPath, _ issues: inout Issues) {
        guard spec.has("matchConstraints"), let match = spec["matchConstraints"] else { return issues.required(path) }
        AdmissionRuleValidation.match(match, at: path, &issues)
        let rules = match[list: "resourceRules"]
        if rules.isEmpty { issues.required(path["resourceRules"]) }
        guard isMutating else { return }
        let allowed = ["*", "CONNECT", "CREATE", "UPDATE"]
        for operation in rules.flatMap({ $0[list: "operations"] }) where !allowed.contains(operation.string ?? "") {
            issues.unsupported(path["resourceRules"]["operations"], operation, allowed)
        }
    }

    private func reinvocation(_ spec: JSON, at path: FieldPath, _ issues: inout Issues) {
        if spec[text: "reinvocationPolicy"].isEmpty { return issues.required(path) }
        issues.oneOf(path, spec["reinvocationPolicy"], AdmissionRuleValidation.reinvocationPolicies)
    }

    private func parameterKind(_ kind: JSON, at path: FieldPath, _ issues: inout Issues) {
        let parts = kind.apiVersion.split(separator: "/", omittingEmptySubsequences: false)
        if kind.apiVersion.isEmpty {
            issues.required(path["apiVersion"])
        } else if parts.count > 2 {
            let text = "unexpected GroupVersion string: \(kind.apiVersion)"
            issues.invalid(path["apiVersion"], .string(kind.apiVersion), text)
        } else {
            let parsed = GroupVersionKind(apiVersion: kind.apiVersion, kind: "")
            let problems = parsed.group.isEmpty ? [] : Names.dnsSubdomain(parsed.group)
            if !problems.isEmpty {
                issues.invalid(path["apiVersion"], .string(parsed.group), problems.joined(separator: ","))
            }
            let flaws = parsed.version.isEmpty ? [] : Names.dns1035Label(parsed.version)
            if parsed.version.isEmpty {
                issues.invalid(path["apiVersion"], .string(kind.apiVersion), "version must be specified")
            } else if !flaws.isEmpty {
                issues.invalid(path["apiVersion"], .string(parsed.version), flaws.joined(separator: ","))
            }
        }
        if kind.kind.isEmpty { return issues.required(path["kind"]) }
        let problems = Names.dns1035Label(kind.kind.lowercased())
        if problems.isEmpty { return }
        let text = "may have mixed case, but should otherwise match: \(problems.joined(separator: ","))"
        issues.invalid(path["kind"], .string(kind.kind), text)
    }

    private func validations(
        _ object: JSON, _ spec: JSON, _ expressions: PolicyExpressions, at path: FieldPath, _ issues: inout Issues
    ) {
        let validations = spec[list: "validations"]
        let annotations = spec[list: "auditAnnotations"]
        if validations.isEmpty && annotations.isEmpty {
            for member in ["validations", "auditAnnotations"] {
                let text = "validations or auditAnnotations must contain at least one item"
                issues.required(path[member], text)
            }
        }
        for (i, one) in validations.enumerated() {
            expressions.validation(one, at: path["validations"][i], &issues)
        }
        expressions.annotations(annotations, of: object.name, at: path["auditAnnotations"], &issues)
    }

    private static func status(_ status: JSON, _ issues: inout Issues) {
        let path: FieldPath = "status.typeChecking.expressionWarnings"
        for (i, warning) in (status["typeChecking"]?[list: "expressionWarnings"] ?? []).enumerated() {
            if warning[text: "warning"].isEmpty { issues.required(path[i]["warning"]) }
            if warning[text: "fieldRef"].trimmedSpace.isEmpty { issues.required(path[i]["fieldRef"]) }
        }
        ConditionValidation.check(status[list: "conditions"], at: "status.conditions", &issues)
    }
}
