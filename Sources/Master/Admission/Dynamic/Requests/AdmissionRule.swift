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

    package init(_ tree: JSON) {
        func texts(_ member: String) -> [String] { (tree[member]?.elements ?? []).compactMap(\.string) }
        operations = Set(texts("operations"))
        groups = Set(texts("apiGroups"))
        versions = Set(texts("apiVersions"))
        resources = texts("resources").map { text in
            let parts = text.split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false)
            return (parts[0], parts.count == 2 ? parts[1] : "")
        }
        scope = tree["scope"]?.string ?? "*"
        names = Set(texts("resourceNames"))
    }

    package func matches(_ request: RequestShape, as resource: GroupVersionResource) -> Bool {
        let isClusterScoped = !request.isInNamespace || resource == .namespaces
        if scope == "Namespaced" && isClusterScoped || scope == "Cluster" && !isClusterScoped { return false }
        return Self.has(operations, request.operation.rawValue) && Self.has(groups, resource.group)
            && Self.has(versions, resource.version)
            && resources.contains { rule in
                (rule.name == "*" || rule.name == resource.resource)
                    && (rule.subresource == "*" || rule.subresource == request.subresource)
            }
    }

    func concerns(_ name: String) -> Bool { names.isEmpty || names.contains(name) }

    private static func has(_ list: Set<String>, _ value: String) -> Bool { list.contains("*") || list.contains(value) }
}

/// `matchConstraints` and `matchResources` of policies, and the equivalent members of webhooks.
package struct MatchCriteria: Sendable {
    private let rules: [AdmissionRule]
    private let excluded: [AdmissionRule]
    private let matchesEquivalent: Bool
    /// Whether an empty list of rules matches every request, as for a binding. For a webhook it matches none.
    private let isForAllWithoutRules: Bool
    private let namespaces: Result<LabelSelector, StatusError>
    private let objects: Result<LabelSelector, StatusError>

    package init(webhook tree: JSON) { self.init(tree, rules: "rules", isForAllWithoutRules: false) }

    package init(policy tree: JSON) { self.init(tree, rules: "resourceRules", isForAllWithoutRules: true) }

    private init(_ tree: JSON, rules name: String, isForAllWithoutRules: Bool) {
        rules = (tree[name]?.elements ?? []).map(AdmissionRule.init)
        excluded = (tree["excludeResourceRules"]?.elements ?? []).map(AdmissionRule.init)
        matchesEquivalent = tree["matchPolicy"]?.string != "Exact"
        self.isForAllWithoutRules = isForAllWithoutRules
        namespaces = Self.selector(tree["namespaceSelector"])
        objects = Self.selector(tree["objectSelector"])
    }

    private static func selector(_ tree: JSON?) -> Result<LabelSelector, StatusError> {
        do throws(StatusError) { return .success(try LabelSelector(object: tree ?? [:])) } catch {
            return .failure(Status.internalError(error.message))
        }
    }

    /// Matches a request against the rules, ignoring selectors; nil if it does not match. A nil `name` matches any
    /// name.
    package func match(_ request: RequestShape, name: String?, _ schema: SchemaTable) -> MatchedKind? {
        if let name, find(excluded, request, name: name, schema) != nil { return nil }
        if rules.isEmpty && isForAllWithoutRules { return Self.kind(of: request.resource, request, schema) }
        return find(rules, request, name: name, schema)
    }

    private func find(
        _ rules: [AdmissionRule], _ request: RequestShape, name: String?, _ schema: SchemaTable
    ) -> MatchedKind? {
        func fits(_ rule: AdmissionRule, _ resource: GroupVersionResource) -> Bool {
            rule.matches(request, as: resource) && (name.map(rule.concerns) ?? true)
        }
        if rules.contains(where: { fits($0, request.resource) }) {
            return Self.kind(of: request.resource, request, schema)
        }
        guard matchesEquivalent, !rules.isEmpty else { return nil }
        let others = schema.equivalents(of: request.resource)
        for rule in rules {
            if let other = others.first(where: { fits(rule, $0) }) { return Self.kind(of: other, request, schema) }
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
    func selects(_ subject: AdmissionSubject, _ reader: any ObjectReader) throws(StatusError) -> Bool {
        let objects = try objects.get()
        if !objects.isEverything {
            let trees = [subject.object, subject.old].filter { !$0.isNull }
            guard trees.contains(where: { objects.matches($0["metadata", "labels"]) }) else { return false }
        }
        let namespaces = try namespaces.get()
        let isNamespace = subject.resource.resource == "namespaces"
        if namespaces.isEverything || subject.namespace.isEmpty && !isNamespace { return true }
        if isNamespace && subject.subresource.isEmpty && [.create, .update].contains(subject.operation) {
            return namespaces.matches(subject.object["metadata", "labels"])
        }
        guard let namespace = reader.get(.namespaces, namespace: nil, name: subject.namespace) else {
            throw Status.notFound(.namespaces, subject.namespace)
        }
        return namespaces.matches(namespace["metadata", "labels"])
    }
}

extension SchemaTable {
    /// Other served versions and groups of the same stored objects.
    func equivalents(of resource: GroupVersionResource) -> [GroupVersionResource] {
        let stored = resource.stored
        return served.map(\.resource).filter { $0 != resource && $0.stored == stored }
    }
}
