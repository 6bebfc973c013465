// Builds an administrator's kubeconfig from a cluster's `pki` directory.
import API
import Identity
import NetPKI
import Program

extension ClusterIdentity {
    /// Reads an existing identity; throws when the directory has none.
    package init(existing directory: String) throws {
        guard PrivateFile.exists("\(directory)/\(Self.completionMarkerFile)") else {
            throw CommandFailure("\(directory) is no identity directory")
        }
        try self.init(directory: directory)
    }
}

/// A kubeconfig with one cluster, one user and one context. No I/O.
package enum Kubeconfig {
    package static func text(
        authorityPEM: String, _ admin: IssuedCertificate, server: String, user: String? = nil, namespace: String? = nil
    ) -> String {
        let entry: String = user.map { Go.quote($0) } ?? Administrator.name
        func base64(_ text: String) -> String { Base64.encode(Array(text.utf8)) }
        return """
            apiVersion: v1
            kind: Config
            current-context: tern
            clusters:
            - name: tern
              cluster:
                server: \(server)
                certificate-authority-data: \(base64(authorityPEM))
            users:
            - name: \(entry)
              user:
                client-certificate-data: \(base64(admin.certificatePEM))
                client-key-data: \(base64(admin.keyPEM))
            contexts:
            - name: tern
              context:
                cluster: tern
                user: \(entry)\(namespace.map { "\n    namespace: \(Go.quote($0))" } ?? "")

            """
    }
}
