// Creates the objects that every namespace has: the ServiceAccount `default` and the ConfigMap with the cluster's CA.
// No I/O.

import API

package enum ServiceAccountPlan {
    /// Creates the `default` ServiceAccount unless it already `exists` or the namespace is being deleted.
    package static func changes(_ namespace: JSON?, exists: Bool) -> [Change] {
        guard let namespace, !namespace.isBeingDeleted, !exists else { return [] }
        let account: JSON = [
            "apiVersion": "v1", "kind": "ServiceAccount",
            "metadata": ["name": "default", "namespace": .string(namespace.name)]
        ]
        return [.create(.serviceAccounts, account)]
    }
}

package enum RootCAPublisher {
    package static let name = Caches.rootCAName
    private static let description =
        "Contains a CA bundle that can be used to verify the kube-apiserver when using internal endpoints such as "
        + "the internal service IP or kubernetes.default.svc. No other usage is guaranteed across distributions of "
        + "Kubernetes clusters."

    /// Creates or corrects the namespace's ConfigMap with the CA. `existing` is the cached ConfigMap, and `ca` is PEM.
    package static func changes(_ namespace: JSON?, existing: JSON?, ca: String) -> [Change] {
        guard let namespace, !namespace.isBeingDeleted else { return [] }
        guard var map = existing else {
            let configMap: JSON = [
                "apiVersion": "v1", "kind": "ConfigMap",
                "metadata": [
                    "name": .string(name), "namespace": .string(namespace.name),
                    "annotations": ["kubernetes.io/description": .string(description)]
                ],
                "data": ["ca.crt": .string(ca)]
            ]
            return [.create(.configMaps, configMap)]
        }
        guard map["data"] != ["ca.crt": .string(ca)] else { return [] }
        map["data"] = ["ca.crt": .string(ca)]
        return [.update(.configMaps, map)]
    }
}

/// Computes the rules of aggregated ClusterRoles, such as `admin`, `edit` and `view`, from the roles that they select
/// by label.
package enum ClusterRoleAggregation {
    /// Whether the rules of an aggregated role depend on `other`.
    package static func depends(_ role: JSON, on other: JSON) -> Bool {
        let selectors: [JSON] = role["aggregationRule", "clusterRoleSelectors"]?.elements ?? []
        return role.name == other.name || selectors.contains { MatchSelector($0).matches(other.labels) }
    }

    package static func changes(_ role: JSON, all: [JSON]) -> [Change] {
        let selectors = (role["aggregationRule", "clusterRoleSelectors"]?.elements ?? []).map { MatchSelector($0) }
        guard !selectors.isEmpty else { return [] }
        var rules: [JSON] = []
        for selector in selectors {
            for other in all.sorted(by: { $0.name < $1.name })
            where other.name != role.name && selector.matches(other.labels) {
                for rule in other["rules"]?.elements ?? [] where !rules.contains(rule) { rules.append(rule) }
            }
        }
        guard rules != role["rules"]?.elements ?? [] else { return [] }
        var changed = role
        changed["rules"] = .array(rules)
        return [.update(.clusterRoles, changed)]
    }
}
