// The TLS settings with which a master connects to others.
import Identity
import KVReplica
import MasterSetup
import NetPKI

extension MasterNode {
    static func peerTLS(
        _ configuration: MasterConfiguration, _ identity: ClusterIdentity
    ) throws -> PeerTLS {
        let certificate = try identity.peerCertificate(
            name: configuration.name, addresses: [configuration.advertiseAddress])
        return PeerTLS(
            certificatePEM: certificate.certificatePEM, keyPEM: certificate.keyPEM,
            authorityPEM: identity.storeCA.certificatePEM, rules: configuration.tlsRules)
    }
}
