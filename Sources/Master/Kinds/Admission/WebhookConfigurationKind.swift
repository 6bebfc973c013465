// Validation of MutatingWebhookConfigurations and ValidatingWebhookConfigurations, with Kubernetes' messages. An update
// may keep values that older versions allowed.
import API
import Objects

struct WebhookConfigurationKind: StoredKind {
    /// The checks that are relaxed for an update, because the stored object already violates them or the fields are
    /// unchanged.
    private struct Leniency {
        /// Whether `sideEffects` may also be `Some` or `Unknown`.
        var allowsSideEffects = false
        var allowsUnknownVersions = false
        var allowsDuplicateNames = false
        var skipsConditions = false
        var skipsSelectors = false
    }

    private static let sideEffects = ["None", "NoneOnDryRun"]
    private static let allSideEffects = ["None", "NoneOnDryRun", "Some", "Unknown"]
    /// The AdmissionReview versions that the server can send.
    private static let versions = ["v1", "v1beta1"]
    private static let selectors = ["namespaceSelector", "objectSelector"]
    let isMutating: Bool

    var isNamespaced: Bool { false }
    func requiresQualifiedFinalizers(of object: JSON) -> Bool { false }
    var hasGeneration: Bool { true }
    var allowsUnconditionalUpdate: Bool { false }
    func warnings(_ write: WriteRequest) -> [String] { AdmissionRuleValidation.warnings(write.object) }

    func check(_ object: JSON, _ issues: inout Issues) { check(object, Leniency(), &issues) }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        let oldWebhooks = old[list: "webhooks"]
        let newWebhooks = new[list: "webhooks"]
        var leniency = Leniency()
        leniency.allowsSideEffects = !oldWebhooks.allSatisfy { Self.sideEffects.contains($0[text: "sideEffects"]) }
        leniency.allowsUnknownVersions = oldWebhooks.contains { !Self.hasKnownVersion($0) }
        leniency.allowsDuplicateNames = Set(oldWebhooks.map { $0[text: "name"] }).count < oldWebhooks.count
        leniency.skipsConditions =
            oldWebhooks.count == newWebhooks.count
            && zip(oldWebhooks, newWebhooks).allSatisfy { $0[list: "matchConditions"] == $1[list: "matchConditions"] }
        leniency.skipsSelectors = oldWebhooks.contains { webhook in
            !Self.selectors.allSatisfy { Selectors.isWellFormed(webhook[$0]) }
        }
        check(new, leniency, &issues)
    }

    /// Also true for an empty list, which `validateReviewVersions` reports separately.
    private static func hasKnownVersion(_ webhook: JSON) -> Bool {
        let requestedVersions = webhook[list: "admissionReviewVersions"]
        return requestedVersions.isEmpty || requestedVersions.contains { versions.contains($0.string ?? "") }
    }

    private func check(_ object: JSON, _ leniency: Leniency, _ issues: inout Issues) {
        var names: Set<String> = []
        for (i, webhook) in object[list: "webhooks"].enumerated() {
            let path = FieldPath("webhooks")[i]
            validateWebhook(webhook, leniency, at: path, &issues)
            validateReviewVersions(webhook, leniency, at: path["admissionReviewVersions"], &issues)
            let name = webhook[text: "name"]
            if !leniency.allowsDuplicateNames && !name.isEmpty && !names.insert(name).inserted {
                issues.duplicate(path["name"], .string(name))
            }
        }
    }

    private func validateWebhook(_ webhook: JSON, _ leniency: Leniency, at path: FieldPath, _ issues: inout Issues) {
        validateName(webhook[text: "name"], at: path["name"], &issues)
        for (i, rule) in webhook[list: "rules"].enumerated() {
            AdmissionRuleValidation.validateRule(rule, at: path["rules"][i], &issues)
        }
        issues.oneOf(path["failurePolicy"], webhook["failurePolicy"], AdmissionRuleValidation.failurePolicies)
        issues.oneOf(path["matchPolicy"], webhook["matchPolicy"], AdmissionRuleValidation.matchPolicies)
        let allowed = leniency.allowsSideEffects ? Self.allSideEffects : Self.sideEffects
        if webhook.has("sideEffects") {
            issues.oneOf(path["sideEffects"], webhook["sideEffects"], allowed)
        } else {
            issues.required(path["sideEffects"], "must specify one of \(allowed.joined(separator: ", "))")
        }
        if let seconds = webhook["timeoutSeconds"]?.int, !(1...30).contains(seconds) {
            let detail = "the timeout value must be between 1 and 30 seconds"
            issues.invalid(path["timeoutSeconds"], .int(seconds), detail)
        }
        for selector in Self.selectors where !leniency.skipsSelectors {
            Selectors.check(webhook[selector], at: path[selector], &issues)
        }
        if isMutating {
            let policies = AdmissionRuleValidation.reinvocationPolicies
            issues.oneOf(path["reinvocationPolicy"], webhook["reinvocationPolicy"], policies)
        }
        WebhookClientValidation.check(webhook["clientConfig"] ?? [:], at: path["clientConfig"], &issues)
        if leniency.skipsConditions { return }
        AdmissionRuleValidation.validateMatchConditions(
            webhook[list: "matchConditions"], hasParams: false, at: path["matchConditions"], &issues)
    }

    private func validateName(_ name: String, at path: FieldPath, _ issues: inout Issues) {
        if name.isEmpty { return issues.required(path) }
        let problems = Names.dnsSubdomain(name)
        if !problems.isEmpty { return issues.invalid(path, .string(name), problems.joined(separator: ",")) }
        if name.split(separator: ".").count < 3 {
            let detail = "should be a domain with at least three segments separated by dots"
            issues.invalid(path, .string(name), detail)
        }
    }

    private func validateReviewVersions(
        _ webhook: JSON, _ leniency: Leniency, at path: FieldPath, _ issues: inout Issues
    ) {
        let requestedVersions = webhook[list: "admissionReviewVersions"]
        let supportedVersions = Self.versions.joined(separator: ", ")
        if requestedVersions.isEmpty { return issues.required(path, "must specify one of \(supportedVersions)") }
        var seen: Set<String> = []
        for (i, version) in requestedVersions.enumerated() {
            let text = version.string ?? ""
            if seen.insert(text).inserted {
                // `invalid` adds one error per problem in the list, so none for a valid value.
                issues.invalid(path[i], version, Names.dns1035Label(text))
            } else {
                issues.invalid(path[i], version, "duplicate version")
            }
        }
        if !leniency.allowsUnknownVersions && !Self.hasKnownVersion(webhook) {
            issues.invalid(path, .array(requestedVersions), "must include at least one of \(supportedVersions)")
        }
    }
}

