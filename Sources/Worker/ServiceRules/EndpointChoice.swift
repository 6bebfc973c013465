// Selects the endpoints that receive a Service's traffic on this node, with kube-proxy's rules for traffic policies,
// topology hints and terminating endpoints. No I/O.

package struct EndpointChoice: Hashable, Sendable {
    /// The endpoints for the traffic policy `Cluster`. Pods and nodes also use them when the external policy is
    /// `Local`.
    package var cluster: [ProxyEndpoint]
    /// The endpoints for the traffic policy `Local`.
    package var local: [ProxyEndpoint]
    /// Whether the Service has a usable endpoint on any node.
    package var hasEndpointOnAnyNode: Bool { !cluster.isEmpty || !local.isEmpty }

    /// `endpoints` are those of one Service port. `node` and `zone` are this node's name and zone.
    package init(_ endpoints: [ProxyEndpoint], node: String, zone: String) {
        let ready = endpoints.filter(\.isReady)
        let hinted = Self.hinted(ready, node: node, zone: zone)
        cluster = Self.readyOrTerminating(hinted, endpoints)
        let localEndpoints = endpoints.filter(\.isLocal)
        local = Self.readyOrTerminating(localEndpoints.filter(\.isReady), localEndpoints)
    }

    /// The ready endpoints or, if there are none, the terminating ones that still serve (KEP-1669).
    private static func readyOrTerminating(_ ready: [ProxyEndpoint], _ all: [ProxyEndpoint]) -> [ProxyEndpoint] {
        ready.isEmpty ? all.filter { $0.isServing && $0.isTerminating } : ready
    }

    /// Applies topology hints, trying node hints first and then zone hints. A kind of hint is used only if every ready
    /// endpoint has one and at least one names this node or its zone. Otherwise all ready endpoints are returned.
    private static func hinted(_ ready: [ProxyEndpoint], node: String, zone: String) -> [ProxyEndpoint] {
        for (hints, name) in [(\ProxyEndpoint.nodeHints, node), (\ProxyEndpoint.zoneHints, zone)] {
            guard ready.allSatisfy({ !$0[keyPath: hints].isEmpty }) else { continue }
            let matching = ready.filter { $0[keyPath: hints].contains(name) }
            if !matching.isEmpty { return matching }
        }
        return ready
    }
}
