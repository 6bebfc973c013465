// A master's ordered list of authorizers, from `--authorization-config` or `--authorization-mode`. The file has the
// format of kube-apiserver's `AuthorizationConfiguration`. No I/O: the webhooks' kubeconfigs are not read here.
import API
import CEL
import Objects

package struct AuthorizationSettings: Sendable {
    package enum Step: Sendable {
        /// The modes `Node` and `RBAC`.
        case node, roles
        /// `AlwaysAllow` and `AlwaysDeny`.
        case alwaysAllow, alwaysDeny
        case webhook(WebhookAuthorizerRules)
    }

    package var steps: [Step] = [.node, .roles]
    /// Whether the order comes from a file, which may change while the master runs.
    package private(set) var isFromFile = false

    /// Creates the default list: Node, then RBAC.
    package init() {}

    package typealias Problem = SettingsProblem

    /// The webhook authorizers.
    package var webhooks: [WebhookAuthorizerRules] {
        steps.compactMap { if case .webhook(let rules) = $0 { rules } else { nil } }
    }

    /// Whether these are the default settings: only Node and RBAC.
    package var isDefault: Bool {
        guard !isFromFile, steps.count == 2, case .node = steps[0], case .roles = steps[1] else { return false }
        return true
    }

    private static let stepsByMode: [String: Step] = [
        "Node": .node, "RBAC": .roles, "AlwaysAllow": .alwaysAllow, "AlwaysDeny": .alwaysDeny
    ]
    /// The authorization modes, as kube-apiserver's messages name them.
    private static let modeNames = ["ABAC", "AlwaysAllow", "AlwaysDeny", "Node", "RBAC", "Webhook"]
}

/// Settings from `--authorization-mode` and the related flags.
extension AuthorizationSettings {
    /// Parses `--authorization-mode`. `webhook` holds the settings for the mode `Webhook`; it is nil if no webhook
    /// kubeconfig was given.
    package init(modes: [String], webhook: WebhookAuthorizerRules?) throws(Problem) {
        if modes.isEmpty { throw Problem("at least one authorization-mode must be passed") }
        steps = []
        for mode in modes {
            if modes.count(where: { $0 == mode }) > 1 {
                throw Problem("authorization-mode \(Go.quote(mode)) is specified more than once")
            }
            steps.append(try Self.step(mode, webhook))
        }
        if webhook != nil, !modes.contains("Webhook") {
            throw Problem("cannot specify --authorization-webhook-config-file without mode Webhook")
        }
    }

    private static func step(_ mode: String, _ webhook: WebhookAuthorizerRules?) throws(Problem) -> Step {
        if let step = stepsByMode[mode] { return step }
        if mode == "ABAC" { throw Problem("authorization-mode ABAC is not supported: use RBAC or Webhook") }
        guard mode == "Webhook" else { throw Problem("authorization-mode \(Go.quote(mode)) is not a valid mode") }
        guard let webhook else { throw Problem("authorization-mode Webhook's authorization config file not passed") }
        return .webhook(webhook)
    }
}

/// Settings from the file of `--authorization-config`.
extension AuthorizationSettings {
    private static let stepsMax = 64

    package init(file: JSON) throws(Problem) {
        let versions = ["v1", "v1beta1", "v1alpha1"].map { "apiserver.config.k8s.io/\($0)" }
        guard file.kind == "AuthorizationConfiguration", versions.contains(file.apiVersion) else {
            throw Problem("must be an AuthorizationConfiguration of apiserver.config.k8s.io/v1")
        }
        isFromFile = true
        steps = []
        var issues = Issues()
        FileShape.authorization.check(file, at: .root, refusesUnknown: true, &issues)
        let entries = file[list: "authorizers"]
        if entries.isEmpty { issues.required("authorizers", "at least one authorization mode must be defined") }
        if entries.count > Self.stepsMax { issues.tooMany("authorizers", count: entries.count, max: Self.stepsMax) }
        var seen: Set<String> = []
        for (index, entry) in entries.prefix(Self.stepsMax).enumerated() {
            read(entry, at: FieldPath("authorizers")[index], &seen, &issues)
        }
        if !issues.isEmpty { throw Problem(issues) }
    }

    /// Reads one authorizer's entry. `seen` collects the names, and the types that may occur only once.
    private mutating func read(_ entry: JSON, at path: FieldPath, _ seen: inout Set<String>, _ issues: inout Issues) {
        let (type, name) = (entry[text: "type"], entry[text: "name"])
        if type.isEmpty { return issues.required(path["type"]) }
        guard Self.modeNames.contains(type) else {
            return issues.unsupported(path["type"], .string(type), Self.modeNames)
        }
        if type == "ABAC" {
            return issues.invalid(path["type"], .string(type), "is not supported: use RBAC or Webhook")
        }
        if type != "Webhook", !seen.insert("type \(type)").inserted {
            return issues.duplicate(path["type"], .string(type))
        }
        validateName(name, of: type, at: path["name"], &seen, &issues)
        let webhook = entry["webhook"].flatMap { $0.isNull ? nil : $0 }
        if let step = Self.stepsByMode[type] {
            if webhook != nil {
                issues.invalid(path["webhook"], "non-null", "may only be specified when type=Webhook")
            }
            steps.append(step)
        } else if let webhook {
            steps.append(.webhook(WebhookAuthorizerRules(webhook, name: name, at: path, &issues)))
        } else {
            issues.required(path["webhook"], "required when type=Webhook")
        }
    }

    private func validateName(
        _ name: String, of type: String, at path: FieldPath, _ seen: inout Set<String>, _ issues: inout Issues
    ) {
        if name.isEmpty { return issues.required(path) }
        if !seen.insert("name \(name)").inserted { return issues.duplicate(path, .string(name)) }
        if type == "Webhook" {
            let problems = Names.dnsSubdomain(name)
            if !problems.isEmpty {
                issues.invalid(path, .string(name), "authorizer name is invalid: \(problems.joined(separator: ", "))")
            }
        } else if name != type.lowercased() {
            issues.invalid(path, .string(name), "must be \(type.lowercased()) for type \(type)")
        }
    }
}

// The fields that the file may have, and their types.
extension FileShape {
    fileprivate static let authorization: FileShape = {
        let connection = FileShape.fields(["type": .text, "kubeConfigFile": .text])
        let webhook = FileShape.fields([
            "timeout": .text, "authorizedTTL": .text, "cacheAuthorizedRequests": .flag, "unauthorizedTTL": .text,
            "cacheUnauthorizedRequests": .flag, "subjectAccessReviewVersion": .text,
            "matchConditionSubjectAccessReviewVersion": .text, "failurePolicy": .text, "connectionInfo": connection,
            "matchConditions": .list(.fields(["expression": .text]))
        ])
        let authorizer = FileShape.fields(["type": .text, "name": .text, "webhook": webhook])
        return .fields(["kind": .text, "apiVersion": .text, "authorizers": .list(authorizer)])
    }()
}
