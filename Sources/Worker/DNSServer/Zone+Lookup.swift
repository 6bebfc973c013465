// Finds the records of a name in the zone (Kubernetes DNS specification §2).
import NetDNS

extension Zone {
    /// Returns the records of a name: nil if the name does not exist, and an empty set if it only has names below it.
    /// `labels` are the name's labels without the cluster domain, such as `["web", "default", "svc"]`.
    mutating func lookup(_ labels: [String]) -> RecordSet? {
        if labels.last == "svc" { return lookupService(Array(labels.dropLast())) }
        return lookupOutsideServices(labels).map { RecordSet($0) }
    }

    private func lookupOutsideServices(_ labels: [String]) -> [DNSData]? {
        switch labels.last {
        // The cluster domain itself (`origin`).
        case nil: return [soa] + (nameserver.map { [.ns($0)] } ?? [])
        case "dns-version": return labels.count == 1 ? [.txt("1.1.0")] : nil
        case "dns": return lookupServer(labels)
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
        return labels == ["ns", "dns"] ? servers.map(\.record) : nil
    }

    /// The records of a name below `svc`. `labels` end with the namespace, such as `["web", "default"]`.
    private mutating func lookupService(_ labels: [String]) -> RecordSet? {
        guard let namespace = labels.last else { return RecordSet() }
        guard labels.count > 1 else { return exists(namespace: namespace) ? RecordSet() : nil }
        let key = "\(namespace)/\(labels[labels.count - 2])"
        guard let service = services[key] else { return nil }
        if let external = service.externalName {
            // Ignore an `externalName` that is an IP address, because a CNAME must point to a name.
            guard labels.count == 2, HostAddress(external) == nil else { return nil }
            return DNSName(external).map { RecordSet([.cname($0)]) }
        }
        if prepared[key] == nil {
            prepared[key] = ServiceNames(service, endpoints: endpoints(of: service), origin: origin)
        }
        return prepared[key]?.records(Array(labels.dropLast(2)))
    }

    /// The records of a name such as `10-244-1-5.default.pod`.
    private func lookupPod(_ labels: [String]) -> [DNSData]? {
        guard labels.count > 1 else { return [] }
        guard labels.count == 2 else { return nil }
        let address =
            HostAddress(String(labels[0].map { $0 == "-" ? "." : $0 }))
            ?? HostAddress(String(labels[0].map { $0 == "-" ? ":" : $0 }))
        return address.map { [$0.record] }
    }
}
