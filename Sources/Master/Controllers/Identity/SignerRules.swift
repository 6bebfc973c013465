// The rules for what each built-in certificate signer may issue, as in Kubernetes. They keep a user who may approve
// requests for one signer from obtaining another signer's kind of certificate: a serving certificate must never grant
// API access. No I/O.

/// The rules of `kubernetes.io/...` signers.
package enum SignerRules {
    static let nodePrefix = "system:node:"

    /// Returns the reason why a signer rejects a request, or nil if the request is acceptable.
    package static func refusal(of identity: RequestedIdentity, usages: [String], signer: String) -> String? {
        switch signer {
        case CertificatePlan.servingSigner: validateServing(identity, Set(usages))
        case CertificatePlan.clientSigner: validateNodeClient(identity, Set(usages))
        case CertificatePlan.apiClientSigner: validateClient(identity, usages)
        default: "unrecognized signerName: \"\(signer)\""
        }
    }

    private static func validateServing(_ identity: RequestedIdentity, _ usages: Set<String>) -> String? {
        if identity.organizations != ["system:nodes"] { return "subject organization is not system:nodes" }
        if identity.dnsNames.isEmpty && identity.addresses.isEmpty { return "DNS or IP subjectAltName is required" }
        if identity.hasOtherNames { return "URI subjectAltNames are not allowed" }
        if let problem = validateUsages(usages, with: "server auth") { return problem }
        return validateNodeName(identity)
    }

    private static func validateNodeClient(_ identity: RequestedIdentity, _ usages: Set<String>) -> String? {
        if identity.organizations != ["system:nodes"] { return "subject organization is not system:nodes" }
        if !identity.dnsNames.isEmpty { return "DNS subjectAltNames are not allowed" }
        if !identity.addresses.isEmpty { return "IP subjectAltNames are not allowed" }
        if identity.hasOtherNames { return "URI subjectAltNames are not allowed" }
        return validateNodeName(identity) ?? validateUsages(usages, with: "client auth")
    }

    private static func validateNodeName(_ identity: RequestedIdentity) -> String? {
        identity.commonName.hasPrefix(nodePrefix) ? nil : "subject common name does not begin with system:node:"
    }

    /// Returns an error unless the usages are exactly `digital signature` and `purpose`. The usage `key encipherment`,
    /// which is for RSA keys, is optional.
    private static func validateUsages(_ usages: Set<String>, with purpose: String) -> String? {
        let wanted: Set<String> = ["digital signature", "key encipherment", purpose]
        if usages.union(["key encipherment"]) == wanted { return nil }
        return "usages did not match [\(wanted.sorted().joined(separator: " "))]"
    }

    /// Any client certificate, except for the group `system:masters`: no request may obtain that group.
    private static func validateClient(_ identity: RequestedIdentity, _ usages: [String]) -> String? {
        let allowed: Set<String> = ["digital signature", "key encipherment", "client auth"]
        if let other = usages.first(where: { !allowed.contains($0) }) {
            return "invalid usage for client certificate: \(other)"
        }
        if !usages.contains("client auth") { return "missing required usage for client certificate: client auth" }
        return identity.organizations.contains("system:masters")
            ? "use of \(CertificatePlan.apiClientSigner) signer with system:masters group is not allowed" : nil
    }
}
