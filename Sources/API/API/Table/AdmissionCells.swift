// Table rows of webhook configurations, admission policies and their bindings.
// `CellContext` (Table.swift) supplies the `object` and helpers such as `name`, `age` and `text`.

extension CellContext {
    /// The cells in the order of the kind's columns in resources.tern; nil if the kind is not handled in this file.
    func admissionCells(_ kind: String) -> [JSON]? {
        switch kind {
        case "MutatingWebhookConfiguration", "ValidatingWebhookConfiguration":
            [name, .int(Int64(count("webhooks"))), age]
        case "MutatingAdmissionPolicy": [name, .int(Int64(count("spec", "mutations"))), parameterKind, age]
        case "ValidatingAdmissionPolicy": [name, .int(Int64(count("spec", "validations"))), parameterKind, age]
        case "MutatingAdmissionPolicyBinding", "ValidatingAdmissionPolicyBinding":
            [name, text("spec", "policyName"), parameterReference, age]
        default: nil
        }
    }

    private var parameterKind: JSON {
        guard let kind = object["spec", "paramKind"] else { return "<unset>" }
        return .string("\(kind.apiVersion)/\(kind.kind)")
    }

    private var parameterReference: JSON {
        guard let reference = object["spec", "paramRef"] else { return "<unset>" }
        let name = reference["name"]?.string ?? ""
        if name.isEmpty { return reference["selector"].map { Self.selector($0) } ?? "<unset>" }
        let namespace = reference["namespace"]?.string ?? ""
        return .string("\(namespace.isEmpty ? "*" : namespace)/\(name)")
    }
}
