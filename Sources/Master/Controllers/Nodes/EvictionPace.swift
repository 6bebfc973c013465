// The rate limit for evicting pods from unready nodes. Nodes are evicted one at a time, and more slowly or not at all
// in a zone that is mostly unready: that suggests a network or zone failure, which eviction would not fix. The leader
// keeps this state between rounds. No I/O.

import API

/// The state of a zone by the readiness of its nodes.
enum ZoneHealth: Sendable, Hashable {
    case normal
    case partlyDisrupted
    case fullyDisrupted
}

package struct EvictionPace: Sendable {
    private struct Zone: Sendable {
        var health = ZoneHealth.normal
        var nodes = 0
        var lastGrant: Int64?
    }
    private var zones: [String: Zone] = [:]
    /// Nodes that may have the taint NoExecute, until they are ready again.
    private var granted: Set<String> = []
    /// No node at all is ready: the master is cut off, and nothing is evicted.
    package private(set) var isSuspended = false

    package init() {}

    /// Takes the readiness of all nodes; returns true when the first node answers again after all were silent. Every
    /// node then gets a new grace period, since this master was cut off from all of them.
    package mutating func observe(
        _ nodes: [(name: String, zone: String, isReady: Bool)], _ options: NodeLifecycleOptions
    )
        -> Bool
    {
        let byZone = Dictionary(grouping: nodes, by: \.zone)
        zones = zones.filter { byZone[$0.key] != nil }
        for (name, members) in byZone {
            zones[name, default: Zone()].health = Self.health(members.map(\.isReady), options)
            zones[name]?.nodes = members.count
        }
        granted = granted.intersection(nodes.filter { !$0.isReady }.map(\.name))
        let wasSuspended = isSuspended
        isSuspended = !zones.isEmpty && zones.values.allSatisfy { $0.health == .fullyDisrupted }
        if isSuspended { granted = [] }
        return wasSuspended && !isSuspended
    }

    static func health(_ ready: [Bool], _ options: NodeLifecycleOptions) -> ZoneHealth {
        let unready = ready.count { !$0 }
        if unready > 0 && unready == ready.count { return .fullyDisrupted }
        let share = Double(unready) / Double(max(1, ready.count))
        return unready > 2 && share >= options.unhealthyZoneThreshold ? .partlyDisrupted : .normal
    }

    /// Whether an unready node may get the taint that evicts its pods. A node that was granted this once does not wait
    /// for the pace again.
    package mutating func grants(_ node: String, in zone: String, now: Int64, _ options: NodeLifecycleOptions) -> Bool {
        guard !isSuspended else { return false }
        if granted.contains(node) { return true }
        let state = zones[zone] ?? Zone()
        guard let pause = options.evictionPause(state.health, nodes: state.nodes) else { return false }
        // A grant in the future means that the clock was set back.
        if let last = state.lastGrant, (0..<pause).contains(now &- last) { return false }
        zones[zone, default: state].lastGrant = now
        granted.insert(node)
        return true
    }

    /// Grants the eviction to a node that has the taint already, from an earlier leader.
    package mutating func keep(_ node: String) { if !isSuspended { granted.insert(node) } }
}

extension NodeLifecycleOptions {
    /// Milliseconds between two nodes of a zone, nil when none may lose its pods.
    func evictionPause(_ health: ZoneHealth, nodes: Int) -> Int64? {
        let isSlow = health == .partlyDisrupted
        if isSlow && nodes <= largeClusterNodes { return nil }
        let rate = isSlow ? secondaryEvictionsPerSecond : evictionsPerSecond
        return rate > 0 ? Int64(1000 / rate) : nil
    }
}
