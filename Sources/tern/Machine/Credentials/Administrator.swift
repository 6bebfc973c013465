// Writes the administrators' two kubeconfigs: one for daily work, which deleting its group's binding revokes, and an
// irrevocable one for emergencies.
import API
import Access
import Identity
import NetPKI
import Polling
import Program
import System

package enum Administrator {
    package static let name = "tern-admin"
    /// The name of the second administrator kubeconfig, which is for emergencies.
    static let emergencyFile = "super-admin.conf"
    private static let timeoutSeconds = 30

    /// Ensures the ClusterRoleBinding of the administrators' group, and waits until the role `cluster-admin` exists. A
    /// binding that an administrator has revoked stays revoked. If a policy or webhook refuses the binding, this only
    /// prints a warning.
    package static func ensureRoleBinding(_ client: any ObjectClient) async throws {
        // A new cluster may still be creating its first objects.
        func isTransient(_ error: any Error) -> Bool {
            (error as? StatusError).map { $0.isNotFound || $0.code >= 500 } ?? false
        }
        do {
            try await Wait(seconds: timeoutSeconds, every: .milliseconds(50)).insist(while: isTransient) {
                try await Bootstrap(client: client).bindAdministratorsOnce()
                _ = try await client.get(.clusterRoles, namespace: nil, name: "cluster-admin")
            }
        } catch let error as StatusError where !isTransient(error) {
            printError("the group \(Administrators.group) gets no rights: \(error.message)")
        }
    }

    /// Writes the kubeconfigs that are missing or that the cluster refuses. With `overwrite`, replaces any.
    package static func write(
        _ identity: ClusterIdentity, server: String, kubeconfig: String, overwrite: Bool = false
    ) throws {
        let folder = kubeconfig.lastIndex(of: "/").map { String(kubeconfig[..<$0]) } ?? "."
        for (path, group) in [(kubeconfig, Administrators.group), ("\(folder)/\(emergencyFile)", "system:masters")]
        where try overwrite || !Files.exists(path) || isRefused(try SavedText.read(path), by: identity) {
            let issued = try identity.kubeconfigCertificate(name: name, group: group)
            let text = Kubeconfig.text(authorityPEM: identity.clusterCA.certificatePEM, issued, server: server)
            try Files.write(text, to: path, mode: 0o600, isDurable: true)
        }
    }

    /// Whether the kubeconfig has only the administrator's certificate, and that has expired or is of another CA.
    private static func isRefused(_ kubeconfig: String, by identity: ClusterIdentity) throws -> Bool {
        let found: [String] = kubeconfig.matches(of: #/client-certificate-data: ([\w+\/=]+)/#).map { String($0.1) }
        guard found.count == 1 else { return false }
        let pem: String = String(decoding: try Base64.decode(found[0]), as: UTF8.self)
        guard try ClientCertificate(pem: pem).commonName == name else { return false }
        let trusted: TrustBundle = try TrustBundle(pem: identity.clusterCA.certificatePEM)
        do { _ = try trusted.verifyClient(try pemCertificates(pem)) } catch { return true }
        return false
    }
}

extension ClusterIdentity {
    /// The TLS settings of a client with an administrator's certificate of this name.
    package func administratorTLS(name: String = Administrator.name) throws -> ClientTLS {
        try ClientTLS(
            trustRootsPEM: clusterCA.certificatePEM, identity: try TLSIdentity(try administratorCertificate(name: name))
        )
    }
}
