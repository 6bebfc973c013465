// The audit policy (`--audit-policy-file`, `audit.k8s.io/v1`): decides which requests are recorded, and at which level.
// The first matching rule decides; requests that match no rule are not recorded. No I/O.
import API
import Kinds
import Objects

/// The part of a request that is recorded.
package enum AuditLevel: Int, Sendable, Comparable, CaseIterable {
    case none, metadata, request, requestResponse

    static let names = ["None", "Metadata", "Request", "RequestResponse"]
    package var name: String { Self.names[rawValue] }

    package static func < (one: AuditLevel, other: AuditLevel) -> Bool { one.rawValue < other.rawValue }
}

/// The moments at which an event is written.
package enum AuditStage: String, Sendable, CaseIterable {
    case received = "RequestReceived"
    /// The response has started. Only watches, logs and other streams have this stage.
    case started = "ResponseStarted"
    case complete = "ResponseComplete"
    /// Accepted in policies, and never recorded.
    case panic = "Panic"
}

/// The decision on one request.
package struct AuditDecision: Sendable, Equatable {
    package var level = AuditLevel.none
    /// The stages for which no event is written.
    package var omitted: Set<AuditStage> = []
    package var omitsManagedFields = false
}

package struct AuditPolicy: Sendable {
    /// The error for an invalid policy file. It describes the first invalid field.
    package struct Problem: Error, Equatable, CustomStringConvertible {
        package let description: String
    }

    private struct ResourceGroup: Sendable {
        let group: String
        let resources: [String]
        let names: [String]
    }

    private struct Rule: Sendable {
        let users, groups, verbs, namespaces, paths: [String]
        let resources: [ResourceGroup]
        let decision: AuditDecision
    }

    private let rules: [Rule]
    /// The decision for requests that match no rule.
    private let defaultDecision: AuditDecision

    package init(file: JSON) throws(Problem) {
        guard file.kind == "Policy", file.apiVersion == "audit.k8s.io/v1" else {
            throw Problem(description: "must be a Policy of audit.k8s.io/v1")
        }
        var issues = Issues()
        // Unknown fields are ignored, as in Kubernetes.
        FileShape.auditPolicy.check(file, at: .root, refusesUnknown: false, &issues)
        // The policy's own `omitStages` apply to all rules. The empty path is the top level of the file.
        let policyOmittedStages = Self.omittedStages(file, at: "", &issues)
        let policyOmitsManagedFields = file["omitManagedFields"] == true
        rules = file[list: "rules"].enumerated().map { index, rule in
            Self.parseRule(rule, policyOmittedStages, policyOmitsManagedFields, at: FieldPath("rules")[index], &issues)
        }
        defaultDecision = AuditDecision(omitted: policyOmittedStages, omitsManagedFields: policyOmitsManagedFields)
        if let first = issues.list.first {
            let otherCount = issues.list.count - 1
            throw Problem(
                description: "\(first.field): \(first.message)"
                    + (otherCount > 0 ? " (and \(otherCount) more errors)" : ""))
        }
        if rules.isEmpty { throw Problem(description: "rules: a policy needs at least one") }
    }

    /// The decision of the first matching rule. `isKnown` says whether the request was authenticated.
    package func decision(for request: RequestAttributes, isKnown: Bool) -> AuditDecision {
        rules.first { Self.matches($0, request, isAuthenticated: isKnown) }?.decision ?? defaultDecision
    }
}

// Parsing.
extension AuditPolicy {
    private static func strings(_ json: JSON, _ member: String) -> [String] { json[list: member].compactMap(\.string) }

    private static func omittedStages(_ json: JSON, at path: FieldPath, _ issues: inout Issues) -> Set<AuditStage> {
        Set(
            strings(json, "omitStages").enumerated().compactMap { index, text in
                let stage = AuditStage(rawValue: text)
                if stage == nil {
                    let allowed = AuditStage.allCases.map(\.rawValue).joined(separator: ",")
                    issues.invalid(path["omitStages"][index], .string(text), "allowed stages are \(allowed)")
                }
                return stage
            })
    }

