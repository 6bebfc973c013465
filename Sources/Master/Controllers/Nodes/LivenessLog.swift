// Turns the nodes' liveness, round by round, into lines for the leader's log. A change gives one line, and nodes with
// the same change share it. No I/O.

package struct LivenessLog: Sendable {
    private static let namesMax: Int = 10
    /// A node that is only late is not worth a line. After a fail-over, every node is late for a moment.
    private static let quietMilliseconds: Int64 = 4000

    private enum Standing: Hashable, Sendable {
        case excused(Reprieve, since: Int64, isLogged: Bool)
        case lost
    }
    private var standings: [String: Standing] = [:]
    /// A stock kubelet is excused between any two heartbeats, so it gets one line for each term.
    private var loggedStockNodes: Set<String> = []

    package init() {}

    /// `nodes` are all nodes, ordered by name. The pods of a lost node that is `booting` stay for now.
    package mutating func lines(
        _ nodes: [NodeView], liveness: (String) -> Liveness, booting: Set<String> = [], now: Int64
    ) -> [String] {
        var next: [String: Standing] = [:]
        var namesByNews: [String: [String]] = [:]
        for node in nodes {
            let (standing, news) = step(node, liveness(node.name), isBooting: booting.contains(node.name), now: now)
            next[node.name] = standing
            if let news { namesByNews[news, default: []].append(node.name) }
        }
        standings = next
        if !loggedStockNodes.isEmpty { loggedStockNodes.formIntersection(nodes.map(\.name)) }
        return namesByNews.sorted { $0.key < $1.key }.map { (news: String, names: [String]) -> String in
            let rest: String = names.count > Self.namesMax ? " and \(names.count - Self.namesMax) more" : ""
            return "node \(names.prefix(Self.namesMax).joined(separator: ", "))\(rest): \(news)"
        }
    }

    private mutating func step(
        _ node: NodeView, _ liveness: Liveness, isBooting: Bool, now: Int64
    ) -> (Standing?, news: String?) {
        let old: Standing? = standings[node.name]
        // No reprieve makes a node ready again that this or an earlier leader has marked.
        if node.conditions["Ready"]?.status == "Unknown" { return (.lost, nil) }
        switch liveness {
        case .heard: return (nil, old == .lost ? "is back" : nil)
        case .lost:
            let pods: String = isBooting ? "; it may be booting as this master did, so its pods stay for now" : ""
            return (.lost, old == .lost ? nil : "is lost: it sends no heartbeats\(pods)")
        case .excused(let reprieve, _):
            if old == .lost { return (.lost, nil) }
            var (since, isLogged): (Int64, Bool) = (now, false)
            if case .excused(reprieve, let start, let wasLogged)? = old { (since, isLogged) = (start, wasLogged) }
            let isDue: Bool =
                switch reprieve {
                case .newLeader, .stalledMaster, .firstNodeBack: now - since >= Self.quietMilliseconds
                case .stockLease: loggedStockNodes.insert(node.name).inserted
                case .neverReported, .manyLate, .slowDisk: true
                }
            let news: String = "is silent but counts as alive, because \(reprieve.explanation)"
            return (.excused(reprieve, since: since, isLogged: isLogged || isDue), isDue && !isLogged ? news : nil)
        }
    }
}
