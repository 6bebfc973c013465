// Gives one person the role `edit` in one namespace. Whoever creates pods is root on the workers unless Pod Security
// stops that, so the role is bound only after the cluster has refused a privileged pod there.
import API
import APIClient
import NIOCore
import NIOHTTP1
import NetHTTP
import Polling
import Program

package struct NamespaceAccess {
    private static let enforceLabel: String = "pod-security.kubernetes.io/enforce"
    private static let guardSecondsMax: Int = 20
    private static let publicRoles: Set<String> = [
        "system:service-account-issuer-discovery", "system:cluster-trust-bundle-discovery"
    ]

    let person: String
    let namespace: String
    /// The user of the certificate. No earlier binding or kubeconfig has this name, so a revoked one stays revoked.
    let user: String

    package init(person: String, namespace: String) throws {
        guard person.wholeMatch(of: #/[A-Za-z0-9][A-Za-z0-9._@-]{0,39}/#) != nil else {
            throw CommandFailure.usage("with --namespace, --user has up to 40 letters, digits and the signs . _ @ -")
        }
        guard namespace.wholeMatch(of: #/[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?/#) != nil else {
            throw CommandFailure.usage("--namespace has up to 63 lower-case letters, digits and hyphens")
        }
        guard !namespace.hasPrefix("kube-") else {
            throw CommandFailure("\(namespace) belongs to the cluster, and whoever edits it controls the cluster")
        }
        (self.person, self.namespace) = (person, namespace)
        user = "tern:\(person):\(String(UInt64.random(in: 0 ... .max), radix: 16))"
    }

    private var binding: String { "tern:access:\(person)" }

    /// The groups that the namespace's service accounts have, and the person has not.
    private var groups: [String] { ["system:serviceaccounts", "system:serviceaccounts:\(namespace)"] }

    var revocation: String { "kubectl -n \(namespace) delete rolebinding \(binding)" }

    /// Creates the namespace if it is missing, and replaces the person's earlier access to it.
    func grant(through client: RESTClient) async throws {
        let labels: [String: String] = try await ensureNamespace(client).labels
        guard labels[Self.enforceLabel] != "privileged" else {
            throw refusal("its label \(Self.enforceLabel) allows privileged pods")
        }
        try await requireHarmlessAccounts(client)
        try await requireHarmlessPods(labels, client)
        try await enforcePodSecurity(client)
        do throws(StatusError) {
            try await client.delete(.roleBindings, namespace: namespace, name: binding, DeleteOptions())
            printError("The earlier kubeconfig of \(person) for this namespace has lost its rights.")
        } catch {
            guard error.isNotFound else { throw error }
        }
        let group: JSON = "rbac.authorization.k8s.io"
        let object: JSON = [
            "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding", "metadata": ["name": .string(binding)],
            "roleRef": ["apiGroup": group, "kind": "ClusterRole", "name": "edit"],
            "subjects": [["apiGroup": group, "kind": "User", "name": .string(user)]]
        ]
        _ = try await client.create(.roleBindings, namespace: namespace, object)
    }

    private func refusal(_ reason: String) -> CommandFailure {
        CommandFailure("the namespace \(namespace) would give \(person) more than itself, so choose another: \(reason)")
    }

    private func ensureNamespace(_ client: RESTClient) async throws -> JSON {
        if let found = try await client.find(.namespaces, name: namespace) { return found }
        let object: JSON = ["apiVersion": "v1", "kind": "Namespace", "metadata": ["name": .string(namespace)]]
        defer { printError("The namespace \(namespace) is new.") }
        return try await client.create(.namespaces, namespace: nil, object)
    }

    /// The role `edit` may act as each service account of its namespace.
    private func requireHarmlessAccounts(_ client: RESTClient) async throws {
        for resource in [GroupVersionResource.clusterRoleBindings, .roleBindings] {
            for binding in try await client.list(resource, namespace: nil, ListOptions()).items {
                for account in (binding["subjects"]?.elements ?? []).compactMap({ account($0, of: binding) }) {
                    guard binding.namespace == namespace else {
                        throw refusal(
                            "\(resource.resource) \(Informer<JSON>.key(of: binding)) gives its accounts rights elsewhere"
                        )
                    }
                    if try await mayWrite(.namespaces, name: namespace, as: account, client) {
                        throw refusal("its service account \(account) may switch Pod Security off")
                    }
                    if try await mayWrite(.roleBindings, name: "", as: account, client) {
                        throw refusal("its service account \(account) may grant rights, which no revocation would end")
                    }
                }
            }
        }
    }

    /// The name of a service account of the namespace that a binding's subject stands for.
    private func account(_ subject: JSON, of binding: JSON) -> String? {
        let (name, prefix): (String, String) = (subject["name"]?.string ?? "", "system:serviceaccount:\(namespace):")
        switch subject.kind {
        case "ServiceAccount": return (subject["namespace"]?.string ?? binding.namespace) == namespace ? name : nil
        case "User": return name.hasPrefix(prefix) ? String(name.dropFirst(prefix.count)) : nil
        default:
            // Every cluster gives all accounts these roles, which only read public keys.
            let isPublic: Bool =
                binding["roleRef", "kind"] == "ClusterRole"
                && Self.publicRoles.contains(binding["roleRef", "name"]?.string ?? "")
            return groups.contains(name) && !isPublic ? "default" : nil
        }
    }

    private func mayWrite(
        _ resource: GroupVersionResource, name: String, as account: String, _ client: RESTClient
    ) async throws -> Bool {
        for verb in ["create", "patch", "update"] {
            let attributes: JSON = [
                "verb": .string(verb), "group": .string(resource.group), "resource": .string(resource.resource),
                "namespace": .string(namespace), "name": .string(name)
            ]
            if try await isAllowed(attributes, as: account, client) { return true }
        }
        return false
    }

    private func isAllowed(_ attributes: JSON, as account: String, _ client: RESTClient) async throws -> Bool {
        let review: JSON = [
            "apiVersion": "authorization.k8s.io/v1", "kind": "SubjectAccessReview",
            "spec": [
                "user": .string("system:serviceaccount:\(namespace):\(account)"), "resourceAttributes": attributes,
                "groups": JSON(strings: groups + ["system:authenticated"])
            ]
        ]
        let reviews = GroupVersionResource("authorization.k8s.io", "v1", "subjectaccessreviews")
        return try await client.create(reviews, namespace: nil, review)["status", "allowed"] == true
    }

    /// The role `edit` may run commands in the existing pods. The API warns of those that a new policy would refuse,
    /// and another version makes the policy new.
    private func requireHarmlessPods(_ labels: [String: String], _ client: RESTClient) async throws {
        let versionLabel: String = "\(Self.enforceLabel)-version"
        let version: String = labels[versionLabel] == "v1.36" ? "latest" : "v1.36"
        let patch: JSON = ["metadata": ["labels": JSON([Self.enforceLabel: "baseline", versionLabel: version])]]
        let response: HTTPClientResponse = try await dryRun("PATCH", "", patch, client)
        guard response.status == 200 else { throw CommandFailure(Self.message(response)) }
        let warnings: [String] = response.headers["warning"].map { String($0.trimmingPrefix("299 - ")) }
        guard warnings.isEmpty else { throw refusal(warnings.joined(separator: ", ")) }
    }

    /// Labels the namespace, unless the cluster enforces a level there already, which may be a stricter one.
    private func enforcePodSecurity(_ client: RESTClient) async throws {
        if try await refusesPrivilegedPod(client) { return }
        _ = try await client.patch(
            .namespaces, namespace: nil, name: namespace, subresource: nil, type: .merge,
            ["metadata": ["labels": JSON([Self.enforceLabel: "baseline"])]])
        guard try await refusesPrivilegedPod(client) else {
            throw CommandFailure("the masters do not enforce Pod Security, so \(person) would be root on the workers")
        }
        printError("The namespace \(namespace) now enforces the Pod Security level baseline.")
    }

    /// Whether Pod Security refuses a privileged pod. Nothing is created.
    private func refusesPrivilegedPod(_ client: RESTClient) async throws -> Bool {
        // No pod is admitted before a controller has created this account.
        _ = try await Wait(seconds: Self.guardSecondsMax, every: .milliseconds(100)).insist(while: { $0 is StatusError }
        ) {
            try await client.get(.serviceAccounts, namespace: namespace, name: "default")
        }
        let container: JSON = ["name": "trial", "image": "trial", "securityContext": ["privileged": true]]
        let pod: JSON = [
            "apiVersion": "v1", "kind": "Pod", "metadata": ["generateName": "trial-"],
            "spec": ["containers": [container]]
        ]
        let response: HTTPClientResponse = try await dryRun("POST", "/pods", pod, client)
        // Without an answer the level is unknown, and a label could lower it.
        guard response.status < 500 else { throw CommandFailure(Self.message(response)) }
        return response.status == 403 && Self.message(response).contains("violates PodSecurity")
    }

    private func dryRun(
        _ method: String, _ path: String, _ body: JSON, _ client: RESTClient
    ) async throws -> HTTPClientResponse {
        try await client.raw(
            method, "/api/v1/namespaces/\(namespace)\(path)?dryRun=All",
            headers: [("content-type", method == "PATCH" ? "application/merge-patch+json" : "application/json")],
            body: ByteBuffer(bytes: body.serialized()))
    }

    private static func message(_ response: HTTPClientResponse) -> String {
        let body: [UInt8] = Array(response.body.readableBytesView)
        do { return try JSON.parse(body)["message"]?.string ?? "status \(response.status)" } catch {
            return "status \(response.status)"
        }
    }
}
