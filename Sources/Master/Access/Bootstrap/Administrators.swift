// The administrators' group. Kubeconfigs use a group whose ClusterRoleBinding can be deleted to revoke them. The rights
// of `system:masters` are built in and cannot be revoked, so that group is only for emergencies.
import API

package enum Administrators {
    /// The administrators' group, like kubeadm's `kubeadm:cluster-admins`.
    package static let group = "tern:cluster-admins"
    /// An annotation on kube-system, which cannot be deleted. It records that the binding has been created once.
    static let annotation = "tern.local/cluster-admins"

    static let binding: JSON = [
        "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRoleBinding",
        "metadata": ["name": .string(group)],
        "roleRef": ["apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "cluster-admin"],
        "subjects": [["apiGroup": "rbac.authorization.k8s.io", "kind": "Group", "name": .string(group)]]
    ]
}

extension Bootstrap {
    /// Creates the administrators' binding, only once in a cluster's lifetime: deleting it is a deliberate revocation.
    package func bindAdministratorsOnce() async throws(StatusError) {
        let kubeSystem = try await client.get(.namespaces, namespace: nil, name: "kube-system")
        guard kubeSystem.annotations[Administrators.annotation] == nil else { return }
        try await create(.clusterRoleBindings, Administrators.binding)
        let patch: JSON = ["metadata": ["annotations": [Administrators.annotation: "bound"]]]
        _ = try await client.patch(
            .namespaces, namespace: nil, name: "kube-system", subresource: nil, type: .merge, patch)
    }
}
