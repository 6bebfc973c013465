// Compact forms of Services and EndpointSlices, with only the fields that the cluster's DNS zone needs.
import API

/// The bytes of an address: 4 for IPv4, 16 for IPv6.
package struct HostAddress: Hashable, Sendable {
    package var bytes: [UInt8]

    package init(bytes: [UInt8]) { self.bytes = bytes }

    /// Parses an IP address; nil if it is invalid.
    package init?(_ text: String) {
        guard let address = IPAddress(text) else { return nil }
        bytes = address.bytes
    }

    package var isIPv4: Bool { bytes.count == 4 }
}

/// One address behind a service.
package struct EndpointRecord: Hashable, Sendable {
    package var address: HostAddress
    /// The pod's hostname, if it has one and its subdomain is this Service.
    package var hostname: String?
    /// The name for an endpoint without a hostname: its address with dashes, such as `10-244-1-5`.
    package var generatedName: String
    package var isReady: Bool

    package var name: String { hostname ?? generatedName }
}

/// A service port by its name.
package struct PortRecord: Hashable, Sendable {
    package var name: String
    /// The protocol in lower case, as in SRV names: "tcp", "udp" or "sctp".
    package var proto: String
    package var port: UInt16
}

extension PortRecord {
    init?(_ port: JSON) {
        guard let number = port["port"]?.int, (1...65535).contains(number) else { return nil }
        self.init(
            name: port["name"]?.string ?? "", proto: (port["protocol"]?.string ?? "TCP").lowercased(),
            port: UInt16(number))
    }
}

/// A Service as DNS sees it.
package struct ServiceRecord: Hashable, Sendable {
    package var namespace: String
    package var name: String
    /// The cluster IPs, at most one of each family; empty for headless services.
    package var clusterAddresses: [HostAddress]
    package var isHeadless: Bool
    package var externalName: String?
    package var publishesNotReady: Bool
    package var ports: [PortRecord]

    /// Reads a Service; nil if it is unusable.
    package init?(_ service: JSON) {
        guard !service.name.isEmpty, let spec = service["spec"] else { return nil }
        namespace = service.namespace
        name = service.name
        let clusterIPs = spec["clusterIPs"]?.elements.compactMap(\.string) ?? []
        let addresses = clusterIPs.isEmpty ? [spec["clusterIP"]?.string ?? ""] : clusterIPs
        isHeadless = addresses[0] == "None"
        // Keep only the first address of each IP family, and none for a headless Service. No others were allocated.
        var families: Set<Bool> = []
        clusterAddresses =
            isHeadless ? [] : addresses.compactMap { HostAddress($0) }.filter { families.insert($0.isIPv4).inserted }
        externalName = spec["type"]?.string == "ExternalName" ? spec["externalName"]?.string : nil
        publishesNotReady = spec["publishNotReadyAddresses"]?.bool ?? false
        ports = (spec["ports"]?.elements ?? []).compactMap { PortRecord($0) }
    }

    package var key: String { "\(namespace)/\(name)" }
}

/// An EndpointSlice as DNS sees it.
package struct SliceRecord: Hashable, Sendable {
    /// `namespace/name` of the service.
    package var service: String
    package var endpoints: [EndpointRecord]
    package var ports: [PortRecord]

    package init?(_ slice: JSON) {
        guard let service = slice.labels["kubernetes.io/service-name"],
            ["IPv4", "IPv6"].contains(slice["addressType"]?.string)
        else { return nil }
        self.service = "\(slice.namespace)/\(service)"
        endpoints = (slice["endpoints"]?.elements ?? []).flatMap { endpoint in
            (endpoint["addresses"]?.elements ?? []).compactMap(\.string).compactMap { text in
                HostAddress(text).map {
                    EndpointRecord(
                        address: $0, hostname: endpoint["hostname"]?.string,
                        generatedName: String(text.map { ".:".contains($0) ? "-" : $0 }),
                        isReady: endpoint["conditions", "ready"]?.bool ?? true)
                }
            }
        }
        ports = (slice["ports"]?.elements ?? []).compactMap { PortRecord($0) }
    }
}
