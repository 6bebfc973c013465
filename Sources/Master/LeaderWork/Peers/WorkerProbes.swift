// The probes of the workers' balancers, as they arrive at this master. They show that a worker runs and that other
// masters serve, also while no Node can be written.
import API
import NetHTTP
import NetPKI
import Synchronization

package final class WorkerProbes: Sendable {
    package struct Arrivals: Sendable {
        /// When the last probe of each node arrived.
        package var byNode: [String: ContinuousClock.Instant] = [:]
        /// When a balancer last named a term in which other masters serve.
        package var othersServedAt: ContinuousClock.Instant?
    }

    private let state: Mutex<Arrivals> = Mutex(Arrivals())

    package init() {}

    package var arrivals: Arrivals { state.withLock { $0 } }

    /// Whether a worker's last probe is no more overdue than half of its interval.
    package var hearsWorker: Bool { state.withLock { $0.byNode.values.contains { .now - $0 < .milliseconds(1500) } } }

    /// A balancer names a term only to a master that does not serve while others do. It needs a certificate for that to
    /// count here, because the claim lowers the verdict.
    package func hear(_ probe: HTTPRequest) {
        guard let client = probe.clientCertificate, client.isUser else { return }
        let prefix: String = "system:node:"
        state.withLock { state in
            if client.commonName.hasPrefix(prefix) {
                state.byNode[String(client.commonName.dropFirst(prefix.count))] = .now
            }
            if probe.header(LeaderHeader.termName) != nil { state.othersServedAt = .now }
        }
    }

    package func forget(_ nodes: [String]) { state.withLock { for node in nodes { $0.byNode[node] = nil } } }
}
