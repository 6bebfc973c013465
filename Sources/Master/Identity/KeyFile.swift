// The cluster's default encryption configuration, in the `pki` directory. The first master of a new cluster creates it,
// and it reaches other masters and backups with the rest of that directory. Older clusters have none, and encrypt
// nothing until an operator creates it.
import API
import NetPKI
import Objects
import Operations

package enum KeyFile {
    package static func path(_ directory: String) -> String { "\(directory)/\(SealedIdentity.keyFile)" }

    /// Creates the file unless it exists.
    package static func make(in directory: String) throws(PKIError) {
        let path = path(directory)
        if !PrivateFile.exists(path) { try PrivateFile.write(text(), to: path) }
    }

    /// A configuration with a new key for Secrets.
    package static func text() -> String {
        """
        # The keys that encrypt this cluster's Secrets in the store. Without them its data and backups cannot be read.
        # The file is the same on every master.
        apiVersion: apiserver.config.k8s.io/v1
        kind: EncryptionConfiguration
        resources:
        - resources:
          - secrets
          providers:
          - secretbox:
              keys:
              - name: key1
                secret: \(Base64.encode(ValueCipher.random(32)))
          - identity: {}

        """
    }
}
