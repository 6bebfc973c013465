// Validation of IngressClasses, which name the controller that implements an Ingress.
import API

struct IngressClassKind: StoredKind {
    var isNamespaced: Bool { false }
    var hasGeneration: Bool { true }
    static let controllerBytesMax = 250

    func check(_ object: JSON, _ issues: inout Issues) {
        let controller = object["spec", "controller"]?.string ?? ""
        let path: FieldPath = "spec.controller"
        if controller.utf8.count > Self.controllerBytesMax {
            issues.tooLong(path, bytesMax: Self.controllerBytesMax)
        }
        Self.validateDomainPrefixedPath(controller, at: path, &issues)
        if let parameters = object["spec", "parameters"], !parameters.isNull {
            Self.validateParameters(parameters, at: "spec.parameters", &issues)
        }
    }

    /// Checks a domain-prefixed path such as `example.com/name`.
    private static func validateDomainPrefixedPath(_ text: String, at path: FieldPath, _ issues: inout Issues) {
        if text.isEmpty { return issues.required(path) }
        let parts = text.split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
        guard parts.count == 2, !parts[0].isEmpty, !parts[1].isEmpty else {
            return issues.invalid(
                path, .string(text), "must be a domain-prefixed path (such as \"acme.io/foo\")")
        }
        // `invalid` adds one error per problem in the list, so none for a valid value.
        issues.invalid(path, .string(parts[0]), Names.dnsSubdomain(parts[0]))
        let isValidPath = parts[1].utf8.allSatisfy { byte in
            Names.isDigit(byte) || Names.isLetter(byte)
                || "/-._~%!$&'()*+,;=:".utf8.contains(byte)
        }
        if !isValidPath {
            issues.invalid(
                path, .string(parts[1]),
                "Invalid path (regex used for validation is '[A-Za-z0-9/\\-._~%!$&'()*+,;=:]+')")
        }
    }

    private static func validateParameters(_ parameters: JSON, at path: FieldPath, _ issues: inout Issues) {
        IngressBackend.validateObjectReference(parameters, at: path, &issues)
        let namespace = parameters["namespace"]?.string
        switch parameters["scope"]?.string {
        case nil: issues.required(path["scope"])
        case "Cluster":
            if namespace != nil {
                issues.forbidden(path["namespace"], "`parameters.scope` is set to 'Cluster'")
            }
        case "Namespace":
            if let namespace {
                issues.invalid(path["namespace"], .string(namespace), Names.label(namespace))
            } else {
                issues.required(path["namespace"], "`parameters.scope` is set to 'Namespace'")
            }
        case let other?: issues.unsupported(path["scope"], .string(other), ["Cluster", "Namespace"])
        }
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        issues.immutable("spec.controller", new["spec", "controller"], old["spec", "controller"])
        check(new, &issues)
    }
}
