// Implements the controllers' `CertificateAuthority` interface with the cluster's CA. Requests and certificates are
// base64-encoded PEM.
import FoundationEssentials
import Crypto
import API
import Controllers
import MasterSetup
import NetPKI
import Operations

/// Why a request was not signed.
package struct SigningRefusal: Error, CustomStringConvertible {
    package var description: String
}

package enum SigningAuthority {
    /// Builds the controllers' interface to the CA `authority`.
    /// `taken` returns the names and addresses that no kubelet's serving certificate may contain.
    package static func make(
        _ authority: NetPKI.CertificateAuthority, secondsMax: Int64,
        taken: @escaping @Sendable () -> TakenNames = { TakenNames() }
    ) -> Controllers.CertificateAuthority {
        Controllers.CertificateAuthority(
            inspect: { text in parseRequest(text).map(identity) },
            sign: { text, signer, usages, seconds in
                try sign(
                    text, for: signer, usages: usages, seconds: min(seconds ?? secondsMax, secondsMax), by: authority)
            }, masterTicket: { MasterTicket.secretName($0) }, taken: taken)
    }

    /// Signs a request. The certificate gets only the signer's own usage, server or client authentication, whatever
    /// else the request asks for.
    package static func sign(
        _ text: String, for signer: String, usages: [String], seconds: Int64, by authority: NetPKI.CertificateAuthority
    ) throws -> String {
        guard let request = parseRequest(text) else { throw SigningRefusal(description: "the request cannot be read") }
        if let refusal = SignerRules.refusal(of: identity(request), usages: usages, signer: signer) {
            throw SigningRefusal(description: refusal)
        }
        let purpose: CertificateUsage = signer == CertificatePlan.servingSigner ? .server : .client
        let pem = try authority.sign(
            request, usages: [purpose], validitySeconds: seconds)
        return Base64.encode(Array(pem.utf8))
    }

    /// A JWS with HS256 and without its payload. kubeadm compares its text, so the header's order matters.
    package static func signDetached(_ payload: String, keyID: String, key: [UInt8]) -> String {
        let header: String = Base64URL.encode((["alg": "HS256", "kid": .string(keyID)] as JSON).serialized())
        let signed: [UInt8] = Array("\(header).\(Base64URL.encode(payload.utf8))".utf8)
        let code: HMAC<SHA256>.MAC = HMAC<SHA256>.authenticationCode(for: signed, using: SymmetricKey(data: key))
        return "\(header)..\(Base64URL.encode(code))"
    }

    private static func identity(_ request: CertificateRequest) -> RequestedIdentity {
        RequestedIdentity(
            commonName: request.commonName, organizations: request.organizations, dnsNames: request.dnsNames,
            addresses: request.ipAddresses, hasOtherNames: !request.uris.isEmpty)
    }

    private static func parseRequest(_ text: String) -> CertificateRequest? {
        do { return try CertificateRequest(pem: String(decoding: try Base64.decode(text), as: UTF8.self)) } catch {
            return nil
        }
    }
}

extension TakenNames {
    /// The names and addresses to which clients of the API and of services connect.
    /// `masters` are the store's members. `sharedNames` are those in every master's certificate, such as the name of a
    /// load balancer.
    package init(
        masters: [(name: String, host: String)], _ configuration: MasterConfiguration,
        _ sharedNames: ControlPlaneNames = ControlPlaneNames()
    ) {
        let service = "kubernetes.default.svc"
        self.init(
            names: [
                "localhost", "kubernetes", "kubernetes.default", service, "\(service).\(configuration.clusterDomain)"
            ],
            ranges: [configuration.serviceNetwork, configuration.podNetwork].flatMap { CIDR.list($0) ?? [] })
        names.formUnion(sharedNames.dnsNames)
        shared = Set(sharedNames.addresses)
        // A master's IP address is reserved for that master's name. A DNS name other than its own is reserved outright.
        for (name, host) in masters {
            if let address = IPAddress(host) {
                self.masters[name, default: []].insert(address.description)
            } else if host != name {
                names.insert(host.lowercased())
            }
        }
        let ownAddress = configuration.advertiseAddress
        self.masters[configuration.name, default: []].insert(IPAddress(ownAddress)?.description ?? ownAddress)
    }
}
