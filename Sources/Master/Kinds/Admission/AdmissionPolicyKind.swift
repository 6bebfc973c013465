// Validation of ValidatingAdmissionPolicies and MutatingAdmissionPolicies, with Kubernetes' messages. Every expression
// must compile. Type errors against the matched objects are found later and only cause warnings (`PolicyTypeCheck`).
import API
import CEL
import Objects

struct AdmissionPolicyKind: StoredKind {
    let isMutating: Bool

    var isNamespaced: Bool { false }
    func requiresQualifiedFinalizers(of object: JSON) -> Bool { false }
    var hasStatus: Bool { !isMutating }
    var hasGeneration: Bool { true }
    var allowsUnconditionalUpdate: Bool { false }
    func warnings(_ write: WriteRequest) -> [String] { AdmissionRuleValidation.warnings(write.object) }

    func check(_ object: JSON, _ issues: inout Issues) { check(object, skipsConditions: false, &issues) }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        if subresource == "status" {
            Self.validateStatus(new["status"] ?? [:], &issues)
            return ConditionValidation.checkUpdate(new, old, &issues)
        }
        let areConditionsUnchanged = ["paramKind", "matchConditions"].allSatisfy { new["spec", $0] == old["spec", $0] }
        check(new, skipsConditions: areConditionsUnchanged, &issues)
    }

    /// `skipsConditions` is true for an update that changes neither `matchConditions` nor `paramKind`.
    private func check(_ object: JSON, skipsConditions: Bool, _ issues: inout Issues) {
        let spec = object["spec"] ?? [:]
        let path: FieldPath = "spec"
        issues.oneOf(path["failurePolicy"], spec["failurePolicy"], AdmissionRuleValidation.failurePolicies)
        let hasParams = spec.has("paramKind")
        if hasParams { validateParamKind(spec["paramKind"] ?? [:], at: path["paramKind"], &issues) }
        validateMatchConstraints(spec, at: path["matchConstraints"], &issues)
        if !skipsConditions {
            AdmissionRuleValidation.validateMatchConditions(
                spec[list: "matchConditions"], hasParams: hasParams, at: path["matchConditions"], &issues)
        }
        var expressions = PolicyExpressions(hasParams: hasParams)
        expressions.defineVariables(spec[list: "variables"], at: path["variables"], &issues)
        if isMutating {
            expressions.validateMutations(spec[list: "mutations"], at: path["mutations"], &issues)
            validateReinvocationPolicy(spec, at: path["reinvocationPolicy"], &issues)
        } else {
            validateValidationsAndAuditAnnotations(object, spec, expressions, at: path, &issues)
        }
    }

    private func validateMatchConstraints(_ spec: JSON, at path: FieldPath, _ issues: inout Issues) {
        guard spec.has("matchConstraints"), let match = spec["matchConstraints"] else { return issues.required(path) }
        AdmissionRuleValidation.validateMatchResources(match, at: path, &issues)
        let rules = match[list: "resourceRules"]
        if rules.isEmpty { issues.required(path["resourceRules"]) }
        if isMutating { AdmissionRuleValidation.validateMutatingOperations(match, at: path, &issues) }
    }

    private func validateReinvocationPolicy(_ spec: JSON, at path: FieldPath, _ issues: inout Issues) {
        if spec[text: "reinvocationPolicy"].isEmpty { return issues.required(path) }
        issues.oneOf(path, spec["reinvocationPolicy"], AdmissionRuleValidation.reinvocationPolicies)
    }

    private func validateParamKind(_ kind: JSON, at path: FieldPath, _ issues: inout Issues) {
        let parts = kind.apiVersion.split(separator: "/", omittingEmptySubsequences: false)
        if kind.apiVersion.isEmpty {
            issues.required(path["apiVersion"])
        } else if parts.count > 2 {
            let detail = "unexpected GroupVersion string: \(kind.apiVersion)"
            issues.invalid(path["apiVersion"], .string(kind.apiVersion), detail)
        } else {
            let parsed = GroupVersionKind(apiVersion: kind.apiVersion, kind: "")
            let nameProblems = parsed.group.isEmpty ? [] : Names.dnsSubdomain(parsed.group)
            if !nameProblems.isEmpty {
                issues.invalid(path["apiVersion"], .string(parsed.group), nameProblems.joined(separator: ","))
            }
            let versionProblems = parsed.version.isEmpty ? [] : Names.dns1035Label(parsed.version)
            if parsed.version.isEmpty {
                issues.invalid(path["apiVersion"], .string(kind.apiVersion), "version must be specified")
            } else if !versionProblems.isEmpty {
                issues.invalid(path["apiVersion"], .string(parsed.version), versionProblems.joined(separator: ","))
            }
        }
        if kind.kind.isEmpty { return issues.required(path["kind"]) }
        let nameProblems = Names.dns1035Label(kind.kind.lowercased())
        if nameProblems.isEmpty { return }
        let detail = "may have mixed case, but should otherwise match: \(nameProblems.joined(separator: ","))"
        issues.invalid(path["kind"], .string(kind.kind), detail)
    }

    private func validateValidationsAndAuditAnnotations(
        _ object: JSON, _ spec: JSON, _ expressions: PolicyExpressions, at path: FieldPath, _ issues: inout Issues
    ) {
        let validations = spec[list: "validations"]
        let annotations = spec[list: "auditAnnotations"]
        if validations.isEmpty && annotations.isEmpty {
            for field in ["validations", "auditAnnotations"] {
                let detail = "validations or auditAnnotations must contain at least one item"
                issues.required(path[field], detail)
            }
        }
        for (i, validation) in validations.enumerated() {
            expressions.validateValidationRule(validation, at: path["validations"][i], &issues)
        }
        expressions.validateAuditAnnotations(annotations, of: object.name, at: path["auditAnnotations"], &issues)
    }

    private static func validateStatus(_ status: JSON, _ issues: inout Issues) {
        let path: FieldPath = "status.typeChecking.expressionWarnings"
        for (i, warning) in (status["typeChecking"]?[list: "expressionWarnings"] ?? []).enumerated() {
            if warning[text: "warning"].isEmpty { issues.required(path[i]["warning"]) }
            if warning[text: "fieldRef"].trimmedSpace.isEmpty { issues.required(path[i]["fieldRef"]) }
        }
    }
}
