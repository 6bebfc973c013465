// Validation of MutatingWebhookConfigurations and ValidatingWebhookConfigurations, with Kubernetes' messages. An update
// may keep values that older versions allowed.
import API
import Objects

struct WebhookConfigurationKind: StoredKind {
    /// The checks that are relaxed for an update, because the stored object already violates them or the fields are
    /// unchanged.
    private struct Leniency {
        var allowsSideEffects = false
        var allowsUnknownVersions = false
        var allowsDoubledNames = false
        var skipsConditions = false
        var skipsSelectors = false
    }

    private static let sideEffects = ["None", "NoneOnDryRun"]
    private static let allSideEffects = ["None", "NoneOnDryRun", "Some", "Unknown"]
    private static let versions = ["v1", "v1beta1"]
    private static let selectors = ["namespaceSelector", "objectSelector"]
    private let isMutating: Bool

    init(isMutating: Bool) { self.isMutating = isMutating }

    var isNamespaced: Bool { false }
    func requiresQualifiedFinalizers(of object: JSON) -> Bool { false }
    var hasGeneration: Bool { true }
    var allowsUnconditionalUpdate: Bool { false }
    func warnings(_ write: WriteRequest) -> [String] { AdmissionRuleValidation.warnings(write.object) }

    func check(_ object: JSON, _ issues: inout Issues) { check(object, Leniency(), &issues) }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        let before = old[list: "webhooks"]
        let after = new[list: "webhooks"]
        var leniency = Leniency()
        leniency.allowsSideEffects = !before.allSatisfy { Self.sideEffects.contains($0[text: "sideEffects"]) }
        leniency.allowsUnknownVersions = before.contains { !Self.hasKnownVersion($0) }
        leniency.allowsDoubledNames = Set(before.map { $0[text: "name"] }).count < before.count
        leniency.skipsConditions =
            before.count == after.count
            && zip(before, after).allSatisfy { $0[list: "matchConditions"] == $1[list: "matchConditions"] }
        leniency.skipsSelectors = before.contains { webhook in
            !Self.selectors.allSatisfy { Selectors.isWellFormed(webhook[$0]) }
        }
        check(new, leniency, &issues)
    }

    private static func hasKnownVersion(_ webhook: JSON) -> Bool {
        let given = webhook[list: "admissionReviewVersions"]
        return given.isEmpty || given.contains { versions.contains($0.string ?? "") }
    }

    private func check(_ object: JSON, _ leniency: Leniency, _ issues: inout Issues) {
        var names: Set<String> = []
        for (i, webhook) in object[list: "webhooks"].enumerated() {
            let path = FieldPath("webhooks")[i]
            self.webhook(webhook, leniency, at: path, &issues)
            reviewVersions(webhook, leniency, at: path["admissionReviewVersions"], &issues)
            let name = webhook[text: "name"]
            if !leniency.allowsDoubledNames && !name.isEmpty && !names.insert(name).inserted {
                issues.duplicate(path["name"], .string(name))
            }
        }
    }

    private func webhook(_ webhook: JSON, _ leniency: Leniency, at path: FieldPath, _ issues: inout Issues) {
        name(webhook[text: "name"], at: path["name"], &issues)
        for (i, rule) in webhook[list: "rules"].enumerated() {
            AdmissionRuleValidation.rule(rule, at: path["rules"][i], &issues)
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
            let text = "the timeout value must be between 1 and 30 seconds"
            issues.invalid(path["timeoutSeconds"], .int(seconds), text)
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
        AdmissionRuleValidation.conditions(
            webhook[list: "matchConditions"], hasParams: false, at: path["matchConditions"], &issues)
    }

    private func name(_ name: String, at path: FieldPath, _ issues: inout Issues) {
        if name.isEmpty { return issues.required(path) }
        let problems = Names.dnsSubdomain(name)
        if !problems.isEmpty { return issues.invalid(path, .string(name), problems.joined(separator: ",")) }
        if name.split(separator: ".").count < 3 {
            let text = "should be a domain with at least three segments separated by dots"
            issues.invalid(path, .string(name), text)
        }
    }

    private func reviewVersions(
        _ webhook: JSON, _ leniency: Leniency, at path: FieldPath, _ issues: inout Issues
    ) {
        let given = webhook[list: "admissionReviewVersions"]
        let known = Self.versions.joined(separator: ", ")
        if given.isEmpty { return issues.required(path, "must specify one of \(known)") }
        var seen: Set<String> = []
        for (i, version) in given.enumerated() {
            let text = version.string ?? ""
            if seen.insert(text).inserted {
                issues.invalid(path[i], version, Names.dns1035Label(text))
            } else {
                issues.invalid(path[i], version, "duplicate version")
            }
        }
        if !leniency.allowsUnknownVersions && !Self.hasKnownVersion(webhook) {
            issues.invalid(path, .array(given), "must include at least one of \(known)")
        }
    }
}

/// Validates a webhook's `clientConfig`.
enum WebhookClientValidation {
    private static let form = "; desired format: https://host[/path]"

    static func check(_ client: JSON, at path: FieldPath, _ issues: inout Issues) {
        if client.has("url") == client.has("service") {
            return issues.required(path, "exactly one of url or service is required")
        }
        if client.has("url") { return url(client[text: "url"], at: path["url"], &issues) }
        service(client["service"] ?? [:], at: path["service"], &issues)
    }

    /// Validates a webhook's URL. It is parsed only as far as these checks require.
    private static func url(_ text: String, at path: FieldPath, _ issues: inout Issues) {
        let colon = text.firstIndex(of: ":") ?? text.startIndex
        let scheme = text[..<colon].lowercased()
        var rest = text[colon...].dropFirst(scheme.isEmpty ? 0 : 1)
        if scheme != "https" {
            issues.invalid(path, .string(scheme), "'https' is the only allowed URL scheme\(form)")
        }
        var authority: Substring = ""
        if rest.hasPrefix("//") {
            rest = rest.dropFirst(2)
            authority = rest.prefix { !"/?#".contains($0) }
        }
        let user = authority.lastIndex(of: "@").map { authority[..<$0] }
        let host = user == nil ? authority : authority.split(separator: "@").last ?? ""
        if host.isEmpty { issues.invalid(path, "", "host must be specified\(form)") }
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

    private static func service(_ service: JSON, at path: FieldPath, _ issues: inout Issues) {
        for member in ["name", "namespace"] where service[text: member].isEmpty { issues.required(path[member]) }
        let port = service["port"]?.int ?? 443
        if !(1...65535).contains(port) {
            let text = "port is not valid: must be between 1 and 65535, inclusive"
            issues.invalid(path["port"], .int(port), text)
        }
        self.path(service[text: "path"], at: path["path"], &issues)
    }

    private static func path(_ text: String, at path: FieldPath, _ issues: inout Issues) {
        if text.isEmpty || text == "/" { return }
        if text == "//" { return issues.invalid(path, .string(text), "segment[0] may not be empty") }
        if !text.hasPrefix("/") { issues.invalid(path, .string(text), "must start with a '/'") }
        var checked = text.dropFirst()
        if checked.hasSuffix("/") { checked = checked.dropLast() }
        for (i, step) in checked.split(separator: "/", omittingEmptySubsequences: false).enumerated() {
            if step.isEmpty {
                issues.invalid(path, .string(text), "segment[\(i)] may not be empty")
                continue
            }
            issues.invalid(path, .string(text), Names.dnsSubdomain(String(step)).map { "segment[\(i)]: \($0)" })
        }
    }
}
