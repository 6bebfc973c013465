// The node controller's access to the nodes' liveness, and what it tells the log and the other masters about it.
// Logging changes no decision and starts no timer.
import Polling

struct LivenessJudge: Sendable {
    private let health: Locked<NodeHealth>
    private let options: ControllerOptions
    private let lines: Locked<LivenessLog> = Locked(LivenessLog())
    /// Whether the last round found a node that was not heard.
    private let wasAnySilent: Locked<Bool> = Locked(false)
    private let news: Locked<NodeNews>
    /// Whether the other masters were last told of a late node.
    private let wasAnyLate: Locked<Bool> = Locked(false)

    init(_ setup: ControllerSetup) { (health, options, news) = (setup.health, setup.options, setup.news) }

    func confirmedLosses(among nodes: [NodeView], now: Int64) -> Set<String> {
        let known: NodeHealth = health.withLock { $0 }
        return news.withLock { $0.reports.confirmedLosses(among: nodes, known, options.nodeLifecycle, now: now) }
    }

    /// Tells the other masters which nodes are late, so that the next leader does not begin their grace periods again.
    /// A cluster without late nodes sends nothing. A stock kubelet is late between any two heartbeats.
    func tellLate(_ cache: IndexedCache<NodeView>, longestSilence: Int64, now: Int64) {
        let limit: Int64 = options.nodeLifecycle.times.late
        let silent: [String: Int64] =
            longestSilence > limit ? health.withLock { $0.silences(beyond: limit, now: now) } : [:]
        let late: [String: Int64] = silent.filter { name, _ in
            cache.get(name).map { !$0.isStock && $0.ready != "Unknown" } ?? false
        }
        guard wasAnyLate.withLock({ exchange(&$0, with: !late.isEmpty) }) || !late.isEmpty else { return }
        health.withLock { $0.noteLate(late, now: now) }
        news.withLock { $0.tellLate }(late)
    }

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
