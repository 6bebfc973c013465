// Writes the administrators' two kubeconfigs: one for daily work, which deleting its group's binding revokes, and an
// irrevocable one for emergencies.
import API
import Access
import Master
import NetPKI
import Operations
import Worker

enum Administrator {
    static let name = "tern-admin"
    /// The name of the second administrator kubeconfig, which is for emergencies.
    static let emergencyFile = "super-admin.conf"
    private static let timeoutSeconds = 30

    /// Ensures the ClusterRoleBinding of the administrators' group, and waits until the role `cluster-admin` exists. A
    /// binding that an administrator has revoked stays revoked. If a policy or webhook refuses the binding, this only
    /// prints a warning.
    static func ensureRoleBinding(_ client: any ObjectClient) async throws {
        let deadline = monotonicMilliseconds() + timeoutSeconds * 1000
        while true {
            do throws(StatusError) {
                try await Bootstrap(client: client).bindAdministratorsOnce()
                _ = try await client.get(.clusterRoles, namespace: nil, name: "cluster-admin")
                return
            } catch {
                // Retries after these errors, because a new cluster may still be creating its first objects.
                let isTransient = error.isNotFound || error.code >= 500
                if !isTransient {
                    return printError("the group \(Administrators.group) gets no rights: \(error.message)")
                }
                guard monotonicMilliseconds() < deadline else { throw error }
            }
            try await Task.sleep(for: .milliseconds(50))
        }
    }

    /// Writes the kubeconfigs that are missing. With `overwrite`, replaces existing ones too.
    static func write(_ identity: ClusterIdentity, server: String, kubeconfig: String, overwrite: Bool = false) throws {
        let folder = kubeconfig.lastIndex(of: "/").map { String(kubeconfig[..<$0]) } ?? "."
        for (path, group) in [(kubeconfig, Administrators.group), ("\(folder)/\(emergencyFile)", "system:masters")]
        where overwrite || !Files.exists(path) {
            let issued = try identity.kubeconfigCertificate(name: name, group: group)
            let text = Kubeconfig.text(authorityPEM: identity.clusterCA.certificatePEM, issued, server: server)
            try Files.write(text, to: path, mode: 0o600, isDurable: true)
        }
    }
}
