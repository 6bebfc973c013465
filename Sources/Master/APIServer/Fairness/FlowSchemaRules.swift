// The matching rules of a FlowSchema, compiled once from the stored object. Every request is matched against them, so
// matching allocates no strings. No I/O.
import API
import Objects

/// The verbs, API groups, resources or namespaces of a rule. A single `*` matches all.
struct WildcardList: Sendable {
    private let isWildcard: Bool
    private let values: [String]

    init(_ list: [JSON]) {
        values = list.compactMap(\.string)
        isWildcard = values == ["*"]
    }

    func contains(_ value: String) -> Bool { isWildcard || values.contains(value) }
}

final class FlowSchemaRules: Sendable {
    /// The attribute by which requests of one schema are divided into flows.
    enum Distinguisher: Sendable { case none, user, namespace }

    private struct Subject: Sendable {
        enum Kind: Sendable { case anyone, user, group, namespaceServiceAccounts }
        let kind: Kind
        /// The user or group name. For `.namespaceServiceAccounts`, the prefix `system:serviceaccount:NAMESPACE:`.
        let text: String
    }

    private struct ResourceRule: Sendable {
        let verbs, groups, resources, namespaces: WildcardList
        let coversCluster: Bool
    }

    private struct PathRule: Sendable {
        let verbs: WildcardList
        let paths: [String]
    }

    private struct Rule: Sendable {
        let subjects: [Subject]
        let resources: [ResourceRule]
        let paths: [PathRule]
    }

    private static let defaultPrecedence: Int64 = 1000

    let name: String
    let uid: String
    /// The name of the PriorityLevelConfiguration.
    let level: String
    let precedence: Int64
    let distinguisher: Distinguisher
    private let rules: [Rule]

    init(_ schema: JSON) {
        let spec = schema["spec"] ?? [:]
        name = schema.name
        uid = schema.uid
        level = spec["priorityLevelConfiguration", "name"]?.string ?? ""
        precedence = spec["matchingPrecedence"]?.int ?? Self.defaultPrecedence
        switch spec["distinguisherMethod", "type"]?.string {
        case "ByUser": distinguisher = .user
        case "ByNamespace": distinguisher = .namespace
        default: distinguisher = .none
        }
        rules = spec[list: "rules"].map(Self.rule)
    }

    private static func rule(_ rule: JSON) -> Rule {
        Rule(
            subjects: rule[list: "subjects"].compactMap(subject),
            resources: rule[list: "resourceRules"].map { entry in
                ResourceRule(
                    verbs: WildcardList(entry[list: "verbs"]), groups: WildcardList(entry[list: "apiGroups"]),
                    resources: WildcardList(entry[list: "resources"]),
                    namespaces: WildcardList(entry[list: "namespaces"]),
                    coversCluster: entry["clusterScope"] == true)
            },
            paths: rule[list: "nonResourceRules"].map { entry in
                PathRule(
                    verbs: WildcardList(entry[list: "verbs"]),
                    paths: entry[list: "nonResourceURLs"].compactMap(\.string))
            })
    }

    private static func subject(_ subject: JSON) -> Subject? {
        switch subject.kind {
        case "User":
            let name = subject["user", "name"]?.string ?? ""
            return Subject(kind: name == "*" ? .anyone : .user, text: name)
        case "Group":
            let name = subject["group", "name"]?.string ?? ""
            return Subject(kind: name == "*" ? .anyone : .group, text: name)
        case "ServiceAccount":
            let name = subject["serviceAccount", "name"]?.string ?? ""
            let prefix = "system:serviceaccount:\(subject["serviceAccount", "namespace"]?.string ?? ""):"
            return name == "*"
                ? Subject(kind: .namespaceServiceAccounts, text: prefix) : Subject(kind: .user, text: prefix + name)
        default: return nil
        }
    }

    /// Whether any request of the user can match.
    func mayMatch(_ user: UserInfo) -> Bool { rules.contains { Self.matches($0.subjects, user) } }

    /// Whether the request matches this FlowSchema. `resource` includes the subresource, as in `pods/status`.
    func matches(_ request: RequestAttributes, _ resource: String) -> Bool {
        for rule in rules where Self.matches(rule.subjects, request.user) {
            let isMatch =
                request.isResourceRequest
                ? rule.resources.contains { Self.matches($0, request, resource) }
                : rule.paths.contains { Self.matches($0, request) }
            if isMatch { return true }
        }
        return false
    }

    private static func matches(_ subjects: [Subject], _ user: UserInfo) -> Bool {
        for subject in subjects {
            switch subject.kind {
            case .anyone: return true
            case .user: if user.name == subject.text { return true }
            case .group: if user.groups.contains(subject.text) { return true }
            case .namespaceServiceAccounts: if user.name.hasPrefix(subject.text) { return true }
            }
        }
        return false
    }

    private static func matches(_ rule: ResourceRule, _ request: RequestAttributes, _ resource: String) -> Bool {
        guard rule.verbs.contains(request.verb), rule.resources.contains(resource), rule.groups.contains(request.group)
        else { return false }
        return request.namespace.isEmpty ? rule.coversCluster : rule.namespaces.contains(request.namespace)
    }

    /// A path matches everything below it, with or without `/*`.
    private static func matches(_ rule: PathRule, _ attributes: RequestAttributes) -> Bool {
        guard rule.verbs.contains(attributes.verb) else { return false }
        return rule.paths.contains { path in
            if path == "*" || path == attributes.path { return true }
            let stem = path.hasSuffix("/*") ? path.dropLast(2) : path.hasSuffix("/") ? path.dropLast() : path[...]
            return attributes.path.utf8.count > stem.utf8.count && attributes.path.hasPrefix(stem)
                && attributes.path.utf8.dropFirst(stem.utf8.count).first == UInt8(ascii: "/")
        }
    }

    /// The text that identifies the request's flow within the schema.
    func flow(of attributes: RequestAttributes) -> String {
        switch distinguisher {
        case .none: ""
        case .user: attributes.user.name
        case .namespace: attributes.namespace
        }
    }
}
