// Finds the records of a name in the zone (Kubernetes DNS specification §2).
import NetDNS

extension Zone {
    /// Returns the records of a name: nil if the name does not exist, and an empty list if it only has names below it.
    /// `labels` are the name's labels without the cluster domain, such as `["web", "default", "svc"]`.
    /// SRV records are built only if `type` asks for them, because a Service may have thousands of endpoints.
    func lookup(_ labels: [String], for type: UInt16) -> [DNSData]? {
        switch labels.last {
        // The cluster domain itself (`origin`).
        case nil: return [soa] + (nameserver.map { [.ns($0)] } ?? [])
        case "dns-version": return labels.count == 1 ? [.txt("1.1.0")] : nil
        case "dns": return lookupServer(labels)
        case "svc": return lookupService(Array(labels.dropLast()), type)
        case "pod": return lookupPod(Array(labels.dropLast()))
        default: return nil
        }
    }

    /// The name `ns.dns.<cluster domain>`; nil if `servers`, the addresses of this DNS server, is empty.
    private var nameserver: DNSName? { servers.isEmpty ? nil : DNSName(labels: ["ns", "dns"] + origin.labels) }

    /// The records of `dns` and `ns.dns`, the name of this DNS server.
    private func lookupServer(_ labels: [String]) -> [DNSData]? {
        guard !servers.isEmpty else { return nil }
        if labels.count == 1 { return [] }
        return labels == ["ns", "dns"] ? servers.map(Self.addressRecord) : nil
    }

    /// The records of a name below `svc`. `labels` end with the namespace, such as `["web", "default"]`.
    private func lookupService(_ labels: [String], _ type: UInt16) -> [DNSData]? {
        guard let namespace = labels.last else { return [] }
        guard labels.count > 1 else { return exists(namespace: namespace) ? [] : nil }
        guard let service = services["\(namespace)/\(labels[labels.count - 2])"] else { return nil }
        if let external = service.externalName {
            // Ignore an `externalName` that is an IP address, because a CNAME must point to a name.
            guard labels.count == 2, HostAddress(external) == nil else { return nil }
            return DNSName(external).map { [.cname($0)] }
        }
        // The forms are `service.namespace`, `hostname.service.namespace` or `_proto.service.namespace`, and
        // `_port._proto.service.namespace`.
        switch labels.count {
        case 2: return records(of: service, type) { _ in true }
        case 3: return endpointRecords(labels[0], of: service) ?? (hasPorts(labels[0], service) ? [] : nil)
        case 4: return portRecords(labels[0], labels[1], of: service, type)
        default: return nil
        }
    }

    /// Returns the Service's address and SRV records for the ports that `isWanted` accepts. Returns nil (NXDOMAIN) if
    /// there are none, as for a headless Service without ready endpoints.
    private func records(
        of service: ServiceRecord, _ type: UInt16, where isWanted: (PortRecord) -> Bool
    ) -> [DNSData]? {
        let base = [service.name, service.namespace, "svc"] + origin.labels
        var addresses: [DNSData] = []
        var targets: [(labels: [String], port: UInt16)] = []
        if service.isHeadless {
            for (endpoint, ports) in endpoints(of: service) {
                let wantedPorts = ports.filter(isWanted)
                guard !wantedPorts.isEmpty || (ports.isEmpty && isWanted(Self.noPort)) else { continue }
                addresses.append(Self.addressRecord(endpoint.address))
                targets += wantedPorts.map { ([endpoint.name] + base, $0.port) }
            }
        } else {
            let wantedPorts = service.ports.filter(isWanted)
            guard !wantedPorts.isEmpty || (service.ports.isEmpty && isWanted(Self.noPort)) else { return nil }
            addresses = service.clusterAddresses.map(Self.addressRecord)
            targets = wantedPorts.map { (base, $0.port) }
        }
        guard [DNSType.srv, DNSType.any].contains(type) else { return addresses.isEmpty ? nil : Self.unique(addresses) }
        // Give all targets the same SRV weight, an equal share of 100.
        let weight = UInt16(clamping: max(1, 100 / max(1, targets.count)))
        let records = targets.compactMap { target in
            DNSName(labels: target.labels).map {
                DNSData.srv(priority: 0, weight: weight, port: target.port, target: $0)
            }
        }
        return addresses.isEmpty ? nil : Self.unique(addresses + records)
    }

    /// A placeholder port, with which a query that names no port matches an endpoint or Service that has none.
    private static let noPort = PortRecord(name: "", proto: "", port: 0)

    /// The addresses of the endpoints with this hostname or generated name (`10-244-1-5`); nil if there are none.
    private func endpointRecords(_ name: String, of service: ServiceRecord) -> [DNSData]? {
        let matching = endpoints(of: service).filter { $0.endpoint.name.lowercased() == name }
        return matching.isEmpty ? nil : Self.unique(matching.map { Self.addressRecord($0.endpoint.address) })
    }

    /// Whether a name such as `_tcp.web.default.svc` exists, that is, whether the Service has a named port of that
    /// protocol.
    private func hasPorts(_ label: String, _ service: ServiceRecord) -> Bool {
        let ports = service.isHeadless ? endpoints(of: service).flatMap(\.ports) : service.ports
        return ports.contains { !$0.name.isEmpty && "_\($0.proto)" == label }
    }

    /// The records of a name such as `_http._tcp.web.default.svc`.
    private func portRecords(
        _ port: String, _ proto: String, of service: ServiceRecord, _ type: UInt16
    ) -> [DNSData]? {
        guard port.hasPrefix("_"), port != "_", proto.hasPrefix("_") else { return nil }
        return records(of: service, type) { "_\($0.name)" == port && "_\($0.proto)" == proto }
    }

    /// The records of a name such as `10-244-1-5.default.pod`.
    private func lookupPod(_ labels: [String]) -> [DNSData]? {
        guard labels.count > 1 else { return [] }
        guard labels.count == 2 else { return nil }
        let address =
            HostAddress(String(labels[0].map { $0 == "-" ? "." : $0 }))
            ?? HostAddress(String(labels[0].map { $0 == "-" ? ":" : $0 }))
        return address.map { [Self.addressRecord($0)] }
    }

    private static func addressRecord(_ address: HostAddress) -> DNSData {
        address.isIPv4 ? .a(address.bytes) : .aaaa(address.bytes)
    }

    private static func unique(_ records: [DNSData]) -> [DNSData] {
        var seen: Set<DNSData> = []
        return records.filter { seen.insert($0).inserted }
    }
}
