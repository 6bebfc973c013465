// ValidatingAdmissionPolicyBindings and MutatingAdmissionPolicyBindings: validation with Kubernetes' messages.
import API
import Objects

struct PolicyBindingKind: StoredKind {
    private static let actions = ["Audit", "Deny", "Warn"]
    private let isMutating: Bool

    init(isMutating: Bool) { self.isMutating = isMutating }

    var isNamespaced: Bool { false }
    func requiresQualifiedFinalizers(of object: JSON) -> Bool { false }
    var hasGeneration: Bool { true }
    var allowsUnconditionalUpdate: Bool { false }
    func warnings(_ write: WriteRequest) -> [String] { AdmissionRuleValidation.warnings(write.object) }

    func check(_ object: JSON, _ issues: inout Issues) {
        let spec = object["spec"] ?? [:]
        let path: FieldPath = "spec"
        let policy = spec[text: "policyName"]
        if policy.isEmpty {
            issues.required(path["policyName"])
        } else {
            issues.invalid(path["policyName"], .string(policy), Names.dnsSubdomain(policy))
        }
        if spec.has("paramRef") { parameter(spec["paramRef"] ?? [:], at: path["paramRef"], &issues) }
        if spec.has("matchResources") {
            AdmissionRuleValidation.match(spec["matchResources"] ?? [:], at: path["matchResources"], &issues)
        }
        if !isMutating { actions(spec[list: "validationActions"], at: path["validationActions"], &issues) }
    }

    private func parameter(_ reference: JSON, at path: FieldPath, _ issues: inout Issues) {
        let name = reference[text: "name"]
        let hasSelector = reference.has("selector")
        let both = "name and selector are mutually exclusive"
        if !name.isEmpty {
            issues.invalid(path["name"], .string(name), Names.pathSegment(name))
            if hasSelector { issues.forbidden(path["name"], both) }
        }
        if hasSelector {
            Selectors.check(reference["selector"], at: path["selector"], &issues)
            if !name.isEmpty { issues.forbidden(path["selector"], both) }
        }
        if name.isEmpty && !hasSelector { issues.required(path, "one of name or selector must be specified") }
        let place = path["parameterNotFoundAction"]
        if reference[text: "parameterNotFoundAction"].isEmpty { return issues.required(place) }
        issues.oneOf(place, reference["parameterNotFoundAction"], ["Deny", "Allow"])
    }

    private func actions(_ actions: [JSON], at path: FieldPath, _ issues: inout Issues) {
        var seen: Set<JSON> = []
        for (i, action) in actions.enumerated() {
            if !Self.actions.contains(action.string ?? "") { issues.unsupported(path[i], action, Self.actions) }
            if !seen.insert(action).inserted { issues.duplicate(path[i], action) }
        }
        if seen.contains("Deny") && seen.contains("Warn") {
            let why =
                "repeating the same validation failure information in the API response and headers serves no purpose"
            issues.invalid(path, .array(actions), "must not contain both Deny and Warn (\(why))")
        }
        if actions.isEmpty { issues.required(path, "at least one validation action is required") }
    }
}
