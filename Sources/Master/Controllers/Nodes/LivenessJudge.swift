// The node controller's access to the nodes' liveness, and the log lines about it. Logging changes no decision and
// starts no timer.

struct LivenessJudge: Sendable {
    private let health: Locked<NodeHealth>
    private let options: ControllerOptions
    private let lines: Locked<LivenessLog> = Locked(LivenessLog())
    /// Whether the last round found a node that was not heard.
    private let wasAnySilent: Locked<Bool> = Locked(false)

    init(health: Locked<NodeHealth>, options: ControllerOptions) { (self.health, self.options) = (health, options) }

    func beginTerm() { lines.withLock { $0 = LivenessLog() } }

    func liveness(of nodes: [NodeView], now: Int64) -> [String: Liveness] {
        let writeDelay: Int64 = options.writeDelay()
        return health.withLock { health in
            Dictionary(
                nodes.map {
                    ($0.name, health.liveness(of: $0, options.nodeLifecycle, writeDelay: writeDelay, now: now))
                },
                uniquingKeysWith: { $1 })
        }
    }

    func log(_ nodes: [NodeView], _ liveness: [String: Liveness], booting: Set<String>, now: Int64) {
        guard let log = options.logLiveness else { return }
        wasAnySilent.withLock { $0 = liveness.values.contains { $0 != .heard } }
        let news: [String] = lines.withLock {
            $0.lines(nodes, liveness: { liveness[$0] ?? .heard }, booting: booting, now: now)
        }
        for line in news { log(line) }
    }

    /// The controller skips its rounds while no node can be lost, but one may be excused meanwhile.
    func logSkippedRound(_ cache: IndexedCache<NodeView>, now: Int64) {
        guard options.logLiveness != nil else { return }
        let start: Int64 = now - options.nodeLifecycle.gracePeriodMilliseconds
        guard wasAnySilent.withLock({ $0 }) || !health.withLock({ $0.hasHeardAll(since: start) }) else { return }
        let nodes: [NodeView] = cache.all
        log(nodes, liveness(of: nodes, now: now), booting: [], now: now)
    }
}
