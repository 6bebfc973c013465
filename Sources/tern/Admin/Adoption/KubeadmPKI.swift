// kubeadm's `pki` directory, from which a master takes the cluster's CAs and keys.
import Adoption
import Identity
import NetPKI
import Objects
import System

package struct KubeadmPKI {
    /// The files of a master's identity, each with its source in kubeadm's `pki`. The last marks the identity as complete.
    static let identityFiles: [(name: String, source: String)] = [
        ("ca.crt", "ca.crt"), ("ca.key", "ca.key"), ("store-ca.crt", "etcd/ca.crt"), ("store-ca.key", "etcd/ca.key"),
        ("front-proxy-ca.crt", "front-proxy-ca.crt"), ("front-proxy-ca.key", "front-proxy-ca.key"),
        (ClusterIdentity.completionMarkerFile, "sa.key")
    ]
    let path: String

    /// Throws for a cluster with an external CA.
    func requireAuthorities() throws {
        for (_, source) in Self.identityFiles where !Files.exists("\(path)/\(source)") {
            throw Refusal([
                "there is no \(path)/\(source): masters sign their own certificates, so they need the CAs' keys"
            ])
        }
    }

    /// Writes a master's identity from kubeadm's CAs and keys, unless it is complete already.
    func copyIdentity(to target: String, encryptionFile: String?) throws {
        guard !Files.exists("\(target)/\(ClusterIdentity.completionMarkerFile)") else { return }
        try Files.makeDirectory(target, mode: 0o700, isDurable: true)
        if let encryptionFile { try PrivateFile.write(try SavedText.read(encryptionFile), to: KeyFile.path(target)) }
        for (name, source) in Self.identityFiles {
            try PrivateFile.write(try SavedText.read("\(path)/\(source)"), to: "\(target)/\(name)")
        }
    }

    static func keys(_ file: String?) throws -> KubernetesKeys {
        try KubernetesKeys(try file.map { try EncryptionConfiguration(text: try Files.read($0), file: $0) })
    }

    /// The names and addresses in kube-apiserver's certificate.
    func servingNames() throws -> [String] {
        let certificate: ClientCertificate = try ClientCertificate(pem: try SavedText.read("\(path)/apiserver.crt"))
        return certificate.dnsNames + certificate.ipAddresses
    }
}
