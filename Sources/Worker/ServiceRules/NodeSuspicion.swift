// What this node suspects of other machines, from its pings. Suspicion only steers new connections: an avoided endpoint
// keeps its clients' affinity and its answered flows until the masters remove it. No I/O.

package struct NodeSuspicion: Hashable, Sendable {
    /// From the best place for a new connection to the worst.
    enum Rank: Comparable {
        case answering
        /// The machine answers again, but may have rebooted and lost its pods.
        case returned
        case silent
    }

    /// The nodes that are silent or have returned.
    package let avoided: Set<String>
    private let returned: Set<String>

    /// `returned` are those of `avoided` whose machines answer again.
    package init(avoided: Set<String> = [], returned: Set<String> = []) {
        (self.avoided, self.returned) = (avoided, returned.intersection(avoided))
    }

    func rank(of node: String) -> Rank {
        returned.contains(node) ? .returned : avoided.contains(node) ? .silent : .answering
    }

    /// The endpoints down to the best rank that has a ready one, or else a serving one.
    func preferred(among all: [ProxyEndpoint]) -> [ProxyEndpoint] {
        guard !avoided.isEmpty else { return all }
        let usable = all.contains(where: \.isReady) ? all.filter(\.isReady) : all.filter(\.isServing)
        guard let best = usable.map({ rank(of: $0.node) }).min() else { return all }
        return all.filter { rank(of: $0.node) <= best }
    }
}
