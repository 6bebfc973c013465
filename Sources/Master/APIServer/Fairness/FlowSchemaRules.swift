// The matching rules of a FlowSchema, compiled once from the stored object. Every request is matched against them, so
// matching allocates no strings. No I/O.
import API
import Objects

/// A list of words; a single `*` stands for all words.
struct FlowWords: Sendable {
    private let isEvery: Bool
    private let words: [String]

    init(_ list: [JSON]) {
        words = list.compactMap(\.string)
        isEvery = words == ["*"]
    }

    func contains(_ word: String) -> Bool { isEvery || words.contains(word) }
}

final class FlowSchemaRules: Sendable {
    /// The attribute by which requests of one schema are divided into flows.
    enum Distinguisher: Sendable { case none, user, namespace }

    private struct Subject: Sendable {
        enum Kind: Sendable { case everybody, user, group, accounts }
        let kind: Kind
        /// The user or group name. For `.accounts`, the prefix `system:serviceaccount:NAMESPACE:`.
        let text: String
    }

    private struct ResourceRule: Sendable {
        let verbs, groups, resources, namespaces: FlowWords
        let coversCluster: Bool
    }

    private struct PathRule: Sendable {
        let verbs: FlowWords
        let paths: [String]
    }

    private struct Rule: Sendable {
        let subjects: [Subject]
        let resources: [ResourceRule]
        let paths: [PathRule]
    }

    let name: String
    let uid: String
    let level: String
    let precedence: Int64
    let distinguisher: Distinguisher
    private let rules: [Rule]

    init(_ schema: JSON) {
        let spec = schema["spec"] ?? [:]
        name = schema.name
        uid = schema.uid
        level = spec["priorityLevelConfiguration", "name"]?.string ?? ""
        precedence = spec["matchingPrecedence"]?.int ?? 1000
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
            resources: rule[list: "resourceRules"].map { given in
                ResourceRule(
                    verbs: FlowWords(given[list: "verbs"]), groups: FlowWords(given[list: "apiGroups"]),
                    resources: FlowWords(given[list: "resources"]), namespaces: FlowWords(given[list: "namespaces"]),
                    coversCluster: given["clusterScope"] == true)
            },
            paths: rule[list: "nonResourceRules"].map { given in
                PathRule(
                    verbs: FlowWords(given[list: "verbs"]),
                    paths: given[list: "nonResourceURLs"].compactMap(\.string))
            })
    }

    private static func subject(_ subject: JSON) -> Subject? {
        switch subject.kind {
        case "User":
            let name = subject["user", "name"]?.string ?? ""
            return Subject(kind: name == "*" ? .everybody : .user, text: name)
        case "Group":
            let name = subject["group", "name"]?.string ?? ""
            return Subject(kind: name == "*" ? .everybody : .group, text: name)
        case "ServiceAccount":
            let name = subject["serviceAccount", "name"]?.string ?? ""
            let start = "system:serviceaccount:\(subject["serviceAccount", "namespace"]?.string ?? ""):"
            return name == "*" ? Subject(kind: .accounts, text: start) : Subject(kind: .user, text: start + name)
        default: return nil
        }
    }

    /// Whether any request of the user can match.
    func concerns(_ user: UserInfo) -> Bool { rules.contains { Self.matches($0.subjects, user) } }

    /// Whether the request matches this FlowSchema. `resource` includes the subresource, as in `pods/status`.
    func matches(_ request: RequestAttributes, _ resource: String) -> Bool {
        for rule in rules where Self.matches(rule.subjects, request.user) {
            let isTaken =
                request.isResourceRequest
                ? rule.resources.contains { Self.matches($0, request, resource) }
                : rule.paths.contains { Self.matches($0, request) }
            if isTaken { return true }
        }
        return false
    }

    private static func matches(_ subjects: [Subject], _ user: UserInfo) -> Bool {
        for subject in subjects {
            switch subject.kind {
            case .everybody: return true
            case .user: if user.name == subject.text { return true }
            case .group: if user.groups.contains(subject.text) { return true }
            case .accounts: if user.name.hasPrefix(subject.text) { return true }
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
