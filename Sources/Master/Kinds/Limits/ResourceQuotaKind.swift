// Validation of ResourceQuotas. The status holds the usage, which admission updates in the same transaction that
// creates an object (see `QuotaLedger`).
import API
import Objects

struct ResourceQuotaKind: StoredKind {
    init() {}
    var hasStatus: Bool { true }
    var deleteReturnsObject: Bool { true }

    func check(_ object: JSON, _ issues: inout Issues) {
        let spec = object["spec"] ?? [:]
        Self.amounts(spec["hard"], at: "spec.hard", &issues)
        scopes(spec, &issues)
        if spec.has("scopeSelector") { selector(spec, at: "spec.scopeSelector.matchExpressions", &issues) }
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        if subresource == "status" {
            for list in ["hard", "used"] {
                Self.amounts(new["status", list], at: FieldPath("status")[list], &issues)
            }
            return
        }
        check(new, &issues)
        let scopes = new["spec"]?[list: "scopes"] ?? []
        if Set(scopes) != Set(old["spec"]?[list: "scopes"] ?? []) {
            issues.invalid("spec.scopes", .array(scopes), "field is immutable")
        }
    }

    private static func amounts(_ amounts: JSON?, at path: FieldPath, _ issues: inout Issues) {
        for member in amounts?.sortedMembers ?? [] {
            let here = path.key(member.key)
            ResourceValidation.quotaName(member.key, at: here, &issues)
            ResourceValidation.amount(member.key, member.value, at: here, &issues)
        }
    }

    private func scopes(_ spec: JSON, _ issues: inout Issues) {
        let scopes = spec[list: "scopes"]
        if scopes.isEmpty { return }
        let path: FieldPath = "spec.scopes"
        for scope in scopes.compactMap(\.string) {
            if QuotaScope(rawValue: scope) == nil { issues.invalid(path, .array(scopes), "unsupported scope") }
            for _ in Self.unfit(spec, scope) {
                issues.invalid(path, .array(scopes), "unsupported scope applied to resource")
            }
        }
        clashes(scopes.compactMap(\.string), spec, &issues)
    }

    private func selector(_ spec: JSON, at path: FieldPath, _ issues: inout Issues) {
        let requirements = spec["scopeSelector"]?[list: "matchExpressions"] ?? []
        for requirement in requirements {
            let scope = requirement[text: "scopeName"]
            let known = QuotaScope(rawValue: scope)
            if known == nil { issues.invalid(path["scopeName"], .string(scope), "unsupported scope") }
            for _ in Self.unfit(spec, scope) {
                issues.invalid(path, spec["scopeSelector"], "unsupported scope applied to resource")
            }
            let operation = requirement[text: "operator"]
            if let known, !known.hasValues, operation != "Exists" {
                issues.invalid(
                    path["operator"], .string(operation),
                    "must be 'Exists' when scope is any of ResourceQuotaScopeTerminating, "
                        + "ResourceQuotaScopeNotTerminating, ResourceQuotaScopeBestEffort, "
                        + "ResourceQuotaScopeNotBestEffort or ResourceQuotaScopeCrossNamespacePodAffinity")
            }
            values(requirement, operation, at: path, &issues)
        }
        clashes(requirements.map { $0[text: "scopeName"] }, spec, &issues)
    }

    private func values(_ requirement: JSON, _ operation: String, at path: FieldPath, _ issues: inout Issues) {
        let values = requirement[list: "values"]
        switch operation {
        case "In", "NotIn":
            if values.isEmpty {
                let text = "must be at least one value when `operator` is 'In' or 'NotIn' for scope selector"
                issues.required(path["values"], text)
            }
        case "Exists", "DoesNotExist":
            if !values.isEmpty {
                let text = "must be no value when `operator` is 'Exist' or 'DoesNotExist' for scope selector"
                issues.invalid(path["values"], .array(values), text)
            }
        default: issues.invalid(path["operator"], .string(operation), "not a valid selector operator")
        }
    }

    private func clashes(_ scopes: [String], _ spec: JSON, _ issues: inout Issues) {
        for pair in [["BestEffort", "NotBestEffort"], ["Terminating", "NotTerminating"]]
        where pair.allSatisfy(scopes.contains) {
            issues.invalid("spec.scopes", spec["scopes"], "conflicting scopes")
        }
    }

    /// The quota's resources to which the scope does not apply.
    private static func unfit(_ spec: JSON, _ scope: String) -> [String] {
        guard let scope = QuotaScope(rawValue: scope) else { return [] }
        return (spec["hard"]?.sortedMembers ?? []).map(\.key).filter {
            ResourceValidation.isQuotaName($0) && !scope.fits($0)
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
    var hasValues: Bool { self == .priorityClass || self == .volumeAttributesClass }

    private static let compute: Set<String> = [
        "cpu", "memory", "limits.cpu", "limits.memory", "requests.cpu", "requests.memory"
    ]

    func fits(_ resource: String) -> Bool {
        switch self {
        case .bestEffort: resource == "pods"
        case .volumeAttributesClass: resource == "persistentvolumeclaims" || resource == "requests.storage"
        default: resource == "pods" || Self.compute.contains(resource)
        }
    }
}
