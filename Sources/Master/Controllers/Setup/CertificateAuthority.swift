// The controllers' interface to the cluster's CA. The controllers have no keys or X.509 code; the master passes in
// closures that parse and sign a request.
import API

/// The identity that a signing request asks for.
package struct RequestedIdentity: Sendable, Hashable {
    package var commonName: String
    package var organizations: [String]
    package var dnsNames: [String]
    package var addresses: [String]
    /// Whether the request has URIs among its subject alternative names.
    package var hasOtherNames: Bool

    package init(
        commonName: String, organizations: [String], dnsNames: [String] = [], addresses: [String] = [],
        hasOtherNames: Bool = false
    ) {
        self.commonName = commonName
        self.organizations = organizations
        self.dnsNames = dnsNames
        self.addresses = addresses
        self.hasOtherNames = hasOtherNames
    }
}

/// The CA's operations that the controllers need. Requests and certificates are base64-encoded PEM, as in a
/// CertificateSigningRequest.
package struct CertificateAuthority: Sendable {
    /// Parses `spec.request`. Returns nil if it is not a valid certificate request.
    package var inspect: @Sendable (_ request: String) -> RequestedIdentity?
    /// Signs `spec.request` and returns the value for `status.certificate`. `seconds` limits the certificate's
    /// lifetime; nil selects the default.
    package var sign:
        @Sendable (_ request: String, _ signer: String, _ usages: [String], _ seconds: Int64?) async throws -> String
    /// Whether `kubernetes.io/kubelet-serving` requests for a node's own name and addresses are approved automatically.
    package var approvesServing: Bool
    /// The names and addresses that no kubelet's serving certificate may contain.
    package var taken: @Sendable () -> TakenNames
    /// Maps a bootstrap token's ID to the name of a Secret in kube-system. That Secret exists only if the token is for
    /// joining masters.
    package var masterTicket: @Sendable (_ token: String) -> String

    package init(
        inspect: @escaping @Sendable (_ request: String) -> RequestedIdentity?,
        sign:
            @escaping @Sendable (_ request: String, _ signer: String, _ usages: [String], _ seconds: Int64?)
            async throws -> String,
        masterTicket: @escaping @Sendable (_ token: String) -> String, approvesServing: Bool = true,
        taken: @escaping @Sendable () -> TakenNames = { TakenNames() }
    ) {
        self.inspect = inspect
        self.sign = sign
        self.approvesServing = approvesServing
        self.taken = taken
        self.masterTicket = masterTicket
    }
}

/// The names and addresses of masters and Services. No kubelet's serving certificate may contain them.
package struct TakenNames: Sendable, Hashable {
    /// Reserved DNS names, such as `kubernetes.default.svc`, `localhost` and the masters' host names.
    package var names: Set<String>
    /// The Service and pod CIDRs.
    package var ranges: [CIDR]
    /// Addresses of each master, by its name. One machine may be a master and a node of the same name.
    package var masters: [String: Set<String>]
    /// Other addresses under which clients reach the masters, such as that of a load balancer.
    package var shared: Set<String> = []

    package init(names: Set<String> = [], ranges: [CIDR] = [], masters: [String: Set<String>] = [:]) {
        self.names = names
        self.ranges = ranges
        self.masters = masters
    }

    /// Describes the owner of an address, for an error message. Returns nil if `node` may use the address.
    /// The owner is "no machine" if `text` is not an address that a machine can have.
    func owner(of text: String, for node: String) -> String? {
        guard let address = IPAddress(text), !address.isLoopback, !address.isUnspecified, !address.isMulticast else {
            return "no machine"
        }
        if ranges.contains(where: { $0.contains(address) }) { return "a Service or a pod" }
        let master = masters.keys.sorted().first {
            $0.lowercased() != node && masters[$0]?.contains(address.description) == true
        }
        if let master { return "the master \(master)" }
        let isMasterAddress = masters.values.contains { $0.contains(address.description) }
        return shared.contains(address.description) && !isMasterAddress ? "the masters' load balancer" : nil
    }
}
