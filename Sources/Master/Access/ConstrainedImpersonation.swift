// Constrained impersonation, with Kubernetes' modes, verbs and limits. The caller needs two permissions: one to assume
// the identity (`impersonate:user-info` on `users`), and one for the action under that identity
// (`impersonate-on:user-info:list` on `pods`). No I/O.
import API
import Objects

enum ImpersonationMode: String {
    /// The node on which the caller's pod runs.
    case associatedNode = "associated-node"
    case arbitraryNode = "arbitrary-node"
    case serviceAccount = "serviceaccount"
    /// Any user that is neither a node nor a service account.
    case userInfo = "user-info"

    private static let nodePrefix = "system:node:"
    private static let nodeNameExtraKey = "authentication.kubernetes.io/node-name"

    /// The node name in a user name `system:node:<name>`; nil for other users.
    static func node(_ user: String) -> String? {
        guard user.hasPrefix(nodePrefix) else { return nil }
        let name = String(user.dropFirst(nodePrefix.count))
        // `Names.dnsSubdomain` returns the problems of a name, so an empty result means valid.
        return Names.dnsSubdomain(name).isEmpty ? name : nil
    }

    /// The modes in which the caller may try to impersonate `wanted`. Nodes and service accounts have fixed groups, so
    /// adding groups, a UID or extra fields to them requires the legacy verb `impersonate`.
    static func all(for wanted: UserInfo, caller: UserInfo) -> [ImpersonationMode] {
        let hasOnlyName = wanted.uid.isEmpty && wanted.groups.isEmpty && wanted.extra.isEmpty
        if let node = node(wanted.name) {
            if !hasOnlyName { return [] }
            let isCallersNode =
                Impersonation.serviceAccount(caller.name) != nil && caller.extra[nodeNameExtraKey] == [node]
            return isCallersNode ? [.associatedNode, .arbitraryNode] : [.arbitraryNode]
        }
        if Impersonation.serviceAccount(wanted.name) != nil { return hasOnlyName ? [.serviceAccount] : [] }
        return [.userInfo]
    }
}

/// The checks of one mode.
struct ConstrainedImpersonation {
    private static let group = "authentication.k8s.io"
    /// With this many values or more, a single wildcard check is tried first.
    private static let wildcardThreshold = 4

    let mode: ImpersonationMode
    let caller: UserInfo
    let authorizer: Authorizer
    let reader: any ObjectReader

    init(_ mode: ImpersonationMode, _ caller: UserInfo, _ authorizer: Authorizer, _ reader: any ObjectReader) {
        self.mode = mode
        self.authorizer = authorizer
        self.reader = reader
        var caller = caller
        if mode == .associatedNode {
            // The permission does not name the node, so authorizers do not see which node the caller is on.
            caller.extra = ["authentication.kubernetes.io/associated-node-keys": caller.extra.keys.sorted()]
        }
        self.caller = caller
    }

    /// Checks that the caller may impersonate `wanted` for this request, and returns the resulting user.
    func user(_ wanted: UserInfo, for request: RequestAttributes) throws(StatusError) -> UserInfo {
        var attributes = request
        attributes.user = caller
        attributes.verb = "impersonate-on:\(mode.rawValue):\(request.verb)"
        try requirePermission(attributes)
        var user = wanted
        if let node = ImpersonationMode.node(wanted.name) {
            try requirePermission("nodes", mode == .associatedNode ? "*" : node)
            user.groups = ["system:nodes"]
        } else if let (namespace, name) = Impersonation.serviceAccount(wanted.name) {
            try requirePermission("serviceaccounts", name, namespace: namespace)
        } else {
            try requirePermission("users", wanted.name)
        }
        if !wanted.uid.isEmpty { try requirePermission("uids", wanted.uid) }
        try checkGroups(wanted.groups)
        try checkExtra(wanted.extra)
        return user
    }

    private func checkGroups(_ groups: [String]) throws(StatusError) {
        if groups.contains("") {
            throw Status.forbidden(
                identityAttributes("groups", ""), reason: "impersonating the empty string group is not allowed")
        }
        if groups.contains("system:masters") {
            throw Status.forbidden(
                identityAttributes("groups", "system:masters"),
                reason: "impersonating the system:masters group is not allowed")
        }
        if groups.count >= Self.wildcardThreshold, isAllowed(identityAttributes("groups", "*")) { return }
        for group in groups { try requirePermission("groups", group) }
    }

    private func checkExtra(_ extra: [String: [String]]) throws(StatusError) {
        if extra.isEmpty { return }
        if let problem = Self.problem(extra) {
            throw Status.forbidden(identityAttributes("userextras", ""), reason: problem)
        }
        let count = extra.values.reduce(0) { $0 + $1.count }
        if count >= Self.wildcardThreshold, isAllowed(identityAttributes("userextras", "*", subresource: "*")) {
            return
        }
        for (key, values) in extra.sorted(by: { $0.key < $1.key }) {
            for value in values { try requirePermission(identityAttributes("userextras", value, subresource: key)) }
        }
    }

    private static func problem(_ extra: [String: [String]]) -> String? {
        for (key, values) in extra.sorted(by: { $0.key < $1.key }) {
            let parts = key.split(byte: "/", maxSplits: 1, omittingEmptySubsequences: false)
            guard parts.count == 2, !parts[1].isEmpty, Names.dnsSubdomain(String(parts[0])).isEmpty else {
                return
                    "impersonating an invalid key in extra is not allowed: \(Go.quote(key)) must be a domain-prefixed "
                    + "path (such as \"acme.io/foo\")"
            }
            if key != key.lowercased() {
                return "impersonating a non-lowercase key in extra is not allowed: \(Go.quote(key))"
            }
            if values.contains("") { return "impersonating the empty string value in extra is not allowed" }
        }
        return nil
    }
}

/// Checking single permissions.
extension ConstrainedImpersonation {
    /// The request for permission to assume one part of an identity, such as the group `name`.
    private func identityAttributes(
        _ resource: String, _ name: String, subresource: String = "", namespace: String = ""
    ) -> RequestAttributes {
        RequestAttributes(
            user: caller, verb: "impersonate:\(mode.rawValue)", isResourceRequest: true, group: Self.group,
            version: "v1", resource: resource, subresource: subresource, namespace: namespace, name: name)
    }

    private func requirePermission(_ resource: String, _ name: String, namespace: String = "") throws(StatusError) {
        try requirePermission(identityAttributes(resource, name, namespace: namespace))
    }

    private func requirePermission(_ attributes: RequestAttributes) throws(StatusError) {
        let decision = authorizer.authorize(attributes, reader: reader)
        if decision.outcome != .allowed { throw Refusals.refused(attributes, decision) }
    }

    private func isAllowed(_ attributes: RequestAttributes) -> Bool {
        authorizer.authorize(attributes, reader: reader).outcome == .allowed
    }
}
