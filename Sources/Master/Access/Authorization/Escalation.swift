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
        case "roles", "clusterroles": try checkRole(write, reader)
        case "rolebindings", "clusterrolebindings": try checkBinding(write, reader)
        default: return
        }
    }

    /// All permissions, because a role with an aggregation rule may come to hold any.
    private static let allPermissions = [
        PolicyRule(verbs: ["*"], groups: ["*"], resources: ["*"]), PolicyRule(verbs: ["*"], urls: ["*"])
    ]

    /// Checks every change of a role, even of labels alone, because labels make other roles aggregate its rules.
    private func checkRole(_ write: WriteRequest, _ reader: any ObjectReader) throws(StatusError) {
        let request = write.attributes
        if isAllowed(write, verb: "escalate", resource: request.resource, name: request.name, reader) { return }
        if Self.changesOnlyGarbageCollectorFields(write) { return }
        try requireAuthorHolds(RoleIndex.rules(write.object), write, reader)
        guard Self.isAggregated(write.object) || write.old.map(Self.isAggregated) == true else { return }
        if missingPermissions(Self.allPermissions, write, reader).rules.isEmpty { return }
        throw write.forbidden("must have cluster-admin privileges to use the aggregationRule")
    }

    private static func isAggregated(_ role: JSON) -> Bool {
        !(role["aggregationRule", "clusterRoleSelectors"]?.elements ?? []).isEmpty
    }

    /// Whether an update changes only the fields that the garbage collector writes.
    private static func changesOnlyGarbageCollectorFields(_ write: WriteRequest) -> Bool {
        guard let old = write.old else { return false }
        return comparable(old) == comparable(write.object)
    }

    /// The object without the fields that the garbage collector or the server writes, and without empty ones.
    private static func comparable(_ object: JSON) -> JSON {
        let ignored: Set<String> = [
            "ownerReferences", "finalizers", "selfLink", "managedFields", "resourceVersion", "generation"
        ]
        func filtered(_ json: JSON?, without names: Set<String>) -> JSON {
            let members = (json?.object?.members ?? []).filter {
                !names.contains($0.key) && $0.value != .null && $0.value != [:] && $0.value != []
            }
            return .object(JSONObject(uniqueMembers: members))
        }
        var rest = filtered(object, without: ["kind", "apiVersion"])
        rest["metadata"] = filtered(object["metadata"], without: ignored)
        return rest
    }

    private func checkBinding(_ write: WriteRequest, _ reader: any ObjectReader) throws(StatusError) {
        if Self.changesOnlyGarbageCollectorFields(write) { return }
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
        try requireAuthorHolds(RoleIndex.rules(role), write, reader)
    }

    /// Whether the author of the write has `verb` (`escalate` or `bind`) on the named role.
    private func isAllowed(
        _ write: WriteRequest, verb: String, resource: String, name: String, _ reader: any ObjectReader
    ) -> Bool {
        var request = write.attributes
        request.verb = verb
        request.resource = resource
        request.name = name
        // For a ClusterRole, a permission in a namespace counts only when a RoleBinding there refers to the role.
        if resource == "clusterroles" && write.attributes.resource != "rolebindings" { request.namespace = "" }
        return authorizer.authorize(request, reader: reader).outcome == .allowed
    }

    /// The `wanted` permissions that RBAC does not grant the author, and a message for each bound role that is missing.
    private func missingPermissions(
        _ wanted: [PolicyRule], _ write: WriteRequest, _ reader: any ObjectReader
    ) -> (rules: [PolicyRule], errors: [String]) {
        let (owned, errors) = authorizer.roles.rules(
            for: write.attributes.user, namespace: write.attributes.namespace, reader: reader)
        return (PolicyRule.missing(wanted, owned: owned), errors)
    }

    /// Throws Forbidden unless the author of the write already holds all the `wanted` permissions.
    private func requireAuthorHolds(
        _ wanted: [PolicyRule], _ write: WriteRequest, _ reader: any ObjectReader
    ) throws(StatusError) {
        let user = write.attributes.user
        let notHeld = missingPermissions(wanted, write, reader)
        if notHeld.rules.isEmpty { return }
        let lines = Set(PolicyRule.compact(notHeld.rules).map(\.description)).sorted()
        let groups = user.groups.map { Go.quote($0) }.joined(separator: " ")
        var text =
            "user \(Go.quote(user.name)) (groups=[\(groups)]) is attempting to grant "
            + "RBAC permissions not currently held:\n"
            + lines.joined(separator: "\n")
        if !notHeld.errors.isEmpty {
            text += "; resolution errors: [\(notHeld.errors.map { Go.quote($0) }.joined(separator: " "))]"
        }
        throw write.forbidden(text)
    }
}
