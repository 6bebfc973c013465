// Compact forms of a Service and an EndpointSlice for the proxy, parsed once from their JSON. Invalid addresses are
// dropped, and so are special ones (`isSpecial`: unspecified, loopback, link-local and multicast). A dual-stack Service
// becomes two values, one for each IP family.
import API
import KernelNetwork

/// A protocol that can be forwarded.
package enum TransportProtocol: String, Hashable, Comparable, Sendable {
    case tcp, udp, sctp
    package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }

    init?(kubernetes name: String) { self.init(rawValue: name.lowercased()) }

    /// The protocol's number in IP headers.
    var number: UInt8 {
        switch self {
        case .tcp: 6
        case .udp: 17
        case .sctp: 132
        }
    }
}

/// The name and protocol of a port, by which Service ports are matched with EndpointSlice ports.
package struct PortKey: Hashable, Comparable, Sendable {
    package var name: String
    package var transport: TransportProtocol
    package static func < (left: Self, right: Self) -> Bool {
        (left.name, left.transport) < (right.name, right.transport)
    }
}

package struct ServicePort: Hashable, Sendable {
    package var key: PortKey
    package var port: UInt16
    /// The node port; 0 if there is none.
    package var nodePort: UInt16
}

package struct ProxyService: Hashable, Sendable {
    package var namespace: String
    package var name: String
    /// The creation time in RFC 3339. If two Services claim the same address, the older one gets it.
    package var created: String
    package var clusterAddress: IPAddress
    /// The Service's `externalIPs`.
    package var externalAddresses: [IPAddress]
    /// The ingress IPs in the Service's status, except those with `ipMode: Proxy`.
    package var loadBalancerAddresses: [IPAddress]
    /// The load balancer addresses that workers announce.
    package var announcedAddresses: [IPAddress]
    /// The `loadBalancerSourceRanges` of this IP family. If there are none, all clients of this family are allowed.
    package var sourceRanges: [CIDR]
    /// Whether `externalTrafficPolicy` is `Local`.
    package var isExternalPolicyLocal: Bool
    /// Whether `internalTrafficPolicy` is `Local`.
    package var isInternalPolicyLocal: Bool
    /// The duration of ClientIP affinity; 0 if there is none.
    package var affinitySeconds: UInt32
    /// The node port for health checks; 0 if there is none.
    package var healthCheckNodePort: UInt16
    package var ports: [ServicePort]

    /// The proxy ignores Services that have one of these labels.
    static let ignoreLabels = ["service.kubernetes.io/service-proxy-name", "service.kubernetes.io/headless"]

    /// Reads a Service. Returns nil if this family's proxy ignores it: it is headless, an ExternalName, another
    /// proxy's, or has no address of the family.
    package init?(_ service: JSON, _ family: IPFamily = .v4) {
        guard let spec = service["spec"], spec["type"]?.string != "ExternalName",
            let address = Self.clusterAddress(spec, family), !address.isSpecial,
            Self.ignoreLabels.allSatisfy({ service.labels[$0] == nil })
        else { return nil }
        namespace = service.namespace
        name = service.name
        created = service["metadata", "creationTimestamp"]?.string ?? ""
        clusterAddress = address
        externalAddresses = Self.addresses(spec["externalIPs"]?.elements.compactMap(\.string), family)
        let ingress = service["status", "loadBalancer", "ingress"]?.elements ?? []
        loadBalancerAddresses = Self.addresses(
            ingress.filter { $0["ipMode"]?.string != "Proxy" }.compactMap { $0["ip"]?.string }, family)
        announcedAddresses = Self.addresses(AnnouncedAddress.all(of: service), family)
        sourceRanges = (spec["loadBalancerSourceRanges"]?.elements ?? []).compactMap(\.string).compactMap {
            CIDR($0.filter { $0 != " " })
        }.filter { $0.family == family }
        isExternalPolicyLocal = spec["externalTrafficPolicy"]?.string == "Local"
        isInternalPolicyLocal = spec["internalTrafficPolicy"]?.string == "Local"
        // Kubernetes' default timeout is three hours.
        affinitySeconds =
            spec["sessionAffinity"]?.string == "ClientIP"
            ? UInt32(clamping: spec["sessionAffinityConfig", "clientIP", "timeoutSeconds"]?.int ?? 10800) : 0
        healthCheckNodePort =
            spec["type"]?.string == "LoadBalancer" && isExternalPolicyLocal
            ? UInt16(clamping: spec["healthCheckNodePort"]?.int ?? 0) : 0
        ports = (spec["ports"]?.elements ?? []).compactMap { port in
            guard let transport = TransportProtocol(kubernetes: port["protocol"]?.string ?? "TCP"),
                let number = port["port"]?.int, (1...65535).contains(number)
            else { return nil }
            return ServicePort(
                key: PortKey(name: port["name"]?.string ?? "", transport: transport), port: UInt16(number),
                nodePort: UInt16(clamping: port["nodePort"]?.int ?? 0))
        }
    }

    /// Returns the Service's cluster IP in this family, or nil if it has none. The second entry of `clusterIPs` is
    /// considered only if the first belongs to the other family, because a Service gets at most one address per family.
    private static func clusterAddress(_ spec: JSON, _ family: IPFamily) -> IPAddress? {
        let strings = spec["clusterIPs"]?.elements.compactMap(\.string) ?? []
        guard let first = (strings.first ?? spec["clusterIP"]?.string).flatMap({ IPAddress($0) }) else {
            return nil
        }
        let address = first.family != family && strings.count > 1 ? IPAddress(strings[1]) : first
        return address?.family == family ? address : nil
    }

    private static func addresses(_ strings: [String]?, _ family: IPFamily) -> [IPAddress] {
        Set((strings ?? []).compactMap { IPAddress($0) }.filter { $0.family == family && !$0.isSpecial }).sorted()
    }

    package var key: String { "\(namespace)/\(name)" }
}

