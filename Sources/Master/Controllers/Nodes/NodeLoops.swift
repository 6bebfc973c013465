// The node controllers: health and taints, taint-based eviction, pod CIDR allocation, and pod garbage collection. They
// act only on the leader, but every master observes the heartbeats.

import API
import Synchronization

/// Node lifecycle, taint eviction, IPAM and pod garbage collection.
struct NodeLoops: ControllerArea {
    private static let everything = "all"
    private static let garbageMilliseconds: Int64 = 20_000
    /// The interval between checks of the node roles. No Node event reports that a node's machine has also become a
    /// master.
    private static let rolesMilliseconds: Int64 = 20_000
    private let caches: Caches
    private let health: Shared<NodeHealth>
    private let lifecycle: Loop
    private let eviction: Loop
    private let podRanges: [PodRange]
    private let ranges: Loop
    private let roles: Loop
    private let garbage: Loop

    init(_ setup: ControllerSetup) {
        let caches = setup.caches
        let options = setup.options
        self.caches = caches
        podRanges = options.podRanges
        let health = setup.health
        let missing = Shared(MissingNodes())
        self.health = health
        lifecycle = Self.lifecycle(setup, health)
        eviction = Self.eviction(setup)
        ranges = Loop("node-ipam-controller", setup, width: 1, seed: { [Self.everything] }) { _, leader in
            await leader.perform(NodeIPAMPlan.changes(caches.nodes.all, options.podRanges))
        }
        roles = Loop("node-role-controller", setup, width: 1, seed: { [Self.everything] }) { _, leader in
            var performed = await leader.perform(NodeRolePlan.changes(caches.nodes.all, masters: options.masters()))
            performed.again = Self.rolesMilliseconds
            return performed
        }
        garbage = Loop("pod-garbage-collector", setup, width: 1, seed: { [Self.everything] }) { _, leader in
            let nodes = caches.nodes.all
            let existing = Set(nodes.map(\.name))
            // A running pod on an existing node is never collected.
            let pods = caches.pods.all { $0.isFinished || $0.isBeingDeleted || !existing.contains($0.nodeName) }
            let (now, steady) = (leader.now(), SteadyTime.milliseconds)
            let masters = options.masters()
            let bound = pods.filter { $0.namespace != ComponentPod.namespace || !masters.contains($0.nodeName) }
            let since = missing.withLock { missing in
                missing.update(named: Set(bound.map(\.nodeName)), existing: existing, now: steady)
                return missing.wallTimes(steady: steady, wall: now)
            }
            var plan = PodGarbagePlan()
            plan.finishedMax = options.finishedPodsMax
            var performed = await leader.perform(
                apart: plan.changes(bound, nodes: nodes, missingSince: since, now: now))
            // A conflict needs no retry, because the next round sees the changed pod.
            performed.failures.removeAll { $0.error.isConflict }
            performed.again = Self.garbageMilliseconds
            return performed
        }
    }

    private static func lifecycle(
        _ setup: ControllerSetup, _ health: Shared<NodeHealth>
    ) -> Loop {
        let caches = setup.caches
        let options = setup.options
        let memory = Shared(NodeMemory())
        let settings = options.nodeLifecycle
        return Loop(
            "node-controller", setup,
            seed: {
                health.withLock { $0.leadershipBegan(now: SteadyTime.milliseconds) }
                memory.withLock { $0 = NodeMemory() }
                return [Self.everything]
            }
        ) { _, leader in
            let nodes = caches.nodes.all
            let (now, steady) = (leader.now(), SteadyTime.milliseconds)
            let silences = health.withLock { health in
                health.look(now: steady, late: settings.gracePeriodMilliseconds / 2)
                return Dictionary(
                    nodes.map { ($0.name, health.silence(of: $0.name, now: steady)) }, uniquingKeysWith: { $1 })
            }
            let round = memory.withLock { memory in
                NodeLifecyclePlan(settings, now: now).round(
                    nodes, &memory, silence: { silences[$0] ?? 0 }, pods: { caches.pods.values("node:\($0)") })
            }
            if round.restartsGrace { health.withLock { $0.leadershipBegan(now: steady) } }
            var all = Performed()
            for (node, one) in zip(round.nodes, await leader.performEach(round.nodes.map(\.changes))) {
                if one.failures.isEmpty { memory.withLock { $0.settled(node.node) } }
                all.merge(one)
            }
            all.failures.removeAll { $0.error.isConflict }
            all.again = min(all.again ?? Int64.max, settings.monitorPeriodMilliseconds)
            return all
        }
    }

    private static func eviction(_ setup: ControllerSetup) -> Loop {
        let caches = setup.caches
        let memories = Shared<[String: TaintMemory]>([:])
        return Loop(
            "taint-eviction-controller", setup,
            seed: {
                memories.withLock { $0 = [:] }
                return caches.nodes.keys
            }
        ) { key, leader in
            guard let node = caches.nodes.get(key) else {
                memories.withLock { $0[key] = nil }
                return Performed()
            }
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

    func connect() {
        caches.nodeLeases.onChange { [health] _, old, new in
            guard let name = (new ?? old)?.name else { return }
            if let new { health.withLock { $0.saw(lease: new.renewTime, of: name, now: SteadyTime.milliseconds) } }
        }
        caches.nodes.onChange { [health, lifecycle, eviction, ranges, roles, podRanges] key, old, new in
            guard let new else { return health.withLock { $0.forget(key) } }
            health.withLock {
                $0.saw(heartbeat: new.conditions["Ready"]?.heartbeat ?? "", of: key, now: SteadyTime.milliseconds)
            }
            if NodeIPAMPlan.isIncomplete(new, podRanges) { ranges.enqueue(Self.everything) }
            if old == nil { roles.enqueue(Self.everything) }
            if old?.ready != new.ready || old?.unschedulable != new.unschedulable
                || Self.statuses(old) != Self.statuses(new)
            {
                lifecycle.enqueue(Self.everything)
            }
            if old?.taints != new.taints { eviction.enqueue(key) }
        }
        caches.pods.onChange { [caches, eviction, garbage] _, old, new in
            guard let new else { return }
            if new.nodeName.isEmpty && new.isBeingDeleted { garbage.enqueue(Self.everything) }
            let isSame =
                new.nodeName == (old?.nodeName ?? "") && new.tolerations == old?.tolerations
                && new.tolerationSeconds == old?.tolerationSeconds
            if !isSame, let node = caches.nodes.get(new.nodeName), !node.taints.isEmpty {
                eviction.enqueue(new.nodeName)
            }
        }
    }

    private static func statuses(_ node: NodeView?) -> [String: String] { node?.conditions.mapValues(\.status) ?? [:] }
}
