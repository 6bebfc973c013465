// The node controllers: health and taints, taint-based eviction, pod CIDR allocation, and pod garbage collection. They
// act only on the leader.

import API
import Polling
import Synchronization

/// Node lifecycle, taint eviction, IPAM and pod garbage collection.
struct NodeLoops: ControllerArea {
    private static let allNodesKey = "all"
    private static let podGCPeriodMilliseconds: Int64 = 20_000
    /// The interval between checks of the node roles. No Node event reports that a node's machine has also become a
    /// master.
    private static let rolesPeriodMilliseconds: Int64 = 20_000
    /// Events expire, so a node that still has no pod CIDR is warned again after this time.
    private static let warningMilliseconds: Int64 = 600_000
    private let caches: Caches
    private let health: Locked<NodeHealth>
    /// The nodes that the next round of `lifecycle` must look at, while all are ready and their heartbeats come. Nil if
    /// it must look at all.
    private let unsettled: Locked<Set<String>?> = Locked(nil)
    private let lifecycle: Loop
    private let eviction: Loop
    /// The cluster CIDR of each IP family.
    private let podRanges: [PodRange]
    /// Assigns pod CIDRs to nodes.
    private let ranges: Loop
    /// When each node for which no pod CIDR is free got its last warning, by UID, on the monotonic clock.
    private let waiting: Locked<[String: Int64]> = Locked([:])
    /// Labels the nodes that are also masters as `control-plane`.
    private let roles: Loop
    private let podGC: Loop

    init(_ setup: ControllerSetup) {
        let caches = setup.caches
        let options = setup.options
        self.caches = caches
        podRanges = options.podRanges
        let health = setup.health
        let missing = Locked(MissingNodes())
        self.health = health
        lifecycle = Self.lifecycle(setup, health, unsettled)
        setup.news.withLock { [unsettled, lifecycle] in
            $0.wake = {
                unsettled.withLock { $0 = nil }
                lifecycle.enqueue(Self.allNodesKey)
            }
        }
        eviction = Self.eviction(setup)
        ranges = Self.ranges(setup, waiting)
        roles = Loop("node-role-controller", setup, width: 1, seed: { [Self.allNodesKey] }) { _, leader in
            let masters: Set<String> = options.masters()
            let nodes: [NodeView] = masters.compactMap { caches.nodes.get($0.lowercased()) }
            var result = await leader.perform(NodeRolePlan.changes(nodes, masters: masters))
            result.requeueAfter = Self.rolesPeriodMilliseconds
            return result
        }
        podGC = Loop("pod-garbage-collector", setup, width: 1, seed: { [Self.allNodesKey] }) { _, leader in
            let nodes = caches.nodes.all
            let existing = Set(nodes.map(\.name))
            // A running pod on an existing node is never collected.
            let pods = caches.pods.all { $0.isFinished || $0.isBeingDeleted || !existing.contains($0.nodeName) }
            let (now, steady) = (leader.now(), MonotonicClock.milliseconds)
            let candidates = PodGarbagePlan.candidates(among: pods, masters: Set(options.masters()))
            // Absence is measured by the monotonic clock (`steady`), and converted to wall-clock times for the plan.
            let since = missing.withLock { missing in
                missing.update(named: Set(candidates.map(\.nodeName)), existing: existing, now: steady)
                return missing.wallTimes(steady: steady, wall: now)
            }
            var plan = PodGarbagePlan()
            plan.finishedMax = options.settings.finishedPodsMax
            var result = await leader.perform(
                apart: plan.changes(candidates, nodes: nodes, missingSince: since, now: now))
            // A conflict needs no retry, because the next round sees the changed pod.
            result.failures.removeAll { $0.error.isConflict }
            result.requeueAfter = Self.podGCPeriodMilliseconds
            return result
        }
    }

