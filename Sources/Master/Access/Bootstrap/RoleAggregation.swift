// Computes the rules of an aggregated ClusterRole: the rules of all roles that its selectors match, in name order,
// without duplicates. Bootstrap uses it for the default roles; a controller keeps all aggregated roles up to date.
import API

package enum RoleAggregation {
    /// The rules that an aggregated role should have.
    package static func rules(of role: JSON, among roles: [JSON]) -> JSON {
        let selectors = (role["aggregationRule", "clusterRoleSelectors"]?.elements ?? []).map { MatchSelector($0) }
        var rules: [JSON] = []
        for selector in selectors {
            for other in roles.sorted(by: { $0.name < $1.name })
            where other.name != role.name && selector.matches(other.labels) {
                for rule in other["rules"]?.elements ?? [] where !rules.contains(rule) { rules.append(rule) }
            }
        }
        return .array(rules)
    }
}
