// Topology-aware routing (`service.kubernetes.io/topology-mode: Auto`): gives each zone a share of a Service's ready
// endpoints that follows its share of the CPUs. Where that would overload an endpoint, there are no hints, and traffic
// crosses zones. No I/O.

import API

package struct ZoneHints: Sendable {
    /// An endpoint may get this many times its even share of the traffic.
    private static let overloadMax: Double = 1.2
    /// Each zone's part of the ready workers' CPUs. Empty if one of these lacks a zone or CPUs.
    private var shares: [String: Double] = [:]

    package init(_ nodes: [NodeView]) {
        let workers: [NodeView] = nodes.filter(Self.counts)
        guard workers.allSatisfy({ $0.zone?.isEmpty == false && $0.cpus > 0 }) else { return }
        let total: Double = workers.reduce(0) { $0 + $1.cpus }
        shares = Dictionary(workers.map { ($0.zone ?? "", $0.cpus) }, uniquingKeysWith: +).mapValues { $0 / total }
    }

    static func counts(_ node: NodeView) -> Bool {
        node.ready == "True"
            && ["control-plane", "master"].allSatisfy { node.labels["node-role.kubernetes.io/\($0)"] == nil }
    }

    static func areWanted(by service: JSON) -> Bool {
        let annotations: JSON? = service["metadata", "annotations"]
        let mode: String? =
            annotations?["service.kubernetes.io/topology-aware-hints"]?.string
            ?? annotations?["service.kubernetes.io/topology-mode"]?.string
        return mode == "Auto" || mode == "auto"
    }

    /// The zone that each endpoint serves, from the zone in which it runs; nil if there are no hints.
    package func assign(_ zones: [String?]) -> [String]? {
        var served: [String] = zones.compactMap(\.self)
        let even: [String: Double] = shares.mapValues { $0 * Double(zones.count) }
        let least: [String: Double] = even.mapValues { ($0 * (1 / Self.overloadMax)).rounded(.up) }
        guard shares.count > 1, served.count == zones.count, least.values.reduce(0, +) <= Double(zones.count) else {
            return nil
        }
        var own: [String: [Int]] = Dictionary(grouping: served.indices.reversed()) { served[$0] }
        var surplus: [String: Double] = [:]
        for (zone, wanted) in even.merging(least, uniquingKeysWith: max) {
            surplus[zone] = Double(own[zone]?.count ?? 0) - wanted
        }
        while case let order = surplus.sorted(by: { ($0.value, $0.key) < ($1.value, $1.key) }),
            let taker = order.first, let giver = order.last,
            min(giver.value, -taker.value) >= 0.5, max(giver.value, -taker.value) >= 1,
            let index = own[giver.key]?.popLast()
        {
            served[index] = taker.key
            (surplus[giver.key], surplus[taker.key]) = (giver.value - 1, taker.value + 1)
        }
        return served
    }

    /// The hints of these ready pods, by UID. `zones` maps node names to zones.
    func hints(for pods: [PodView], zones: [String: String]) -> [String: JSON] {
        // As in Kubernetes, the oldest pods serve the other zones.
        let pods: [PodView] = pods.sorted { ($0.createdAt, $0.name) < ($1.createdAt, $1.name) }
        let pairs: [(String, JSON)] = zip(pods, assign(pods.map { zones[$0.nodeName] }) ?? []).map {
            ($0.uid, ["forZones": [["name": .string($1)]]])
        }
        return Dictionary(pairs) { first, _ in first }
    }
}
