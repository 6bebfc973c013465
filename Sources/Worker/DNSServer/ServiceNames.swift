// The DNS records of one Service and of all names below it (Kubernetes DNS specification §2.3 and §2.4). They are built
// once, so that a query takes no longer for a Service with thousands of endpoints. No I/O.
import NetDNS

/// The records of one name, without duplicates.
struct RecordSet: Sendable {
    private var all: [DNSData] = []
    private var byType: [UInt16: [DNSData]] = [:]

    init(_ records: [DNSData] = []) {
        var seen: Set<DNSData> = []
        all = records.count < 2 ? records : records.filter { seen.insert($0).inserted }
        byType = Dictionary(grouping: all, by: \.type)
    }

    /// The records that answer a question of this type.
    subscript(type: UInt16) -> [DNSData] { type == DNSType.any ? all : byType[type] ?? [] }
}

extension HostAddress {
    /// The address as the data of an A or AAAA record.
    var record: DNSData { isIPv4 ? .a(bytes) : .aaaa(bytes) }
}

struct ServiceNames: Sendable {
    /// The addresses of a name, and the targets of its SRV records.
    private struct Draft {
        var addresses: [DNSData] = []
        var targets: [(name: DNSName?, port: UInt16)] = []

        var records: RecordSet {
            // Give all targets the same SRV weight, an equal share of 100.
            let weight = UInt16(clamping: max(1, 100 / max(1, targets.count)))
            let services = targets.compactMap { target in
                target.name.map { DNSData.srv(priority: 0, weight: weight, port: target.port, target: $0) }
            }
            return RecordSet(addresses + services)
        }
    }

    /// The records of the Service's own name, under `[]`, and of names such as `["_http", "_tcp"]`. A name without an
    /// address is absent (NXDOMAIN), as is that of a headless Service without ready endpoints.
    private var sets: [[String]: RecordSet] = [:]
    /// The addresses of the endpoints, by hostname or generated name (`10-244-1-5`).
    private var hosts: [String: [DNSData]] = [:]
    /// The labels such as `_tcp` of the protocols that have a named port.
    private var protocols: Set<String> = []

    /// `endpoints` are the published ones, each with the ports of its slice.
    init(_ service: ServiceRecord, endpoints: [(endpoint: EndpointRecord, ports: [PortRecord])], origin: DNSName) {
        let base = [service.name, service.namespace, "svc"] + origin.labels
        var drafts: [[String]: Draft] = [:]
        if !service.isHeadless {
            add(service.clusterAddresses.map(\.record), named: DNSName(labels: base), service.ports, to: &drafts)
        }
        for (endpoint, ports) in endpoints {
            hosts[endpoint.name.lowercased(), default: []].append(endpoint.address.record)
            guard service.isHeadless else { continue }
            add([endpoint.address.record], named: DNSName(labels: [endpoint.name] + base), ports, to: &drafts)
        }
        sets = drafts.filter { !$0.value.addresses.isEmpty }.mapValues(\.records)
    }

    private mutating func add(
        _ addresses: [DNSData], named target: DNSName?, _ ports: [PortRecord], to drafts: inout [[String]: Draft]
    ) {
        drafts[[], default: Draft()].addresses += addresses
        for port in ports {
            drafts[[], default: Draft()].targets.append((target, port.port))
            guard !port.name.isEmpty else { continue }
            let labels = ["_\(port.name)", "_\(port.proto)"]
            drafts[labels, default: Draft()].addresses += addresses
            drafts[labels, default: Draft()].targets.append((target, port.port))
            protocols.insert(labels[1])
        }
    }

    /// The records of a name, given by its labels before the Service's name; nil if the name does not exist.
    func records(_ labels: [String]) -> RecordSet? {
        guard labels.count == 1 else { return sets[labels] }
        return hosts[labels[0]].map { RecordSet($0) } ?? (protocols.contains(labels[0]) ? RecordSet() : nil)
    }
}