    private static func parseRule(
        _ rule: JSON, _ policyOmittedStages: Set<AuditStage>, _ policyOmitsManagedFields: Bool, at path: FieldPath,
        _ issues: inout Issues
    ) -> Rule {
        func list(_ member: String) -> [String] { strings(rule, member) }
        let level = AuditLevel.names.firstIndex(of: rule[text: "level"]).flatMap(AuditLevel.init(rawValue:))
        if level == nil { issues.requireOneOf(rule, "level", AuditLevel.names, at: path) }
        let paths = list("nonResourceURLs")
        let namespaces = list("namespaces")
        for (index, url) in paths.enumerated() {
            validateNonResourceURL(url, at: path["nonResourceURLs"][index], &issues)
        }
        let resources = rule[list: "resources"].enumerated().map { index, group in
            parseResourceGroup(group, at: path["resources"][index], &issues)
        }
        if !paths.isEmpty && !(resources.isEmpty && namespaces.isEmpty) {
            issues.invalid(
                path["nonResourceURLs"], rule["nonResourceURLs"],
                "rules cannot apply to both regular resources and non-resource URLs")
        }
        let omitted = policyOmittedStages.union(omittedStages(rule, at: path, &issues))
        return Rule(
            users: list("users"), groups: list("userGroups"), verbs: list("verbs"), namespaces: namespaces,
            paths: paths, resources: resources,
            decision: AuditDecision(
                level: level ?? .none, omitted: omitted,
                omitsManagedFields: rule["omitManagedFields"]?.bool ?? policyOmitsManagedFields))
    }

    private static func validateNonResourceURL(_ url: String, at path: FieldPath, _ issues: inout Issues) {
        if url == "*" { return }
        if !url.hasPrefix("/") {
            issues.invalid(path, .string(url), "non-resource URL rules must begin with a '/' character")
        }
        if url.dropLast().contains("*") {
            issues.invalid(path, .string(url), "non-resource URL wildcards '*' must be the final character of the rule")
        }
    }

    private static func parseResourceGroup(_ json: JSON, at path: FieldPath, _ issues: inout Issues) -> ResourceGroup {
        let group = json[text: "group"]
        // `invalid` records one issue for each problem that `dnsSubdomain` returns, so none for a valid group.
        if !group.isEmpty && group != "*" { issues.invalid(path["group"], .string(group), Names.dnsSubdomain(group)) }
        let resources = strings(json, "resources")
        let names = strings(json, "resourceNames")
        if resources.isEmpty && !names.isEmpty {
            issues.invalid(
                path["resourceNames"], json["resourceNames"], "using resourceNames requires at least one resource")
        }
        return ResourceGroup(group: group, resources: resources, names: names)
    }
}

// Matching.
extension AuditPolicy {
    private static func matches(_ rule: Rule, _ request: RequestAttributes, isAuthenticated: Bool) -> Bool {
        if !rule.users.isEmpty && !(isAuthenticated && rule.users.contains(request.user.name)) { return false }
        if !rule.groups.isEmpty && !(isAuthenticated && request.user.groups.contains(where: rule.groups.contains)) {
            return false
        }
        if !rule.verbs.isEmpty && !rule.verbs.contains(request.verb) { return false }
        if !rule.namespaces.isEmpty || !rule.resources.isEmpty {
            guard request.isResourceRequest,
                rule.namespaces.isEmpty || rule.namespaces.contains(request.namespace)
            else { return false }
            return rule.resources.isEmpty || rule.resources.contains { matches($0, request) }
        }
        if rule.paths.isEmpty { return true }
        return !request.isResourceRequest
            && rule.paths.contains { path in
                path == "*" || path == request.path || (path.hasSuffix("*") && request.path.hasPrefix(path.dropLast()))
            }
    }

    private static func matches(_ group: ResourceGroup, _ request: RequestAttributes) -> Bool {
        guard group.group == request.group || group.group == "*" else { return false }
        if group.resources.isEmpty { return true }
        guard group.names.isEmpty || group.names.contains(request.name) else { return false }
        let subresource = request.subresource
        return group.resources.contains { pattern in
            if pattern == "*" { return true }
            if subresource.isEmpty { return pattern == request.resource || pattern == "\(request.resource)/*" }
            return ["\(request.resource)/\(subresource)", "*/\(subresource)", "\(request.resource)/*"].contains(pattern)
        }
    }
}
