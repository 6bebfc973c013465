// The API objects that let a new master join: a Secret with the cluster's encrypted CAs and keys, and the permission
// for one join token to read it. The token's Secret owns them, so they are deleted when the token expires. No I/O.
import API

package enum MasterTicket {
    /// The default time in which a master must join, in seconds.
    package static let secondsDefault: Int64 = 2 * 3600
    /// The key in the Secret's `data` that holds the encrypted identity.
    package static let member = "identity"

    /// Returns the reason why a token for masters may not have this lifetime, or nil if it may. A lifetime of 0 means
    /// no expiry.
    package static func problem(seconds: Int64) -> String? {
        seconds > 0
            ? nil
            : "a token for masters must expire, as the API holds the cluster's identity while it is valid: --ttl 2h"
    }

    /// The name of the Secret with the encrypted identity for the token `id`.
    package static func secretName(_ id: String) -> String { "tern-identity-\(id)" }

    /// The objects, all in kube-system, in the order of their creation. `token` is the token's Secret as the API
    /// returned it.
    package static func objects(
        _ id: String, sealed: [UInt8], token: JSON
    ) -> [(resource: GroupVersionResource, object: JSON)] {
        let name = secretName(id)
        let metadata: JSON = [
            "name": .string(name), "namespace": "kube-system",
            "ownerReferences": [
                [
                    "apiVersion": "v1", "kind": "Secret", "name": .string(token.name), "uid": .string(token.uid)
                ]
            ]
        ]
        let group = "rbac.authorization.k8s.io"
        return [
            (
                .secrets,
                [
                    "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "type": "Opaque",
                    "data": [member: .string(Base64.encode(sealed))]
                ]
            ),
            (
                .roles,
                [
                    "apiVersion": .string("\(group)/v1"), "kind": "Role", "metadata": metadata,
                    "rules": [
                        [
                            "apiGroups": [""], "resources": ["secrets"], "resourceNames": [.string(name)],
                            "verbs": ["get"]
                        ]
                    ]
                ]
            ),
            (
                .roleBindings,
                [
                    "apiVersion": .string("\(group)/v1"), "kind": "RoleBinding", "metadata": metadata,
                    "roleRef": ["apiGroup": .string(group), "kind": "Role", "name": .string(name)],
                    "subjects": [
                        ["apiGroup": .string(group), "kind": "User", "name": .string("system:bootstrap:\(id)")]
                    ]
                ]
            )
        ]
    }
}
