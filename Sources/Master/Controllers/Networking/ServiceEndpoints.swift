// Determines which pods back a Service, and on which ports. Both Endpoints and EndpointSlices are built from the
// result.

import API

/// A port of an endpoint.
struct EndpointPort: Sendable, Hashable {
    var name: String
    var number: Int64
    /// The protocol: `TCP`, `UDP` or `SCTP`.
    var transport: String
    var appProtocol: String

    static func isOrderedBefore(_ left: EndpointPort, _ right: EndpointPort) -> Bool {
        (left.name, left.number, left.transport) < (right.name, right.number, right.transport)
    }

    var json: JSON {
        var json: JSON = ["port": .int(number), "protocol": .string(transport)]
        json["name"] = .string(name)
        if !appProtocol.isEmpty { json["appProtocol"] = .string(appProtocol) }
        return json
    }
}

/// A pod behind a service.
struct ServiceBackend: Sendable {
    var pod: PodView
    var address: String
    var ports: [EndpointPort]
}

/// A service and the pods that its selector finds.
struct ServiceEndpoints: Sendable {
    let service: JSON
    let publishesNotReady: Bool
    let isHeadless: Bool
    let hasTrafficDistribution: Bool
    let backends: [ServiceBackend]

    /// The address families of a service, the primary one first.
    static func families(of service: JSON) -> [IPFamily] {
        let families = (service["spec", "ipFamilies"]?.elements ?? []).compactMap {
            IPFamily(rawValue: $0.string ?? "")
        }
        return families.isEmpty ? [.v4] : families
    }

    /// Selects the pods' addresses of `family`, or of the Service's primary family if that is nil. Returns nil for an
    /// ExternalName Service and for a Service without a selector, whose endpoints are managed by users.
    init?(_ service: JSON, pods: [PodView], family: IPFamily? = nil) {
        let selector = service["spec", "selector"]?.stringMap ?? [:]
        guard !selector.isEmpty, service["spec", "type"]?.string != "ExternalName" else { return nil }
        self.service = service
        publishesNotReady = service["spec", "publishNotReadyAddresses"]?.bool ?? false
        isHeadless = service["spec", "clusterIP"]?.string == "None"
        hasTrafficDistribution = service["spec", "trafficDistribution"] != nil
        let isV6 = (family ?? Self.families(of: service)[0]) == .v6
        let ports = service["spec", "ports"]?.elements ?? []
        // Replicas have the same ports, so those of the previous pod mostly serve the next one.
        var last: (own: [ContainerPort], resolved: [EndpointPort])?
        backends = pods.compactMap { pod in
            guard selector.allSatisfy({ pod.labels[$0.key] == $0.value }), !pod.isFinished, !pod.nodeName.isEmpty,
                let address = pod.addresses.first(where: { $0.utf8.contains(UInt8(ascii: ":")) == isV6 })
            else { return nil }
            if last?.own != pod.ports {
                last = (pod.ports, ports.compactMap { Self.resolve($0, pod) }.sorted(by: EndpointPort.isOrderedBefore))
            }
            return ServiceBackend(pod: pod, address: address, ports: last?.resolved ?? [])
        }
    }

    /// Resolves a Service port's `targetPort` for a pod; the default is the Service port itself. Returns nil if the
    /// target is a name that the pod does not have.
    private static func resolve(_ port: JSON, _ pod: PodView) -> EndpointPort? {
        let transport = port["protocol"]?.string ?? "TCP"
        let target = port["targetPort"]
        var number = target?.int ?? (target?.string).flatMap { Int64($0) }
        if number == nil, let name = target?.string {
            guard let containerPort = pod.ports.first(where: { $0.name == name && $0.transport == transport }) else {
                return nil
            }
            number = containerPort.number
        }
        return EndpointPort(
            name: port["name"]?.string ?? "", number: number ?? port.number("port"), transport: transport,
            appProtocol: port["appProtocol"]?.string ?? "")
    }
}

extension ServiceBackend {
    /// The endpoint's `targetRef`.
    var reference: JSON {
        ["kind": "Pod", "namespace": .string(pod.namespace), "name": .string(pod.name), "uid": .string(pod.uid)]
    }

    /// The pod's hostname if its `subdomain` is this Service, and otherwise nil.
    func hostname(in service: JSON) -> String? {
        !pod.hostname.isEmpty && pod.subdomain == service.name ? pod.hostname : nil
    }
}
