// Decides which requests a webhook or policy applies to, by operations, groups, versions, resources, scope, and the
// labels of the object and its namespace. No I/O.
import API
import Objects

/// The part of a request that rules look at.
package struct RequestShape: Sendable, Hashable {
    package var operation: WriteRequest.Operation
    package var resource: GroupVersionResource
    package var subresource: String
    package var isInNamespace: Bool

    package init(
        _ operation: WriteRequest.Operation, _ resource: GroupVersionResource, subresource: String = "",
        isInNamespace: Bool
    ) {
        self.operation = operation
        self.resource = resource
        self.subresource = subresource
        self.isInNamespace = isInNamespace
    }
}

/// The resource and kind in which a webhook or policy receives an object: the request's own, or another version.
package struct MatchedKind: Sendable, Hashable {
    package var resource: GroupVersionResource
    package var kind: GroupVersionKind
}

/// An element of `rules`, `resourceRules` or `excludeResourceRules`.
package struct AdmissionRule: Sendable {
    private let operations: Set<String>
    private let groups: Set<String>
    private let versions: Set<String>
    private let resources: [(name: Substring, subresource: Substring)]
    private let scope: String
    /// The object names that the rule matches; empty for all names.
    private let names: Set<String>

    package init(_ json: JSON) {
        func strings(_ member: String) -> [String] { (json[member]?.elements ?? []).compactMap(\.string) }
        operations = Set(strings("operations"))
        groups = Set(strings("apiGroups"))
        versions = Set(strings("apiVersions"))
        resources = strings("resources").map { text in
            let parts = text.split(byte: "/", maxSplits: 1, omittingEmptySubsequences: false)
            return (parts[0], parts.count == 2 ? parts[1] : "")
        }
        scope = json["scope"]?.string ?? "*"
        names = Set(strings("resourceNames"))
    }

    /// Whether the rule matches the request, taken as one for `resource`: its own resource or an equivalent one.
    package func matches(_ request: RequestShape, as resource: GroupVersionResource) -> Bool {
        let isClusterScoped = !request.isInNamespace || resource == .namespaces
        if (scope == "Namespaced" && isClusterScoped) || (scope == "Cluster" && !isClusterScoped) { return false }
        return Self.includes(operations, request.operation.rawValue) && Self.includes(groups, resource.group)
            && Self.includes(versions, resource.version)
            && resources.contains { rule in
                (rule.name == "*" || rule.name == resource.resource)
                    && (rule.subresource == "*" || rule.subresource == request.subresource)
            }
    }

    func matchesName(_ name: String) -> Bool { names.isEmpty || names.contains(name) }

    private static func includes(_ list: Set<String>, _ value: String) -> Bool {
        list.contains("*") || list.contains(value)
    }
}

/// `matchConstraints` and `matchResources` of policies, and the equivalent members of webhooks.
package struct MatchCriteria: Sendable {
    private let rules: [AdmissionRule]
    private let excluded: [AdmissionRule]
    /// Whether a rule for another version or group of the same objects matches too (`matchPolicy: Equivalent`).
    private let matchesEquivalent: Bool
    /// Whether an empty list of rules matches every request, as for a binding. For a webhook it matches none.
    private let emptyRulesMatchAll: Bool
    private let namespaceSelector: Result<LabelSelector, StatusError>
    private let objectSelector: Result<LabelSelector, StatusError>

    package init(webhook json: JSON) { self.init(json, rules: "rules", emptyRulesMatchAll: false) }

    package init(policy json: JSON) { self.init(json, rules: "resourceRules", emptyRulesMatchAll: true) }

    private init(_ json: JSON, rules name: String, emptyRulesMatchAll: Bool) {
        rules = (json[name]?.elements ?? []).map(AdmissionRule.init)
        excluded = (json["excludeResourceRules"]?.elements ?? []).map(AdmissionRule.init)
        matchesEquivalent = json["matchPolicy"]?.string != "Exact"
        self.emptyRulesMatchAll = emptyRulesMatchAll
        namespaceSelector = Self.selector(json["namespaceSelector"])
        objectSelector = Self.selector(json["objectSelector"])
    }

    private static func selector(_ json: JSON?) -> Result<LabelSelector, StatusError> {
        do throws(StatusError) { return .success(try LabelSelector(object: json ?? [:])) } catch {
            return .failure(Status.internalError(error.message))
        }
    }

    /// Matches a request against the rules, ignoring selectors; nil if it does not match. A nil `name` matches any
    /// name.
    package func match(_ request: RequestShape, name: String?, _ schema: SchemaTable) -> MatchedKind? {
        if let name, firstMatch(excluded, request, name: name, schema) != nil { return nil }
        if rules.isEmpty && emptyRulesMatchAll { return Self.kind(of: request.resource, request, schema) }
        return firstMatch(rules, request, name: name, schema)
    }

    private func firstMatch(
        _ rules: [AdmissionRule], _ request: RequestShape, name: String?, _ schema: SchemaTable
    ) -> MatchedKind? {
        func ruleMatches(_ rule: AdmissionRule, _ resource: GroupVersionResource) -> Bool {
            rule.matches(request, as: resource) && (name.map(rule.matchesName) ?? true)
        }
        if rules.contains(where: { ruleMatches($0, request.resource) }) {
            return Self.kind(of: request.resource, request, schema)
        }
        guard matchesEquivalent, !rules.isEmpty else { return nil }
        let equivalentResources = schema.equivalents(of: request.resource)
        for rule in rules {
            if let other = equivalentResources.first(where: { ruleMatches(rule, $0) }) {
                return Self.kind(of: other, request, schema)
            }
        }
        return nil
    }

    private static func kind(
        of name: GroupVersionResource, _ request: RequestShape, _ schema: SchemaTable
    ) -> MatchedKind? {
        guard let resource = schema.resource(name) else { return nil }
        return MatchedKind(resource: name, kind: resource.subresource(request.subresource)?.kind ?? resource.kind)
    }

    /// Whether the labels of the object and its namespace match. Throws when the namespace does not exist.
    func matchesSelectors(_ subject: AdmissionSubject, _ reader: any ObjectReader) throws(StatusError) -> Bool {
        let objectSelector = try objectSelector.get()
        if !objectSelector.isEverything {
            let versions = [subject.object, subject.old].filter { !$0.isNull }
            guard versions.contains(where: { objectSelector.matches($0["metadata", "labels"]) }) else { return false }
        }
        let namespaceSelector = try namespaceSelector.get()
        let isNamespace = subject.resource.resource == "namespaces"
        if namespaceSelector.isEverything || (subject.namespace.isEmpty && !isNamespace) { return true }
        if isNamespace && subject.subresource.isEmpty && [.create, .update].contains(subject.operation) {
            return namespaceSelector.matches(subject.object["metadata", "labels"])
        }
        guard let namespace = reader.get(.namespaces, namespace: nil, name: subject.namespace) else {
            throw Status.notFound(.namespaces, subject.namespace)
        }
        return namespaceSelector.matches(namespace["metadata", "labels"])
    }
}

extension SchemaTable {
    /// Other served versions and groups of the same stored objects.
    func equivalents(of resource: GroupVersionResource) -> [GroupVersionResource] {
        let stored = resource.stored
        return served.map(\.resource).filter { $0 != resource && $0.stored == stored }
    }
}