/// Validates a webhook's `clientConfig`.
enum WebhookClientValidation {
    private static let formatHint = "; desired format: https://host[/path]"

    static func check(_ client: JSON, at path: FieldPath, _ issues: inout Issues) {
        if client.has("url") == client.has("service") {
            return issues.required(path, "exactly one of url or service is required")
        }
        if client.has("url") { return validateURL(client[text: "url"], at: path["url"], &issues) }
        validateService(client["service"] ?? [:], at: path["service"], &issues)
    }

    /// Validates a webhook's URL. It is parsed only as far as these checks require.
    private static func validateURL(_ text: String, at path: FieldPath, _ issues: inout Issues) {
        let colon = text.firstIndex(of: ":") ?? text.startIndex
        let scheme = text[..<colon].lowercased()
        var rest = text[colon...].dropFirst(scheme.isEmpty ? 0 : 1)
        if scheme != "https" {
            issues.invalid(path, .string(scheme), "'https' is the only allowed URL scheme\(formatHint)")
        }
        var authority: Substring = ""
        if rest.hasPrefix("//") {
            rest = rest.dropFirst(2)
            authority = rest.prefix { !"/?#".contains($0) }
        }
        let user = authority.lastIndex(of: "@").map { authority[..<$0] }
        let host = user == nil ? authority : authority.split(separator: "@").last ?? ""
        if host.isEmpty { issues.invalid(path, "", "host must be specified\(formatHint)") }
        if let user { issues.invalid(path, .string(String(user)), "user information is not permitted in the URL") }
        let parts = rest.split(separator: "#", maxSplits: 1, omittingEmptySubsequences: false)
        if parts.count == 2, !parts[1].isEmpty {
            issues.invalid(path, .string(String(parts[1])), "fragments are not permitted in the URL")
        }
        let query = (parts.first ?? "").split(separator: "?", maxSplits: 1, omittingEmptySubsequences: false)
        if query.count == 2, !query[1].isEmpty {
            issues.invalid(path, .string(String(query[1])), "query parameters are not permitted in the URL")
        }
    }

    private static func validateService(_ service: JSON, at path: FieldPath, _ issues: inout Issues) {
        for field in ["name", "namespace"] where service[text: field].isEmpty { issues.required(path[field]) }
        let port = service["port"]?.int ?? 443
        if !(1...65535).contains(port) {
            let detail = "port is not valid: must be between 1 and 65535, inclusive"
            issues.invalid(path["port"], .int(port), detail)
        }
        validateServicePath(service[text: "path"], at: path["path"], &issues)
    }

    private static func validateServicePath(_ text: String, at path: FieldPath, _ issues: inout Issues) {
        if text.isEmpty || text == "/" { return }
        if text == "//" { return issues.invalid(path, .string(text), "segment[0] may not be empty") }
        if !text.hasPrefix("/") { issues.invalid(path, .string(text), "must start with a '/'") }
        var trimmedPath = text.dropFirst()
        if trimmedPath.hasSuffix("/") { trimmedPath = trimmedPath.dropLast() }
        for (i, segment) in trimmedPath.split(separator: "/", omittingEmptySubsequences: false).enumerated() {
            if segment.isEmpty {
                issues.invalid(path, .string(text), "segment[\(i)] may not be empty")
                continue
            }
            issues.invalid(path, .string(text), Names.dnsSubdomain(String(segment)).map { "segment[\(i)]: \($0)" })
        }
    }
}
