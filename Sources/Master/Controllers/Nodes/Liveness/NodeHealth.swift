// Records when each node last sent a heartbeat (its own request, a Lease renewal or a status update). Only this
// master's clock is used, never a worker's. Only the leader keeps this. A new leader knows only which nodes were
// late, and gives the others a new grace period. No I/O.
import Polling

/// The last heartbeat of each node.
package struct NodeHealth: Sendable {
    private struct Heartbeat: Sendable {
        /// The `renewTime` of the Lease. `heartbeat` is the `lastHeartbeatTime` of the Ready condition. Both are only
        /// compared, to notice a change.
        var lease: String
        var heartbeat: String
        var seenAt: Int64
    }
    /// The default of a stock kubelet, for the time before its first Lease.
    private static let stockLeaseMilliseconds: Int64 = 40_000
    /// So many late heartbeats within half a grace period are a wave: the masters are behind, as when the workers of a
    /// dead master reconnect. The nodes that are still silent may be waiting for their turn.
    private static let waveSize: Int = 10
    private var heartbeats: [String: Heartbeat] = [:]
    /// When the last heartbeats came that ended a silence of half a grace period; at most `waveSize`.
    private var lateArrivals: [Int64] = []
    private var leaseMilliseconds: [String: Int64] = [:]
    /// The start of the current grace period for all nodes. It restarts when leadership changes, because kubelets
    /// cannot renew their Leases without a leader.
    private var graceStartedAt: Int64 = 0
    private var graceReason: Reprieve = .newLeader
    private var lastCheckAt: Int64?
    /// Whether a new leader has yet to read the Leases. No node counts as silent meanwhile.
    private var awaitsLeases = false

    /// The silences of the late nodes, as a leader has last named them.
    private var bequest: (silences: [String: Int64], at: Int64) = ([:], 0)
    /// The part of these silences that counts under this leader, until the node is heard.
    private var inherited: [String: Int64] = [:]

    /// When this process has last heard from each node, or seen its Lease renewed.
    private(set) var renewedAt: [String: Int64] = [:]
    /// When each node's last own heartbeat came, in milliseconds since 1970.
    private(set) var heardAt: [String: Int64] = [:]

    package init() {}

    /// Restarts the grace period of all nodes, because one is ready after none was. Here and below, `now` is in
    /// milliseconds of the monotonic clock.
    package mutating func restartGrace(now: Int64) { (graceStartedAt, graceReason) = (now, .firstNodeBack) }

    /// Call this when leadership begins.
    package mutating func awaitLeases() { awaitsLeases = true }

    /// Starts a new leader's grace period, because it sees renewals from now on.
    package mutating func leasesWereListed(now: Int64) {
        if awaitsLeases { (awaitsLeases, graceStartedAt, graceReason) = (false, now, .newLeader) }
    }

    /// Remembers the late nodes of the current leader, which may be this master.
    package mutating func noteLate(_ silences: [String: Int64], now: Int64) { bequest = (silences, now) }

    /// Call this when leadership begins. A late node still gets half a grace period, in which it can find this leader.
    package mutating func inherit(grace: Int64, now: Int64) {
        let (silences, time) = exchange(&bequest, with: ([:], 0))
        let limit: Int64 = FailoverTimes(gracePeriod: grace).inheritedSilenceMax
        inherited = now &- time <= grace ? silences.mapValues { min($0, limit) } : [:]
    }

    /// The nodes whose silence is longer than this, with its length.
    package func silences(beyond limit: Int64, now: Int64) -> [String: Int64] {
        var late: [String: Int64] = [:]
        for node in heartbeats.keys where silence(of: node, now: now) > limit {
            late[node] = silence(of: node, now: now)
        }
        return late
    }

    /// Records a sign of life that is known to be new.
    mutating func noteRenewal(of node: String, now: Int64) { (renewedAt[node], inherited[node]) = (now, nil) }

    /// Call this before each use of `silence`. If the previous call was at least `late` milliseconds ago, this master
    /// was stalled and may have missed heartbeats, so all nodes get a new grace period.
    package mutating func detectStall(now: Int64, late: Int64) {
        if let lastCheckAt, now &- lastCheckAt >= late {
            // The first check of a term is always late.
            let isFirstOfTerm: Bool =
                graceReason == .newLeader && lastCheckAt < graceStartedAt && now &- graceStartedAt < late
            (graceStartedAt, graceReason) = (now, isFirstOfTerm ? .newLeader : .stalledMaster)
        }
        lastCheckAt = now
    }

    /// Records a heartbeat that came as a request of its own. `wall` is the time since 1970.
    package mutating func hear(_ node: String, grace: Int64, now: Int64, wall: Int64) {
        if heartbeats[node] != nil, silence(of: node, now: now) > FailoverTimes(gracePeriod: grace).waveSilence {
            lateArrivals = lateArrivals.suffix(Self.waveSize - 1) + [now]
        }
        heartbeats[node, default: Heartbeat(lease: "", heartbeat: "", seenAt: now)].seenAt = now
        heardAt[node] = wall
        noteRenewal(of: node, now: now)
    }

    /// Counts a changed `renewTime` as a heartbeat.
    package mutating func observe(lease: String, of node: String, now: Int64) {
        guard heartbeats[node]?.lease != lease else { return }
        heartbeats[node] = Heartbeat(lease: lease, heartbeat: heartbeats[node]?.heartbeat ?? "", seenAt: now)
    }

    /// Counts a changed `lastHeartbeatTime` of the Ready condition as a heartbeat.
    package mutating func observe(heartbeat: String, of node: String, now: Int64) {
        guard heartbeats[node]?.heartbeat != heartbeat else { return }
        heartbeats[node] = Heartbeat(lease: heartbeats[node]?.lease ?? "", heartbeat: heartbeat, seenAt: now)
    }

    mutating func observe(_ lease: LeaseView, now: Int64) {
        observe(lease: lease.renewTime, of: lease.name, now: now)
        leaseMilliseconds[lease.name] = lease.milliseconds
    }

    /// The time by which the grace period is longer at the moment, because of a wave of late heartbeats.
    package func patience(grace: Int64, now: Int64) -> Int64 {
        let window: Int64 = FailoverTimes(gracePeriod: grace).waveWindow
        guard lateArrivals.count == Self.waveSize, now &- lateArrivals[0] <= window else { return 0 }
        return max(0, FailoverTimes.Heartbeat.waveGracePeriod - grace)
    }

    /// The only place that decides whether a node is lost. Each reprieve adds its time to those before it, and the
    /// first one that reaches `now` is the reason. `writeDelay` is the longest time that a recent write took.
    package func liveness(
        of node: NodeView, _ options: NodeLifecycleOptions, writeDelay: Int64, now: Int64
    ) -> Liveness {
        let grace: Int64 = options.gracePeriodMilliseconds
        let limit: Int64 = node.conditions["Ready"] == nil ? options.startupGracePeriodMilliseconds : grace
        let wave: Int64 = patience(grace: grace, now: now)
        let lease: Int64 = node.isStock ? leaseMilliseconds[node.name] ?? Self.stockLeaseMilliseconds : 0
        let reprieves: [(reason: Reprieve, milliseconds: Int64)] = [
            (awaitsLeases ? .newLeader : graceReason, grace), (.neverReported, limit - grace),
            (wave >= lease - grace ? .manyLate : .stockLease, max(wave, lease - grace)),
            // A renewal whose answer came too late conflicts, reads the Lease and writes again: three turns.
            (.slowDisk, 3 * writeDelay)
        ]
        var end: Int64 = now - silence(of: node.name, now: now)
        let deadline: Int64 = reprieves.reduce(end) { $0 + $1.milliseconds }
        if now > deadline { return .lost }
        if !awaitsLeases, let seenAt = heartbeats[node.name]?.seenAt, now - seenAt <= grace {
            // A new leader's first list of the Leases notes every node as seen, also a dead one.
            if graceReason != .newLeader || seenAt > graceStartedAt { return .heard }
        }
        for (reason, milliseconds) in reprieves {
            end += milliseconds
            if now <= end { return .excused(reason, until: deadline) }
        }
        preconditionFailure("no reprieve of \(reprieves) reaches \(now), although the deadline is \(deadline)")
    }

    /// Whether every node that was observed has sent a heartbeat since this time.
    func hasHeardAll(since time: Int64) -> Bool { heartbeats.values.allSatisfy { $0.seenAt >= time } }

    package mutating func forget(_ node: String) {
        (renewedAt[node], inherited[node]) = (nil, nil)
        (heartbeats[node], leaseMilliseconds[node], heardAt[node]) = (nil, nil, nil)
    }

    /// Forgets those of the names without a recent heartbeat for which `isGone` returns true.
    package mutating func forget(seenBefore time: Int64, where isGone: (String) -> Bool) {
        let names = heartbeats.compactMap { $1.seenAt < time && isGone($0) ? $0 : nil }
        for name in names { forget(name) }
    }

    /// Milliseconds since the node's last heartbeat.
    package func silence(of node: String, now: Int64) -> Int64 {
        guard !awaitsLeases else { return 0 }
        let earlier: Int64 = graceReason == .newLeader ? inherited[node] ?? 0 : 0
        return now &- max(heartbeats[node]?.seenAt ?? graceStartedAt, graceStartedAt) &+ earlier
    }

    /// The longest `silence` among the nodes that were observed.
    package func longestSilence(now: Int64) -> Int64 {
        guard !awaitsLeases else { return 0 }
        let longest: Int64 = now &- max(heartbeats.values.reduce(now) { min($0, $1.seenAt) }, graceStartedAt)
        return inherited.keys.reduce(longest) { max($0, silence(of: $1, now: now)) }
    }
}
