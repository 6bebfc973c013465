// RBAC's protection against privilege escalation: the author of a role or binding must already hold every permission in
// it, or have the verb `escalate` (for roles) or `bind` (for bindings).
import API
import Objects

package struct Escalation: Sendable {
    package let authorizer: Authorizer

    package init(authorizer: Authorizer) {
        self.authorizer = authorizer
    }

    /// Checks a create or update of a role or binding; other requests pass.
    package func check(_ write: WriteRequest, reader: any ObjectReader) throws(StatusError) {
        let request = write.attributes
        guard request.group == "rbac.authorization.k8s.io", request.subresource.isEmpty, write.operation != .delete
        else { return }
        if request.user.groups.contains("system:masters") { return }
        switch request.resource {
        case "roles", "clusterroles": try role(write, reader)
        case "rolebindings", "clusterrolebindings": try binding(write, reader)
        default: return
        }
    }

    /// All permissions, because a role with an aggregation rule may come to hold any.
    private static let everything = [
        PolicyRule(verbs: ["*"], groups: ["*"], resources: ["*"]), PolicyRule(verbs: ["*"], urls: ["*"])
    ]

    /// Checks every change of a role, even of labels alone, because labels make other roles aggregate its rules.
    private func role(_ write: WriteRequest, _ reader: any ObjectReader) throws(StatusError) {
        let request = write.attributes
        if isAllowed(write, verb: "escalate", resource: request.resource, name: request.name, reader) { return }
        if Self.isForCollectorOnly(write) { return }
        try hold(RoleIndex.rules(write.object), write, reader)
        guard Self.isAggregated(write.object) || write.old.map(Self.isAggregated) == true else { return }
        if missing(Self.everything, write, reader).rules.isEmpty { return }
        throw write.forbidden("must have cluster-admin privileges to use the aggregationRule")
    }

    private static func isAggregated(_ role: JSON) -> Bool {
        !(role["aggregationRule", "clusterRoleSelectors"]?.elements ?? []).isEmpty
    }

    /// Whether an update changes only the fields that the garbage collector writes.
    private static func isForCollectorOnly(_ write: WriteRequest) -> Bool {
        guard let old = write.old else { return false }
        return comparable(old) == comparable(write.object)
    }

    /// The object without the fields that the garbage collector or the server writes, and without empty ones.
    private static func comparable(_ object: JSON) -> JSON {
        let ignored: Set<String> = [
            "ownerReferences", "finalizers", "selfLink", "managedFields", "resourceVersion", "generation"
        ]
        func kept(_ tree: JSON?, without names: Set<String>) -> JSON {
            let members = (tree?.object?.members ?? []).filter {
                !names.contains($0.key) && $0.value != .null && $0.value != [:] && $0.value != []
            }
            return .object(JSONObject(uniqueMembers: members))
        }
        var rest = kept(object, without: ["kind", "apiVersion"])
        rest["metadata"] = kept(object["metadata"], without: ignored)
        return rest
    }

    private func binding(_ write: WriteRequest, _ reader: any ObjectReader) throws(StatusError) {
        if Self.isForCollectorOnly(write) { return }
        let reference = write.object["roleRef"] ?? [:]
        let name = reference["name"]?.string ?? ""
        let resource: GroupVersionResource = reference.kind == "Role" ? .roles : .clusterRoles
        if isAllowed(write, verb: "bind", resource: resource.resource, name: name, reader) { return }
        guard
            let role = reader.get(
                resource, namespace: reference.kind == "Role" ? write.attributes.namespace : nil, name: name)
        else {
            throw Status.notFound(resource, name)
        }
        try hold(RoleIndex.rules(role), write, reader)
    }

    private func isAllowed(
        _ write: WriteRequest, verb: String, resource: String, name: String, _ reader: any ObjectReader
    ) -> Bool {
        var request = write.attributes
        request.verb = verb
        request.resource = resource
        request.name = name
        if resource == "clusterroles" && write.attributes.resource != "rolebindings" { request.namespace = "" }
        return authorizer.authorize(request, reader: reader).outcome == .allowed
    }

    private func missing(
        _ wanted: [PolicyRule], _ write: WriteRequest, _ reader: any ObjectReader
    ) -> (rules: [PolicyRule], errors: [String]) {
        let (owned, errors) = authorizer.roles.rules(
            for: write.attributes.user, namespace: write.attributes.namespace, reader: reader)
        return (PolicyRule.missing(wanted, owned: owned), errors)
    }

    /// Throws Forbidden unless the author of the write already holds all the `wanted` permissions.
    private func hold(_ wanted: [PolicyRule], _ write: WriteRequest, _ reader: any ObjectReader) throws(StatusError) {
        let user = write.attributes.user
        let lacking = missing(wanted, write, reader)
        if lacking.rules.isEmpty { return }
        let lines = Set(PolicyRule.compact(lacking.rules).map(\.description)).sorted()
        let groups = user.groups.map { Go.quote($0) }.joined(separator: " ")
        var text =
            "user \(Go.quote(user.name)) (groups=[\(groups)]) is attempting to grant "
            + "RBAC permissions not currently held:\n"
            + lines.joined(separator: "\n")
        if !lacking.errors.isEmpty {
            text += "; resolution errors: [\(lacking.errors.map { Go.quote($0) }.joined(separator: " "))]"
        }
        throw write.forbidden(text)
    }
}
