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

package struct EvictionRateLimiter: Sendable {
    private struct Zone: Sendable {
        var health = ZoneHealth.normal
        var nodes = 0
        /// When a node of the zone was last cleared for eviction, in milliseconds since 1970.
        var lastGrant: Int64?
    }
    private var zones: [String: Zone] = [:]
    /// The unready nodes that have been cleared to get the NoExecute taint. A node leaves the set when it is ready
    /// again.
    private var granted: Set<String> = []
    /// Whether no node at all is ready. The masters are then probably cut off from the network, so nothing is evicted.
    package private(set) var isSuspended = false

    package init() {}

    /// Updates the health of the zones from the readiness of all nodes. Returns true if a node is ready again after
    /// none was. The caller must then give every node a new grace period, because this master may have been cut off
    /// from all of them.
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

    /// `ready` has one entry for each node of the zone. As in Kubernetes, two unready nodes are not a partial
    /// disruption.
    static func health(_ ready: [Bool], _ options: NodeLifecycleOptions) -> ZoneHealth {
        let unready = ready.count { !$0 }
        if unready > 0 && unready == ready.count { return .fullyDisrupted }
        let unreadyFraction = Double(unready) / Double(max(1, ready.count))
        return unready > 2 && unreadyFraction >= options.unhealthyZoneThreshold ? .partlyDisrupted : .normal
    }

    /// Whether an unready node may get the NoExecute taint now. The rate limit applies only to a node's first request.
    package mutating func allowsEviction(
        _ node: String, in zone: String, now: Int64, _ options: NodeLifecycleOptions
    ) -> Bool {
        guard !isSuspended else { return false }
        if granted.contains(node) { return true }
        let state = zones[zone] ?? Zone()
        guard let pause = options.evictionPause(state.health, nodes: state.nodes) else { return false }
        // Ignore a `lastGrant` in the future, which means that the clock was set back.
        if let last = state.lastGrant, (0..<pause).contains(now &- last) { return false }
        zones[zone, default: state].lastGrant = now
        granted.insert(node)
        return true
    }

    /// Exempts a node from the rate limit because it already has the taint, for example from an earlier leader.
    package mutating func exempt(_ node: String) { if !isSuspended { granted.insert(node) } }
}

extension NodeLifecycleOptions {
    /// The minimum time in milliseconds between the evictions of two nodes in a zone; nil if the zone allows no
    /// evictions.
    func evictionPause(_ health: ZoneHealth, nodes: Int) -> Int64? {
        let isPartlyDisrupted = health == .partlyDisrupted
        if isPartlyDisrupted && nodes <= largeClusterNodes { return nil }
        let rate = isPartlyDisrupted ? secondaryEvictionsPerSecond : evictionsPerSecond
        return rate > 0 ? Int64(min(1000 / rate, 1e15)) : nil
    }
}
