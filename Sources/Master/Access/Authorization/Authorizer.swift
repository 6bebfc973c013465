// Authorizes requests. Members of `system:masters` are always allowed. Other requests go to the Node authorizer and
// then to RBAC, or to the authorizers in `chain` if those are configured. The first authorizer that allows or denies
// the request decides. If none does, their reasons go into the error.
import API
import Objects

package struct Authorizer: Sendable {
    package let roles: RoleAuthorizer
    let nodes: NodeAuthorizer
    /// The configured authorizers; nil for the default, Node and then RBAC.
    let chain: AuthorizerChain?

    package init(
        roles: RoleAuthorizer = RoleAuthorizer(), nodeRules: [PolicyRule], chain: AuthorizerChain? = nil
    ) {
        self.roles = roles
        self.chain = chain
        nodes = NodeAuthorizer(rules: nodeRules)
    }

    package func authorize(_ request: RequestAttributes, reader: any ObjectReader) -> AuthorizationDecision {
        if request.user.groups.contains("system:masters") { return AuthorizationDecision(.allowed) }
        if let chain { return authorize(request, chain.current, reader) }
        let nodeDecision = nodes.authorize(request, reader: reader)
        if nodeDecision.outcome == .allowed { return nodeDecision }
        let roleDecision = roles.authorize(request, reader: reader)
        if roleDecision.outcome == .allowed { return roleDecision }
        let reasons = [nodeDecision.reason, roleDecision.reason].filter { !$0.isEmpty }
        return AuthorizationDecision(.noOpinion, reason: reasons.joined(separator: "\n"))
    }
}

extension Status {
    /// 403 for a request that no authorizer allowed, worded as in Kubernetes.
    package static func forbidden(_ request: RequestAttributes, reason: String = "") -> StatusError {
        let (user, suffix) = (request.user.name, reason.isEmpty ? "" : ": \(reason)")
        guard request.isResourceRequest else {
            return forbidden(path: request.path, verb: request.verb, user: user, why: suffix)
        }
        let target = request.subresource.isEmpty ? request.resource : "\(request.resource)/\(request.subresource)"
        let scope =
            request.namespace.isEmpty ? "at the cluster scope" : "in the namespace \(Go.quote(request.namespace))"
        let text =
            "User \(Go.quote(user)) cannot \(request.verb) resource \(Go.quote(target)) in API group "
            + "\(Go.quote(request.group)) \(scope)\(suffix)"
        return forbidden(GroupVersionResource(request.group, request.version, request.resource), request.name, text)
    }
}
