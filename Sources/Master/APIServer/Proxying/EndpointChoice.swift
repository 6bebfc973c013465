// Chooses the servers of a Service that a master tries for one call. It takes the endpoints that kube-proxy would, and
// if there are none, those on nodes whose worker is silent. No I/O: the caller passes the random number generator.
import API

/// A server behind a Service.
struct ServiceBackend: Hashable, Sendable {
    var address: String
    var port: Int
    var node: String?
    /// `namespace/name` of the endpoint's pod.
    var pod: String?
}

struct EndpointChoice: Sendable {
    /// The limit on the servers of one call. kube-apiserver asks an aggregated API as many times in one check.
    private static let backendsMax: Int = 5

    private enum Standing: CaseIterable {
        case ready
        /// The pod is terminating, and still passes its readiness probe.
        case serving
        /// The pod may be unready only because its node's worker does not report.
        case onSilentNode
    }

    /// In the order in which to try them.
    var backends: [ServiceBackend]
    /// Whether they are all on silent nodes.
    var isDoubtful: Bool = false

    init(_ backends: [ServiceBackend]) { self.backends = backends }

    /// Chooses among the endpoints with a port named `portName` that `isAcceptable` accepts.
    init(
        _ slices: [JSON], portName: String, _ service: JSON, using generator: inout some RandomNumberGenerator,
        isSilent: (_ node: String) -> Bool, where isAcceptable: (ServiceBackend) -> Bool
    ) {
        let family = service["spec", "ipFamilies"]?[0]?.string
        let isSticky = service["spec", "sessionAffinity"] == "ClientIP"
        let byFamily = [true, false].map { isFirst in
            slices.filter { ($0["addressType"]?.string == family) == isFirst && $0["addressType"] != "FQDN" }
        }
        backends = []
        for standing in Standing.allCases {
            for slices in byFamily where backends.isEmpty {
                let all = Self.backends(of: slices, portName) { Self.has(standing, $0, isSilent) }
                let ordered = isSticky ? all.sorted { $0.address < $1.address } : all.shuffled(using: &generator)
                backends = Array(Self.spread(ordered).lazy.filter(isAcceptable).prefix(Self.backendsMax))
                isDoubtful = standing == .onSilentNode
            }
        }
    }

    private static func has(_ standing: Standing, _ endpoint: JSON, _ isSilent: (String) -> Bool) -> Bool {
        switch standing {
        case .ready: endpoint["conditions", "ready"]?.bool != false
        case .serving: endpoint["conditions", "serving"] == true && endpoint["conditions", "terminating"] == true
        case .onSilentNode: endpoint["nodeName"]?.string.map(isSilent) ?? false
        }
    }

    /// Puts the first server of each node in front, so that one dead node cannot take all attempts.
    private static func spread(_ backends: [ServiceBackend]) -> [ServiceBackend] {
        var (nodes, first, rest): (Set<String?>, [ServiceBackend], [ServiceBackend]) = ([], [], [])
        for backend in backends {
            if nodes.insert(backend.node).inserted { first.append(backend) } else { rest.append(backend) }
        }
        return first + rest
    }

    private static func backends(
        of slices: [JSON], _ portName: String, where counts: (JSON) -> Bool
    ) -> [ServiceBackend] {
        slices.flatMap { slice -> [ServiceBackend] in
            let ports = slice["ports"]?.elements ?? []
            guard let port = ports.first(where: { ($0["name"]?.string ?? "") == portName })?["port"]?.int,
                (1...65535).contains(port)
            else { return [] }
            return (slice["endpoints"]?.elements ?? []).filter(counts).compactMap { backend($0, Int(port)) }
        }
    }

    private static func backend(_ endpoint: JSON, _ port: Int) -> ServiceBackend? {
        guard let address = endpoint["addresses"]?[0]?.string, IPAddress(address) != nil else { return nil }
        let target = endpoint["targetRef"]
        let isPod = target?["kind"]?.string == "Pod"
        return ServiceBackend(
            address: address, port: port, node: endpoint["nodeName"]?.string,
            pod: isPod ? "\(target?["namespace"]?.string ?? "")/\(target?["name"]?.string ?? "")" : nil)
    }
}
