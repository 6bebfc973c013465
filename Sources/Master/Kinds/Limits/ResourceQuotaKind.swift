// Validation of ResourceQuotas. The status holds the usage, which admission updates in the same transaction that
// creates an object (see `QuotaLedger`).
import API
import Objects

struct ResourceQuotaKind: StoredKind {
    var hasStatus: Bool { true }
    var deleteReturnsObject: Bool { true }

    func warnings(_ write: WriteRequest) -> [String] {
        guard write.old == nil, let hard = write.object["spec", "hard"] else { return [] }
        return ["cpu", "memory", "storage", "ephemeral-storage"].compactMap { (resource: String) -> String? in
            let isShort: Bool = !hard.has("requests.\(resource)") && !resource.hasSuffix("storage")
            let name: String = isShort ? resource : "requests.\(resource)"
            guard let request = Quantity(hard[name]), let limit = Quantity(hard["limits.\(resource)"]), request > limit
            else { return nil }
            return "ResourceQuota \(name) (\(request.text)) should be less than limits.\(resource) (\(limit.text))"
        }
    }

    func check(_ object: JSON, _ issues: inout Issues) {
        let spec = object["spec"] ?? [:]
        Self.validateAmounts(spec["hard"], at: "spec.hard", &issues)
        validateScopes(spec, &issues)
        if spec.has("scopeSelector") { validateScopeSelector(spec, at: "spec.scopeSelector.matchExpressions", &issues) }
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        if subresource == "status" {
            for list in ["hard", "used"] {
                Self.validateAmounts(new["status", list], at: FieldPath("status")[list], &issues)
            }
            return
        }
        check(new, &issues)
        let scopes = new["spec"]?[list: "scopes"] ?? []
        if Set(scopes) != Set(old["spec"]?[list: "scopes"] ?? []) {
            issues.invalid("spec.scopes", .array(scopes), "field is immutable")
        }
    }

    private static func validateAmounts(_ amounts: JSON?, at path: FieldPath, _ issues: inout Issues) {
        for entry in amounts?.sortedMembers ?? [] {
            let itemPath = path.key(entry.key)
            ResourceValidation.validateQuotaResourceName(entry.key, at: itemPath, &issues)
            ResourceValidation.validateAmount(entry.key, entry.value, at: itemPath, &issues)
        }
    }

    /// As in Kubernetes, the same error is repeated for each resource to which a scope does not apply.
    private func validateScopes(_ spec: JSON, _ issues: inout Issues) {
        let scopes = spec[list: "scopes"]
        if scopes.isEmpty { return }
        let path: FieldPath = "spec.scopes"
        for scope in scopes.compactMap(\.string) {
            if QuotaScope(rawValue: scope) == nil { issues.invalid(path, .array(scopes), "unsupported scope") }
            for _ in Self.unsupportedResources(spec, scope) {
                issues.invalid(path, .array(scopes), "unsupported scope applied to resource")
            }
        }
        validateScopesDoNotConflict(scopes.compactMap(\.string), spec, &issues)
    }

    private func validateScopeSelector(_ spec: JSON, at path: FieldPath, _ issues: inout Issues) {
        let requirements = spec["scopeSelector"]?[list: "matchExpressions"] ?? []
        for requirement in requirements {
            let scope = requirement[text: "scopeName"]
            let knownScope = QuotaScope(rawValue: scope)
            if knownScope == nil { issues.invalid(path["scopeName"], .string(scope), "unsupported scope") }
            for _ in Self.unsupportedResources(spec, scope) {
                issues.invalid(path, spec["scopeSelector"], "unsupported scope applied to resource")
            }
            let operation = requirement[text: "operator"]
            if let knownScope, !knownScope.allowsValues, operation != "Exists" {
                issues.invalid(
                    path["operator"], .string(operation),
                    "must be 'Exists' when scope is any of ResourceQuotaScopeTerminating, "
                        + "ResourceQuotaScopeNotTerminating, ResourceQuotaScopeBestEffort, "
                        + "ResourceQuotaScopeNotBestEffort or ResourceQuotaScopeCrossNamespacePodAffinity")
            }
            validateSelectorValues(requirement, operation, at: path, &issues)
        }
        validateScopesDoNotConflict(requirements.map { $0[text: "scopeName"] }, spec, &issues)
    }

    private func validateSelectorValues(
        _ requirement: JSON, _ operation: String, at path: FieldPath, _ issues: inout Issues
    ) {
        let values = requirement[list: "values"]
        switch operation {
        case "In", "NotIn":
            if values.isEmpty {
                let detail = "must be at least one value when `operator` is 'In' or 'NotIn' for scope selector"
                issues.required(path["values"], detail)
            }
        case "Exists", "DoesNotExist":
            if !values.isEmpty {
                let detail = "must be no value when `operator` is 'Exist' or 'DoesNotExist' for scope selector"
                issues.invalid(path["values"], .array(values), detail)
            }
        default: issues.invalid(path["operator"], .string(operation), "not a valid selector operator")
        }
    }

    private func validateScopesDoNotConflict(_ scopes: [String], _ spec: JSON, _ issues: inout Issues) {
        for pair in [["BestEffort", "NotBestEffort"], ["Terminating", "NotTerminating"]]
        where pair.allSatisfy(scopes.contains) {
            issues.invalid("spec.scopes", spec["scopes"], "conflicting scopes")
        }
    }

    /// The quota's resources to which the scope does not apply.
    private static func unsupportedResources(_ spec: JSON, _ scope: String) -> [String] {
        guard let scope = QuotaScope(rawValue: scope) else { return [] }
        return (spec["hard"]?.sortedMembers ?? []).map(\.key).filter {
            ResourceValidation.isQuotaName($0) && !scope.canLimit($0)
        }
    }
}

/// A condition that limits a quota to some pods or claims.
enum QuotaScope: String {
    case terminating = "Terminating"
    case notTerminating = "NotTerminating"
    case bestEffort = "BestEffort"
    case notBestEffort = "NotBestEffort"
    case priorityClass = "PriorityClass"
    case crossNamespacePodAffinity = "CrossNamespacePodAffinity"
    case volumeAttributesClass = "VolumeAttributesClass"

    /// Whether a `scopeSelector` may list values for this scope.
    var allowsValues: Bool { self == .priorityClass || self == .volumeAttributesClass }

    private static let computeResources: Set<String> = [
        "cpu", "memory", "limits.cpu", "limits.memory", "requests.cpu", "requests.memory"
    ]

    /// Whether a quota with this scope may limit the resource.
    func canLimit(_ resource: String) -> Bool {
        switch self {
        case .bestEffort: resource == "pods"
        case .volumeAttributesClass: resource == "persistentvolumeclaims" || resource == "requests.storage"
        default: resource == "pods" || Self.computeResources.contains(resource)
        }
    }
}
