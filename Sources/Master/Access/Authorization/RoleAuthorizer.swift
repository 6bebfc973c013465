// The RBAC authorizer. It allows a request if a role that is bound to the user has a matching rule, and otherwise has
// no opinion.
import API
import Objects

package struct RoleAuthorizer: Sendable {
    private let cache = RoleIndexCache()
    package init() {}

    package func authorize(_ request: RequestAttributes, reader: any ObjectReader) -> AuthorizationDecision {
        let index = cache.index(reader)
        var errors: [String] = []
        for grant in index.grants(for: request.user, namespace: request.namespace) {
            switch grant.rules {
            case .success(let rules):
                guard rules.contains(where: { $0.allows(request) }) else { continue }
                return AuthorizationDecision(.allowed, reason: grant.reason)
            case .failure(let missing): errors.append(missing.message)
            }
        }
        return AuthorizationDecision(.noOpinion, reason: errors.isEmpty ? "" : "RBAC: \(Self.aggregateMessage(errors))")
    }

    /// Joins errors as Kubernetes does: a single one as it is, several as `[a, b]`.
    package static func aggregateMessage(_ errors: [String]) -> String {
        errors.count == 1 ? errors[0] : "[\(errors.joined(separator: ", "))]"
    }

    /// The rules that a user has in a namespace.
    package func rules(
        for user: UserInfo, namespace: String, reader: any ObjectReader
    ) -> (
        rules: [PolicyRule], errors: [String]
    ) {
        cache.index(reader).rules(for: user, namespace: namespace)
    }
}
