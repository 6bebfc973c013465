// ValidatingAdmissionPolicyBindings and MutatingAdmissionPolicyBindings: validation with Kubernetes' messages.
import API
import Objects

struct PolicyBindingKind: StoredKind {
    private static let actions = ["Audit", "Deny", "Warn"]
    let isMutating: Bool

    var isNamespaced: Bool { false }
    func requiresQualifiedFinalizers(of object: JSON) -> Bool { false }
    var hasGeneration: Bool { true }
    var allowsUnconditionalUpdate: Bool { false }
    func warnings(_ write: WriteRequest) -> [String] { AdmissionRuleValidation.warnings(write.object) }

    func check(_ object: JSON, _ issues: inout Issues) {
        let spec = object["spec"] ?? [:]
        let path: FieldPath = "spec"
        issues.requireName(path["policyName"], spec[text: "policyName"], Names.dnsSubdomain)
        if spec.has("paramRef") { validateParamRef(spec["paramRef"] ?? [:], at: path["paramRef"], &issues) }
        if spec.has("matchResources") {
            AdmissionRuleValidation.validateMatchResources(
                spec["matchResources"] ?? [:], at: path["matchResources"], &issues)
        }
        guard isMutating else {
            return validateActions(spec[list: "validationActions"], at: path["validationActions"], &issues)
        }
        AdmissionRuleValidation.validateMutatingOperations(
            spec["matchResources"] ?? [:], at: path["matchResources"], &issues)
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        issues.addNewFaults(of: new, since: old, check)
    }

    private func validateParamRef(_ reference: JSON, at path: FieldPath, _ issues: inout Issues) {
        let name = reference[text: "name"]
        let hasSelector = reference.has("selector")
        let exclusiveDetail = "name and selector are mutually exclusive"
        if !name.isEmpty {
            issues.invalid(path["name"], .string(name), Names.pathSegment(name))
            if hasSelector { issues.forbidden(path["name"], exclusiveDetail) }
        }
        if hasSelector {
            Selectors.check(reference["selector"], at: path["selector"], &issues)
            if !name.isEmpty { issues.forbidden(path["selector"], exclusiveDetail) }
        }
        if name.isEmpty && !hasSelector { issues.required(path, "one of name or selector must be specified") }
        let actionPath = path["parameterNotFoundAction"]
        if reference[text: "parameterNotFoundAction"].isEmpty { return issues.required(actionPath) }
        issues.oneOf(actionPath, reference["parameterNotFoundAction"], ["Deny", "Allow"])
    }

    private func validateActions(_ actions: [JSON], at path: FieldPath, _ issues: inout Issues) {
        var seen: Set<JSON> = []
        for (i, action) in actions.enumerated() {
            if !Self.actions.contains(action.string ?? "") { issues.unsupported(path[i], action, Self.actions) }
            if !seen.insert(action).inserted { issues.duplicate(path[i], action) }
        }
        if seen.contains("Deny") && seen.contains("Warn") {
            let explanation =
                "repeating the same validation failure information in the API response and headers serves no purpose"
            issues.invalid(path, .array(actions), "must not contain both Deny and Warn (\(explanation))")
        }
        if actions.isEmpty { issues.required(path, "at least one validation action is required") }
    }
}
