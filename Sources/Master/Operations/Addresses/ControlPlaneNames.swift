// The control-plane endpoint and the extra certificate names (SANs) of the masters, such as those of a load balancer, a
// DNS record or a NAT router. They are stored in a ConfigMap and appear in every master's certificate. Validation
// follows kubeadm's rules. No I/O.
import API

/// The reason why a name was refused.
package struct ControlPlaneNameError: Error, Sendable, Hashable, CustomStringConvertible {
    package var description: String
}

package struct ControlPlaneNames: Hashable, Sendable {
    /// The ConfigMap in kube-system.
    package static let object = "tern-control-plane"
    private static let endpointKey = "controlPlaneEndpoint"
    private static let extraNamesKey = "certSANs"
    private static let sharedAddressKey: String = "apiAddress"
    private static let formerAddressesKey: String = "formerAPIAddresses"
    private static let formerAddressesMax: Int = 8
    private static let defaultPort = 6443
    /// The maximum number of extra names. Clients reject an oversized certificate, which would lock everyone out of the
    /// API.
    package static let extraNamesMax = 100

    /// The shared `host:port` of all masters; nil if each is reached at its own address.
    package private(set) var endpoint: String?
    /// Additional names and addresses for the certificates.
    package private(set) var extraNames: [String] = []
    private var endpointHost: String?
    /// The address that one of the masters holds at a time.
    package private(set) var sharedAddress: IPAddress?
    /// The latest addresses that were shared before. A kubeconfig that names one of them follows the change.
    package private(set) var formerAddresses: [IPAddress] = []

    package init() {}

    /// Reads the ConfigMap. Invalid names are ignored, because an operator may have edited the object.
    package init(_ configMap: JSON) {
        let data = configMap["data"]?.stringMap ?? [:]
        do throws(ControlPlaneNameError) { try use(endpoint: data[Self.endpointKey] ?? "") } catch { endpoint = nil }
        sharedAddress = data[Self.sharedAddressKey].flatMap { IPAddress($0) }
        formerAddresses = Self.splitList([data[Self.formerAddressesKey] ?? ""]).suffix(Self.formerAddressesMax)
            .compactMap { IPAddress($0) }
        extraNames = Array(
            Self.splitList([data[Self.extraNamesKey] ?? ""]).lazy.filter { Self.isValidName($0, mayBeWildcard: true) }
                .prefix(Self.extraNamesMax))
    }

    package var configMap: JSON {
        var data = [Self.extraNamesKey: extraNames.joined(separator: ",")]
        if let endpoint { data[Self.endpointKey] = endpoint }
        data[Self.sharedAddressKey] = sharedAddress?.description
        if !formerAddresses.isEmpty {
            data[Self.formerAddressesKey] = formerAddresses.map(\.description).joined(separator: ",")
        }
        return [
            "apiVersion": "v1", "kind": "ConfigMap",
            "metadata": ["name": .string(Self.object), "namespace": "kube-system"], "data": JSON(data)
        ]
    }

    /// Sets the endpoint from `HOST` or `HOST:PORT`. An empty string removes it.
    package mutating func use(endpoint text: String) throws(ControlPlaneNameError) {
        guard !text.isEmpty else { return (endpoint, endpointHost) = (nil, nil) }
        let (host, port) = Self.split(text)
        guard let number = port.isEmpty ? Self.defaultPort : Int(port), (1...65_535).contains(number) else {
            throw ControlPlaneNameError(
                description: "\(text): port \(port) must be a valid number between 1 and 65535, inclusive")
        }
        guard Self.isValidName(host, mayBeWildcard: false) else {
            throw ControlPlaneNameError(
                description: "\(text): host '\(host)' must be a valid IP address or a valid RFC-1123 DNS subdomain")
        }
        (endpoint, endpointHost) = ("\(host.bracketed):\(number)", host)
    }

    /// Whether clients are sent to the shared address itself, and not to a name or a load balancer.
    package var endpointIsShared: Bool { sharedAddress != nil && endpointHost == sharedAddress?.description }

    /// Sets the shared address, and makes it the endpoint unless there is another one. An empty string removes it.
    package mutating func use(sharedAddress text: String, port: String) throws(ControlPlaneNameError) {
        let address: IPAddress? = IPAddress(text)
        guard text.isEmpty || address.map({ $0.isUnspecified || $0.isLoopback || $0.isMulticast }) == false else {
            throw ControlPlaneNameError(description: "'\(text)' is no IP address that machines can share")
        }
        if endpoint == nil || endpointIsShared {
            try use(endpoint: address.map { "\($0.description.bracketed):\(port)" } ?? "")
        }
        sharedAddress = address
    }

    /// Remembers the shared address of the `stored` names, if these names replace or remove it.
    package mutating func succeed(_ stored: ControlPlaneNames) {
        let all: [IPAddress] = stored.formerAddresses + [stored.sharedAddress].compactMap(\.self)
        formerAddresses = Array(all.filter { $0 != sharedAddress }.suffix(Self.formerAddressesMax))
    }

    /// Replaces the additional names. Each text may contain several names, separated by commas.
    package mutating func use(extraNames texts: [String]) throws(ControlPlaneNameError) {
        let names = Self.splitList(texts)
        if let invalid = names.first(where: { !Self.isValidName($0, mayBeWildcard: true) }) {
            throw ControlPlaneNameError(
                description:
                    "'\(invalid)' must be a valid IP address, a valid RFC-1123 DNS subdomain, or a wildcard of one")
        }
        guard names.count <= Self.extraNamesMax else {
            throw ControlPlaneNameError(
                description: "\(names.count) names: a certificate has at most \(Self.extraNamesMax) of them")
        }
        extraNames = names
    }

    private var all: [String] {
        [endpointHost, endpointIsShared ? nil : sharedAddress?.description].compactMap(\.self) + extraNames
    }
    /// The names that are not IP addresses, for a certificate's DNS names.
    package var dnsNames: [String] { all.filter { IPAddress($0) == nil } }
    package var addresses: [String] { all.compactMap { IPAddress($0)?.description } }

    // MARK: - Rules

    private static func splitList(_ texts: [String]) -> [String] {
        texts.flatMap { $0.split(separator: ",") }.map { $0.filter { !$0.isWhitespace } }.filter { !$0.isEmpty }
    }

    private static func isValidName(_ text: String, mayBeWildcard: Bool) -> Bool {
        if IPAddress(text) != nil { return true }
        let name = mayBeWildcard && text.hasPrefix("*.") ? String(text.dropFirst(2)) : text
        // `dnsSubdomain` returns the name's problems.
        return Names.dnsSubdomain(name).isEmpty
    }

    /// Splits `HOST[:PORT]`; the port is empty if there is none. An IPv6 address without a port needs no brackets.
    private static func split(_ text: String) -> (host: String, port: String) {
        if IPAddress(text) != nil { return (text, "") }
        guard let colon = text.lastIndex(of: ":"), !text.hasSuffix("]") else { return (unbracketed(text), "") }
        return (unbracketed(String(text[..<colon])), String(text[text.index(after: colon)...]))
    }

    private static func unbracketed(_ host: String) -> String {
        guard host.hasPrefix("["), host.hasSuffix("]"), host.contains(":") else { return host }
        return String(host.dropFirst().dropLast())
    }
}
