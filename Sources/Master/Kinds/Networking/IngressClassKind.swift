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
        issues.requireDomainPrefixedPath(path, controller)
        if let parameters = object["spec", "parameters"], !parameters.isNull {
            Self.validateParameters(parameters, at: "spec.parameters", &issues)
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
