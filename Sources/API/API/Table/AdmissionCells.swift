// Table rows of webhook configurations, admission policies and their bindings.

extension CellContext {
    func admission(_ kind: String) -> [JSON]? {
        switch kind {
        case "MutatingWebhookConfiguration", "ValidatingWebhookConfiguration":
            [name, .int(Int64(count("webhooks"))), age]
        case "MutatingAdmissionPolicy": [name, .int(Int64(count("spec", "mutations"))), parameterKind, age]
        case "ValidatingAdmissionPolicy": [name, .int(Int64(count("spec", "validations"))), parameterKind, age]
        case "MutatingAdmissionPolicyBinding", "ValidatingAdmissionPolicyBinding":
            [name, text("spec", "policyName"), parameter, age]
        default: nil
        }
    }

    private var parameterKind: JSON {
        guard let kind = object["spec", "paramKind"] else { return "<unset>" }
        return .string("\(kind.apiVersion)/\(kind.kind)")
    }

    private var parameter: JSON {
        guard let reference = object["spec", "paramRef"] else { return "<unset>" }
        let name = reference["name"]?.string ?? ""
        if name.isEmpty { return reference["selector"].map { Self.selector($0) } ?? "<unset>" }
        let namespace = reference["namespace"]?.string ?? ""
        return .string("\(namespace.isEmpty ? "*" : namespace)/\(name)")
    }
}