/// An endpoint of one Service port.
package struct ProxyEndpoint: Hashable, Sendable {
    /// The endpoint's address and port.
    package var target: ServiceTarget
    package var isReady: Bool
    package var isServing: Bool
    package var isTerminating: Bool
    /// Whether the endpoint is on this node.
    package var isLocal: Bool
    /// The name of its node; empty if it has none.
    package var node: String
    /// The zones and nodes that should use this endpoint (topology hints).
    package var zoneHints: [String]
    package var nodeHints: [String]

    package init(
        _ target: ServiceTarget, isReady: Bool = true, isServing: Bool = true, isTerminating: Bool = false,
        isLocal: Bool = false, node: String = "", zoneHints: [String] = [], nodeHints: [String] = []
    ) {
        self.target = target
        self.isReady = isReady
        self.isServing = isServing
        self.isTerminating = isTerminating
        (self.isLocal, self.node) = (isLocal, node)
        self.zoneHints = zoneHints
        self.nodeHints = nodeHints
    }
}

package struct ProxySlice: Hashable, Sendable {
    /// `namespace/name` of the service.
    package var service: String
    package var name: String
    /// The IP family of all endpoints in the slice.
    package var family: IPFamily
    package var endpoints: [PortKey: [ProxyEndpoint]]

    /// Reads an EndpointSlice; nil unless it has IP addresses for a Service that this proxy handles.
    package init?(_ slice: JSON, node: String) {
        guard let service = slice.labels["kubernetes.io/service-name"],
            let family = slice["addressType"]?.string.flatMap({ IPFamily(rawValue: $0) }),
            slice.labels["service.kubernetes.io/headless"] == nil
        else { return nil }
        self.service = "\(slice.namespace)/\(service)"
        name = slice.name
        self.family = family
        endpoints = [:]
        let followsPods: Bool =
            slice.labels["endpointslice.kubernetes.io/managed-by"] == "endpointslice-controller.k8s.io"
        for port in slice["ports"]?.elements ?? [] {
            guard let number = port["port"]?.int, (1...65535).contains(number),
                let transport = TransportProtocol(kubernetes: port["protocol"]?.string ?? "TCP")
            else { continue }
            endpoints[PortKey(name: port["name"]?.string ?? "", transport: transport)] =
                (slice["endpoints"]?.elements ?? []).compactMap { Self.endpoint($0, UInt16(number), node, family) }.map
            { followsPods ? Self.ignoringConfirmedLoss($0) : $0 }
        }
    }

    /// The masters mark an endpoint on a lost machine as unready, although it serves and is not terminating. This proxy
    /// avoids such a machine by its own pings, which keeps its clients' affinity.
    private static func ignoringConfirmedLoss(_ endpoint: ProxyEndpoint) -> ProxyEndpoint {
        var endpoint: ProxyEndpoint = endpoint
        endpoint.isReady = endpoint.isReady || (endpoint.isServing && !endpoint.isTerminating)
        return endpoint
    }

    private static func endpoint(
        _ endpoint: JSON, _ port: UInt16, _ node: String, _ family: IPFamily
    ) -> ProxyEndpoint? {
        guard let address = endpoint["addresses"]?.elements.first?.string.flatMap({ IPAddress($0) }),
            address.family == family, !address.isSpecial
        else { return nil }
        let ready = endpoint["conditions", "ready"]?.bool ?? true
        return ProxyEndpoint(
            ServiceTarget(address: address, port: port), isReady: ready,
            isServing: endpoint["conditions", "serving"]?.bool ?? ready,
            isTerminating: endpoint["conditions", "terminating"]?.bool ?? false,
            isLocal: endpoint["nodeName"]?.string == node, node: endpoint["nodeName"]?.string ?? "",
            zoneHints: hints(endpoint, "forZones"), nodeHints: hints(endpoint, "forNodes"))
    }

    private static func hints(_ endpoint: JSON, _ field: String) -> [String] {
        (endpoint["hints", field]?.elements ?? []).compactMap { $0["name"]?.string }
    }
}
