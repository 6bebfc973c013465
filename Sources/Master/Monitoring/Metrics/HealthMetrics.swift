// The gauges for alerts that no single component owns: loops, nodes, the clock and the cluster's CA.
import API
import Controllers
import Identity
import NetHTTP
import NetPKI

package enum HealthMetrics {
    package static func follow(
        _ monitor: LoopMonitor, _ controllers: ControllerGroup, _ identity: ClusterIdentity, _ registry: MetricsRegistry
    ) throws {
        let loops: MetricFamily = registry.gauge(
            "tern_loop_troubles", help: "Objects on which a loop makes no progress.", labels: ["state"])
        let nodes: MetricFamily = registry.gauge("tern_nodes_not_ready", help: "Nodes that are not Ready.")
        let clock: MetricFamily = registry.gauge("tern_clock_seconds", help: "This master's time, since 1970.")
        let ends: [Int64] = try [identity.clusterCA, identity.storeCA, identity.frontProxyCA].map {
            try ClientCertificate(pem: $0.ownPEM).notAfter
        }
        registry.gauge("tern_authority_expiry_seconds", help: "When the first CA expires, since 1970.").set(
            Double(ends.min() ?? 0))
        registry.onCollect { [weak controllers] in
            let troubles: [LoopMonitor.Trouble] = monitor.troubles
            for kind in LoopMonitor.Trouble.Kind.allCases {
                loops.set(Double(troubles.count { $0.kind == kind }), [kind.rawValue])
            }
            nodes.set(Double(controllers?.unreadyNodeCount ?? 0))
            clock.set(Timestamp.nowSeconds())
        }
    }
}
