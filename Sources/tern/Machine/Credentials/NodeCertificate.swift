// Issues a node's certificate directly from the cluster's `pki` directory. The development cluster and Docker Compose
// use it instead of a join token. Existing files are kept.
import Glibc
import Identity
import NetPKI
import Polling
import Program
import System

package enum NodeCertificate {
    /// How long to wait for the identity, since a worker may start before the first master has written it.
    private static let identityWaitSeconds = 10

    /// `address` is the node's address, or one per IP family separated by a comma.
    package static func ensure(name: String, address: String, dataDirectory: String, identityDirectory: String) throws {
        let folder = "\(dataDirectory)/pki"
        try Files.makeDirectory(folder, mode: 0o700)
        if Files.exists("\(folder)/kubelet.crt") { return }
        // The master writes this file last, so the directory is complete once it exists.
        let lastIdentityFile = "\(identityDirectory)/\(ClusterIdentity.completionMarkerFile)"
        guard Wait(seconds: identityWaitSeconds).blocking(until: { Files.exists(lastIdentityFile) }) else {
            throw CommandFailure("\(identityDirectory) has no certificate authority")
        }
        let addresses = address.split(separator: ",").map(String.init)
        let issued = try ClusterIdentity(directory: identityDirectory).nodeCertificate(name: name, addresses: addresses)
        try PrivateFile.write(issued.keyPEM, to: "\(folder)/kubelet.key")
        try PrivateFile.write(try PrivateFile.read("\(identityDirectory)/ca.crt"), to: "\(folder)/ca.crt", mode: 0o644)
        try PrivateFile.write(issued.certificatePEM, to: "\(folder)/kubelet.crt", mode: 0o644)
    }
}
