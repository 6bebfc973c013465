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
    private static let waitSeconds = 30

    /// Returns when the users of kubeconfigs have their rights, unless an administrator took them away, or a policy or
    /// webhook of the cluster forbids the binding: that stops no command.
    static func admit(_ client: any ObjectClient) async throws {
        let deadline = monotonicMilliseconds() + waitSeconds * 1000
        while true {
            do throws(StatusError) {
                try await Bootstrap(client: client).administrators()
                _ = try await client.get(.clusterRoles, namespace: nil, name: "cluster-admin")
                return
            } catch {
                // A new cluster is just creating its first objects.
                let isEarly = error.isNotFound || error.code >= 500
                if !isEarly {
                    return complain("the group \(Administrators.group) gets no rights: \(error.message)")
                }
                guard monotonicMilliseconds() < deadline else { throw error }
            }
            try await Task.sleep(for: .milliseconds(50))
        }
    }

    /// Writes the files that are missing; `isRenewed`: all.
    static func write(_ identity: ClusterIdentity, server: String, kubeconfig: String, isRenewed: Bool = false) throws {
        let folder = kubeconfig.lastIndex(of: "/").map { String(kubeconfig[..<$0]) } ?? "."
        for (path, group) in [(kubeconfig, Administrators.group), ("\(folder)/\(emergencyFile)", "system:masters")]
        where isRenewed || !Files.exists(path) {
            let made = try identity.kubeconfigCertificate(name: name, group: group)
            let text = Kubeconfig.text(authorityPEM: identity.clusterCA.certificatePEM, made, server: server)
            try Files.write(text, to: path, mode: 0o600, isDurable: true)
        }
    }
}