    private static func ranges(_ setup: ControllerSetup, _ waiting: Locked<[String: Int64]>) -> Loop {
        let (caches, podRanges): (Caches, [PodRange]) = (setup.caches, setup.options.podRanges)
        return Loop("node-ipam-controller", setup, width: 1, seed: { [Self.allNodesKey] }) { _, leader in
            let (nodes, now): ([NodeView], Int64) = (caches.nodes.all, MonotonicClock.milliseconds)
            let complete: Set<String> = Set(nodes.filter { !NodeIPAMPlan.isIncomplete($0, podRanges) }.map(\.name))
            let pods: [PodView] =
                complete.count == nodes.count ? [] : caches.pods.all { !complete.contains($0.nodeName) }
            let planned: [Change] = NodeIPAMPlan.changes(nodes, podRanges, pods: pods)
            let due: [Change] = waiting.withLock { waiting in
                let warned: [String: Int64] = exchange(&waiting, with: [:])
                return planned.filter { change in
                    guard case .event(let event) = change else { return true }
                    let recent: Int64? = warned[event.about.uid].flatMap { now - $0 < warningMilliseconds ? $0 : nil }
                    waiting[event.about.uid] = recent ?? now
                    return recent == nil
                }
            }
            var result: ReconcileResult = await leader.perform(apart: due.map { [$0] })
            if waiting.withLock({ !$0.isEmpty }) { result.requeueAfter = result.requeueAfter ?? warningMilliseconds }
            return result
        }
    }

    private static func lifecycle(
        _ setup: ControllerSetup, _ health: Locked<NodeHealth>, _ unsettled: Locked<Set<String>?>
    ) -> Loop {
        let caches = setup.caches
        let options = setup.options
        let memory = Locked(NodeMemory())
        let settings = options.nodeLifecycle
        let (judge, news) = (LivenessJudge(setup), setup.news)
        let bootEnd: Int64 = MonotonicClock.milliseconds + settings.bootMilliseconds
        return Loop(
            "node-controller", setup,
            seed: {
                memory.withLock { $0 = NodeMemory() }
                news.withLock { $0.missed = [] }
                judge.beginTerm()
                return [Self.allNodesKey]
            }
        ) { _, leader in
            let (now, steady) = (leader.now(), MonotonicClock.milliseconds)
            let longestSilence = health.withLock { health in
                // If the last round was this long ago, this master may have missed heartbeats: restart the grace
                // period.
                health.detectStall(now: steady, late: settings.times.leaderStall)
                return health.longestSilence(now: steady)
            }
            judge.tellLate(caches.nodes, longestSilence: longestSilence, now: steady)
            func perform(_ round: NodeLifecyclePlan.Round) async -> ReconcileResult {
                // The next round sees whether these changes were made.
                unsettled.withLock { $0?.formUnion(round.nodes.map(\.node)) }
                var total = await leader.perform(apart: round.nodes.map(\.changes))
                total.failures.removeAll { $0.error.isConflict }
                total.requeueAfter = min(total.requeueAfter ?? Int64.max, settings.monitorPeriodMilliseconds)
                return total
            }
            // Emptied before the cache is read, so that no later change is missed.
            let changed: Set<String>? = unsettled.withLock { exchange(&$0, with: []) }
            if let changed, longestSilence <= settings.gracePeriodMilliseconds {
                let nodes: [NodeView] = changed.sorted().compactMap { caches.nodes.get($0) }
                let plan: NodeLifecyclePlan = NodeLifecyclePlan(settings, now: now)
                if let round = memory.withLock({ plan.round(nodes, changed: changed, &$0) }) {
                    judge.logSkippedRound(caches.nodes, now: steady)
                    return await perform(round)
                }
            }
            let nodes = caches.nodes.all
            let liveness: [String: Liveness] = judge.liveness(of: nodes, now: steady)
            // A Lease may outlive its Node.
            health.withLock { $0.forget(seenBefore: steady - settings.gracePeriodMilliseconds) { liveness[$0] == nil } }
            let confirmed: Set<String> = judge.confirmedLosses(among: nodes, now: steady)
            let heard: [String] = steady < bootEnd ? health.withLock { Array($0.renewedAt.keys) } : []
            let booting: Set<String> =
                steady < bootEnd ? Set(liveness.keys).subtracting(heard).subtracting(confirmed) : []
            judge.log(nodes, liveness, booting: booting, now: steady)
            let missed: [String] = nodes.filter { liveness[$0.name] == .lost && $0.ready != "Unknown" }.map(\.name)
            news.withLock { $0.missed = missed }
            let plan = NodeLifecyclePlan(
                settings, now: now, booting: booting, confirmed: confirmed, evicts: { !options.isAwayAsPlanned($0) })
            let round = memory.withLock { memory in
                plan.round(
                    nodes, &memory, liveness: { liveness[$0] ?? .heard },
                    pods: { caches.pods.values("node:\($0)") })
            }
            if !confirmed.isEmpty || nodes.contains(where: { $0.ready != "True" || liveness[$0.name] == .lost }) {
                unsettled.withLock { $0 = nil }
            }
            // A node is ready again after none was, so all nodes get a new grace period, as under a new leader.
            if round.restartsGrace { health.withLock { $0.restartGrace(now: steady) } }
            return await perform(round)
        }
    }

