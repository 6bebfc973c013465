// The logic of the node lifecycle controller. It marks silent nodes as Unknown, turns conditions into taints, and marks
// the pods of silent nodes as not ready. It plans for all nodes at once, because the action on one node depends on the
// health of its zone. No I/O: the time and each node's liveness are arguments.

import API

/// The changes for one node.
package struct NodeChanges: Sendable, Hashable {
    package var node: String
    package var changes: [Change]
}

/// The state that the leader keeps about nodes between rounds. No I/O.
package struct NodeMemory: Sendable {
    package var evictionLimiter = EvictionRateLimiter()
    /// The nodes that were ready in the previous round.
    private var readyNodes: Set<String> = []
    /// The names of all nodes in the previous round; nil before the first round.
    private var previousNames: Set<String>?

    package init() {}

    var hasSeenRound: Bool { previousNames != nil }

    /// Records a node's readiness. Returns true if the node has become unready.
    mutating func recordReadiness(_ node: String, isReady: Bool) -> Bool {
        guard !isReady else {
            readyNodes.insert(node)
            return false
        }
        return readyNodes.remove(node) != nil
    }

    /// Returns the nodes that were added or deleted since the previous round. The first round reports none.
    mutating func updateMembership(_ nodes: [NodeView]) -> (added: [NodeView], gone: [String]) {
        let names = Set(nodes.map(\.name))
        defer { previousNames = names }
        guard let previousNames else {
            readyNodes = Set(nodes.filter { $0.ready == "True" }.map(\.name))
            return ([], [])
        }
        readyNodes.formIntersection(names)
        return (nodes.filter { !previousNames.contains($0.name) }, previousNames.subtracting(names).sorted())
    }

    /// The same if only the nodes in `changed` differ from the previous round. Those that are not in `nodes` are deleted.
    mutating func updateMembership(_ nodes: [NodeView], changed: Set<String>) -> (added: [NodeView], gone: [String]) {
        let deleted: [String] = changed.subtracting(nodes.map(\.name)).sorted()
        readyNodes.subtract(deleted)
        return (
            nodes.filter { previousNames?.insert($0.name).inserted == true },
            deleted.filter { previousNames?.remove($0) != nil }
        )
    }
}

