// Finds conntrack entries that lead to the wrong endpoint. An answered UDP flow is stale when its endpoint no longer
// serves, by kube-proxy's rule. An unanswered entry of any protocol is stale when new connections no longer go there,
// because it would capture the next connection from the same source port. An answered TCP or SCTP connection is never
// stale, and a change of traffic policy leaves all flows alone. No I/O.
import API
import KernelNetwork

package struct StaleFlows: Sendable {
    private struct Frontend: Hashable {
        /// nil for a node port, which is open at every address of the node.
        var address: IPAddress?
        var transport: UInt8
        var port: UInt16
    }

    private struct Endpoints {
        /// Those that may keep their answered flows; nil if all may.
        var serving: Set<ServiceTarget>?
        /// Those that serve, and are not avoided.
        var preferred: Set<ServiceTarget>
    }

    private var frontends: [Frontend: Endpoints] = [:]
    private var nodeAddresses: Set<IPAddress> = []
    /// Whether an answered flow can be stale. Otherwise the kernel need not list those.
    package private(set) var includesAnswered: Bool = false

    package init() {}

    /// Returns a copy in which node ports and host ports match at these addresses of the node.
    package func at(nodeAddresses: Set<IPAddress>) -> Self {
        var copy = self
        copy.nodeAddresses = nodeAddresses
        return copy
    }

    package var isEmpty: Bool { frontends.isEmpty }

    /// Adds a Service's ports. A UDP port without a serving endpoint keeps its answered flows, because they have no
    /// better destination.
    package mutating func add(_ service: ProxyService, _ state: ServiceState) {
        for port in service.ports {
            let serving = Set(state.publishedEndpoints(service.key, port.key).filter(\.isServing).map(\.target))
            let preferred = Set(state.endpoints(service.key, port.key).filter(\.isServing).map(\.target))
            for address in [service.clusterAddress] + service.externalAddresses + service.loadBalancerAddresses {
                add(address, port.key.transport, port.port, serving: serving, preferred: preferred)
            }
            if port.nodePort != 0 {
                add(nil, port.key.transport, port.nodePort, serving: serving, preferred: preferred)
            }
        }
    }

    package mutating func add(_ service: LocalService) {
        for transport in service.transports {
            var preferred = Set(service.targets(transport))
            // The node's own processes and the firewall's probe connect to the node's port, whatever pods do.
            if transport != .udp {
                preferred.insert(ServiceTarget(address: service.address, port: service.listeningPort))
            }
            let serving = preferred.union(service.avoidedEndpoints[transport] ?? [])
            add(service.address, transport, service.port, serving: serving, preferred: preferred)
        }
    }

    /// Adds a pod's host port. Without a host address it matches at every address of the node, like a node port.
    package mutating func add(_ port: HostPortRule) {
        let target = ServiceTarget(address: port.podAddress, port: port.podPort)
        add(port.hostAddress, port.transport, port.hostPort, serving: [target], preferred: [target])
    }

    private mutating func add(
        _ address: IPAddress?, _ transport: TransportProtocol, _ port: UInt16, serving: Set<ServiceTarget>,
        preferred: Set<ServiceTarget>
    ) {
        let movesAnswered = transport == .udp && !serving.isEmpty
        includesAnswered = includesAnswered || movesAnswered
        frontends[Frontend(address: address, transport: transport.number, port: port)] = Endpoints(
            serving: movesAnswered ? serving : nil, preferred: preferred)
    }

    /// Whether the flow goes to a known address and port, but was forwarded to an endpoint (`flow.server`) that should
    /// not have it.
    package func isStale(_ flow: TrackedFlow) -> Bool {
        func endpoints(at address: IPAddress?) -> Endpoints? {
            frontends[Frontend(address: address, transport: flow.transport, port: flow.destinationPort)]
        }
        let ofNodePort = nodeAddresses.contains(flow.destination) ? endpoints(at: nil) : nil
        guard let known = endpoints(at: flow.destination) ?? ofNodePort,
            let right = flow.isAnswered ? known.serving : known.preferred
        else { return false }
        return !right.contains(ServiceTarget(address: flow.server, port: flow.serverPort))
    }
}