    private static func eviction(_ setup: ControllerSetup) -> Loop {
        let caches = setup.caches
        let memories = Locked<[String: TaintMemory]>([:])
        return Loop(
            "taint-eviction-controller", setup,
            seed: {
                memories.withLock { $0 = [:] }
                return caches.nodes.keys
            }
        ) { key, leader in
            guard let node = caches.nodes.get(key) else {
                memories.withLock { $0[key] = nil }
                return ReconcileResult()
            }
            // A new leader checks every node, and most have no reason to evict. Their pods are not read.
            let isTainted = node.taints.contains { $0.taint.effect == "NoExecute" }
            guard isTainted || memories.withLock({ $0[key] != nil }) else { return ReconcileResult() }
            let pods = caches.pods.values("node:\(key)")
            let changes = memories.withLock { memories in
                var memory = memories[key] ?? TaintMemory()
                let changes = memory.changes(node, pods, now: leader.now())
                memories[key] = memory.isEmpty ? nil : memory
                return changes
            }
            return await leader.perform(apart: changes)
        }
    }

    /// Follows the nodes' Leases. In a large cluster they are most of all changes, so other masters do not parse them.
    func lead() async {
        let scope = InformerScope(.leases, namespace: "kube-node-lease")
        let follower = Follower(caches.client, scope, item: { LeaseView($0) }) { [health] event in
            let now = MonotonicClock.milliseconds
            switch event {
            case .listed(let leases, _):
                health.withLock { health in
                    for lease in leases { health.observe(lease, now: now) }
                    health.leasesWereListed(now: now)
                }
            case .changed(.added(let object)), .changed(.modified(let object)):
                let lease = LeaseView(object)
                health.withLock {
                    $0.observe(lease, now: now)
                    $0.noteRenewal(of: lease.name, now: now)
                }
            case .changed(.deleted), .changed(.bookmark), .failed: break
            }
        }
        await follower.run()
    }

    func registerHandlers() {
        caches.nodes.onChange {
            [health, unsettled, lifecycle, eviction, ranges, waiting, roles, podRanges] key, old, new in
            let hasNewState =
                old?.unschedulable != new?.unschedulable || Self.conditionStatuses(old) != Self.conditionStatuses(new)
            if hasNewState || old?.uid != new?.uid || old?.taints != new?.taints || old?.labels != new?.labels {
                // Only the leader takes the names, and its first round looks at all nodes.
                let isActive: Bool = lifecycle.isActive
                unsettled.withLock { if isActive { $0?.insert(key) } else { $0 = nil } }
            }
            guard let new else {
                // A waiting node can take the pod CIDR of this one.
                if waiting.withLock({ !$0.isEmpty }) { ranges.enqueue(Self.allNodesKey) }
                return health.withLock { $0.forget(key) }
            }
            health.withLock {
                $0.observe(
                    heartbeat: new.conditions["Ready"]?.heartbeat ?? "", of: key, now: MonotonicClock.milliseconds)
            }
            if NodeIPAMPlan.isIncomplete(new, podRanges) { ranges.enqueue(Self.allNodesKey) }
            if old == nil { roles.enqueue(Self.allNodesKey) }
            if hasNewState { lifecycle.enqueue(Self.allNodesKey) }
            if old?.taints != new.taints { eviction.enqueue(key) }
        }
        caches.pods.onChange { [caches, eviction, podGC] _, old, new in
            guard let new else { return }
            if new.nodeName.isEmpty && new.isBeingDeleted { podGC.enqueue(Self.allNodesKey) }
            let isPlacementUnchanged =
                new.nodeName == (old?.nodeName ?? "") && new.tolerations == old?.tolerations
                && new.tolerationSeconds == old?.tolerationSeconds
            if !isPlacementUnchanged, let node = caches.nodes.get(new.nodeName), !node.taints.isEmpty {
                eviction.enqueue(new.nodeName)
            }
        }
    }

    private static func conditionStatuses(_ node: NodeView?) -> [String: String] {
        node?.conditions.mapValues(\.status) ?? [:]
    }
}
