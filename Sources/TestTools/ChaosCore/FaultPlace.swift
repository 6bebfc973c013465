// The kinds of cluster that faults can strike, and what each lacks for a fault. No I/O.

package enum FaultPlace: String, CaseIterable, Sendable {
    /// The cluster of `tern test`: masters on loopback, simulated nodes, and a proxy before the API.
    case test
    /// A development cluster without root.
    case loopback
    /// A development cluster whose hosts are namespaces.
    case namespaces
    /// Real machines, whose masters and workers strike themselves on request.
    case installed
    /// A development cluster with namespaces, while `chaos` runs its workloads there.
    case chaos

    /// A master or worker ends a fault by its own timer, which has this limit.
    package static let timerMillisecondsMax: Int = 60_000

    /// Names what the cluster lacks for this fault; nil if it can strike.
    package func need(of fault: TimedFault, on hosts: FaultHosts) -> String? {
        guard let choice = fault.choice else { return self == .test ? nil : "the cluster of 'tern test'" }
        guard choice.kind.places.contains(self) else {
            if choice.kind.needsPublicNetwork { return "the load balancer of 'chaos'" }
            let names = FaultKind.allCases.filter { $0.places.contains(self) }.map(\.rawValue)
            return "a development cluster with namespaces; this cluster takes \(names.joined(separator: ", "))"
        }
        if !choice.touchesMasters, hosts.workers.isEmpty { return "a cluster with nodes" }
        let needsPeer = [.leadership, .partition].contains(choice.kind) || choice.role == .follower
        if needsPeer, hosts.masters.count == 1 { return "several masters" }
        if choice.kind == .member, hosts.masters.count < 3 { return "three masters" }
        if [.namespaces, .chaos].contains(self) { return nil }
        if choice.role == .balancer, self != .loopback { return "a development cluster" }
        if choice.kind == .isolate, choice.touchesMasters {
            return "a development cluster with namespaces; 'partition' cuts a master off here"
        }
        if self == .test, choice.kind == .restart, choice.touchesWorkers { return "real workers" }
        let hasTimer = self == .installed || choice.kind == .partition
        if hasTimer, fault.milliseconds > Self.timerMillisecondsMax { return "a length of at most 1m" }
        return nil
    }
}