package struct NodeLifecyclePlan: Sendable {
    let options: NodeLifecycleOptions
    let now: Int64
    /// The nodes that may have lost power together with this master.
    let booting: Set<String>
    /// The nodes whose machines other workers no longer reach.
    let confirmed: Set<String>
    /// Whether a node may get a new NoExecute taint.
    let evicts: @Sendable (_ node: String) -> Bool

    package init(
        _ options: NodeLifecycleOptions, now: Int64, booting: Set<String> = [], confirmed: Set<String> = [],
        evicts: @escaping @Sendable (_ node: String) -> Bool = { _ in true }
    ) {
        (self.booting, self.confirmed, self.evicts) = (booting, confirmed, evicts)
        self.options = options
        self.now = now
    }

    static let notReady = "node.kubernetes.io/not-ready"
    static let unreachable = "node.kubernetes.io/unreachable"
    /// The reason of the conditions of a node whose kubelet never reported.
    static let neverReported = "NodeStatusNeverUpdated"
    /// The taint that a node gets while a condition has this status.
    private static let conditionTaints: [(condition: String, status: String, key: String)] = [
        ("MemoryPressure", "True", "node.kubernetes.io/memory-pressure"),
        ("DiskPressure", "True", "node.kubernetes.io/disk-pressure"),
        ("PIDPressure", "True", "node.kubernetes.io/pid-pressure"),
        ("NetworkUnavailable", "True", "node.kubernetes.io/network-unavailable")
    ]
    private static let managedTaintKeys: Set<String> = Set(conditionTaints.map(\.key)).union([
        notReady, unreachable, "node.kubernetes.io/unschedulable", startsNoPods.key
    ])
    /// Only Tern's workers report this condition, with the heartbeat time of `Ready`. One that a replaced worker has
    /// left behind is older.
    private static let startsNoPods: (condition: String, key: String) = ("PodsCannotStart", "tern.local/starts-no-pods")

    /// The result of one round.
    package struct Round: Sendable {
        package var nodes: [NodeChanges] = []
        /// Whether a node is ready again after none was. The caller must then restart the grace period of all nodes.
        package var restartsGrace = false
    }

    /// Plans one round for all nodes. Given a node's name, `liveness` says whether it counts as alive, and `pods`
    /// returns its pods.
    package func round(
        _ nodes: [NodeView], _ memory: inout NodeMemory, liveness: (String) -> Liveness, pods: (String) -> [PodView]
    ) -> Round {
        let silent = Set(nodes.filter { liveness($0.name) == .lost }.map(\.name))
        func ready(_ node: NodeView) -> String { silent.contains(node.name) ? "Unknown" : node.ready }
        let countedForZoneHealth = nodes.filter { $0.labels["node.kubernetes.io/exclude-disruption"] == nil }
        var round = Round()
        round.restartsGrace = memory.evictionLimiter.observe(
            countedForZoneHealth.map { ($0.name, $0.zoneKey, ready($0) == "True" && !confirmed.contains($0.name)) },
            options)
        round.nodes = registrationEvents(memory.updateMembership(nodes))
        for node in nodes {
            // Patch the taints first, because that patch requires the cached resourceVersion, which the status patch
            // would change.
            var changes = updateTaints(node, ready: ready(node), &memory.evictionLimiter)
            let isSilent = silent.contains(node.name)
            if isSilent { changes += markUnknown(node) }
            let becameUnready = memory.recordReadiness(node.name, isReady: ready(node) == "True")
            if becameUnready {
                changes.append(.event(node.event("NodeNotReady", "Node \(node.name) status is now: NodeNotReady")))
            }
            // A kubelet that still reports knows its pods best: they may serve while, for example, its runtime is down.
            if isSilent { changes += markPodsNotReady(pods(node.name)) }
            if !changes.isEmpty { round.nodes.append(NodeChanges(node: node.name, changes: changes)) }
        }
        return round
    }

    /// Plans a round after one that left all nodes ready, with no node silent since. `nodes` are those of the `changed`
    /// nodes that exist, and the others need nothing. Returns nil if one of them is not ready, because the health
    /// of the zones then matters.
    package func round(_ nodes: [NodeView], changed: Set<String>, _ memory: inout NodeMemory) -> Round? {
        guard memory.hasSeenRound, nodes.allSatisfy({ $0.ready == "True" && !$0.isConfirmedLost }) else { return nil }
        var round: Round = Round(nodes: registrationEvents(memory.updateMembership(nodes, changed: changed)))
        for node in nodes {
            _ = memory.recordReadiness(node.name, isReady: true)
            let changes: [Change] = updateTaints(node, ready: node.ready, &memory.evictionLimiter)
            if !changes.isEmpty { round.nodes.append(NodeChanges(node: node.name, changes: changes)) }
        }
        return round
    }

    private func registrationEvents(_ membership: (added: [NodeView], gone: [String])) -> [NodeChanges] {
        membership.gone.map { registrationEvent($0, uid: "", "RemovingNode", "Removing Node \($0) from Controller") }
            + membership.added.map {
                registrationEvent($0.name, uid: $0.uid, "RegisteredNode", "Registered Node \($0.name) in Controller")
            }
    }

    private func registrationEvent(_ name: String, uid: String, _ reason: String, _ message: String) -> NodeChanges {
        let about = ObjectReference(
            apiVersion: "v1", kind: "Node", namespace: "", name: name, uid: uid, resourceVersion: "")
        return NodeChanges(node: name, changes: [.event(NewEvent(about, reason, message))])
    }

    /// Sets the conditions that the kubelet reports to Unknown, unless they already are.
    private func markUnknown(_ node: NodeView) -> [Change] {
        let staleTypes = ["Ready", "MemoryPressure", "DiskPressure", "PIDPressure"].filter {
            node.conditions[$0]?.status != "Unknown"
        }
        guard !staleTypes.isEmpty else { return [] }
        let list = staleTypes.map { type -> JSON in
            let wasReported = node.conditions[type] != nil
            var condition = Conditions.make(
                type, "Unknown", wasReported ? "NodeStatusUnknown" : Self.neverReported,
                wasReported ? "Kubelet stopped posting node status." : "Kubelet never posted node status.", now: now)
            if !wasReported { condition["lastHeartbeatTime"] = .string(Timestamp.seconds(node.createdAt)) }
            return condition
        }
        let patch: JSON = ["status": ["conditions": .array(list)]]
        return [.patch(.nodes, node.target, subresource: "status", .strategic, patch)]
    }

    /// Updates the taints that reflect the node's conditions, and leaves other taints alone. The NoExecute taint, which
    /// evicts pods, is subject to the zone's rate limit. So is that of a confirmed loss, which starts replacements.
    private func updateTaints(_ node: NodeView, ready: String, _ evictionLimiter: inout EvictionRateLimiter) -> [Change]
    {
        var wanted: [Taint] = []
        let key = ready == "False" ? Self.notReady : Self.unreachable
        let isConfirmed: Bool = confirmed.contains(node.name)
        let isCleared: Bool = (ready != "True" || isConfirmed) && mayEvict(node, &evictionLimiter)
        if isConfirmed {
            wanted.append(isCleared ? NodeView.confirmedLoss : Taint(key: Self.unreachable, effect: "NoSchedule"))
        }
        if ready != "True" {
            if !isConfirmed || key != Self.unreachable { wanted.append(Taint(key: key, effect: "NoSchedule")) }
            if isCleared { wanted.append(Taint(key: key, effect: "NoExecute")) }
        }
        for (condition, status, key) in Self.conditionTaints where node.conditions[condition]?.status == status {
            wanted.append(Taint(key: key, effect: "NoSchedule"))
        }
        if let starts = node.conditions[Self.startsNoPods.condition], starts.status == "True",
            starts.heartbeat == node.conditions["Ready"]?.heartbeat
        {
            wanted.append(Taint(key: Self.startsNoPods.key, effect: "NoSchedule"))
        }
        if node.unschedulable { wanted.append(Taint(key: "node.kubernetes.io/unschedulable", effect: "NoSchedule")) }
        // Keep the taints that this controller does not manage, and the wanted ones with their `timeAdded`.
        let kept = node.taints.filter { old in
            guard Self.managedTaintKeys.contains(old.taint.key), old.taint.effect != "PreferNoSchedule" else {
                return true
            }
            return wanted.contains {
                $0.key == old.taint.key && $0.effect == old.taint.effect
                    && ($0 == NodeView.confirmedLoss) == (old.taint == NodeView.confirmedLoss)
            }
        }
        let added = wanted.filter { new in !kept.contains { $0.taint.key == new.key && $0.taint.effect == new.effect } }
        guard !added.isEmpty || kept.count != node.taints.count else { return [] }
        let list = kept + added.map { TimedTaint($0, since: now) }
        let patch: JSON = [
            "metadata": ["resourceVersion": .string(node.resourceVersion)],
            "spec": ["taints": list.isEmpty ? .null : .array(list.map(\.json))]
        ]
        let text: String = "Other workers confirm that the machine of \(node.name) does not answer"
        let events: [Change] = added.contains(NodeView.confirmedLoss) ? [.event(node.event("NodeSilent", text))] : []
        return [.patch(.nodes, node.target, .merge, patch)] + events
    }

    private func mayEvict(_ node: NodeView, _ evictionLimiter: inout EvictionRateLimiter) -> Bool {
        let isTainted = node.taints.contains {
            $0.taint.effect == "NoExecute" && ($0.taint.key == Self.notReady || $0.taint.key == Self.unreachable)
        }
        if isTainted || node.isConfirmedLost { evictionLimiter.exempt(node.name) }
        if !isTainted, !evicts(node.name) || (node.ready != "False" && booting.contains(node.name)) { return false }
        return evictionLimiter.allowsEviction(node.name, in: node.zoneKey, now: now, options)
    }

    /// Marks the node's pods as not ready, except those that represent a master's components. The leading master
    /// reports on these, because the kubelet may be down while the master runs.
    private func markPodsNotReady(_ pods: [PodView]) -> [Change] {
        pods.filter { $0.readyStatus == "True" && !$0.isMasterComponent }.flatMap { pod -> [Change] in
            let condition: JSON = [
                "type": "Ready", "status": "False", "lastTransitionTime": .string(Timestamp.seconds(now))
            ]
            return [
                .patch(.pods, Target(pod), subresource: "status", .strategic, ["status": ["conditions": [condition]]]),
                .event(pod, warning: true, "NodeNotReady", "Node is not ready")
            ]
        }
    }
}

extension NodeView {
    /// Region and zone together.
    var zoneKey: String { "\(labels["topology.kubernetes.io/region"] ?? ""):\(zone ?? "")" }

    func event(_ reason: String, _ message: String) -> NewEvent { NewEvent(reference, reason, message) }
}
