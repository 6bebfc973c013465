// The statuses that a master finds at its start may stem from before a power cut. This type names the nodes whose
// workers have had no time yet to correct them, or whose pods are starting again (decision 0068). No I/O.

package struct UnconfirmedNodes: Sendable {
    /// A worker has reported its stopped pods so long after its first probe.
    private static let reportTime: Duration = .seconds(5)

    private let began: Duration
    /// For each node that ran pods at the start, when its first probe was noticed.
    private var heardAt: [String: Duration?]

    /// Only the master that has run longest can have been away together with all others, so in a rolling restart no
    /// master doubts a node. The starts are in seconds since 1970, and those of the others are rounded down.
    package init(occupied: [String], startedAt: Double = 0, othersStartedAt: [Double] = [], now: Duration) {
        let occupied: [String] = othersStartedAt.contains { $0 < startedAt.rounded(.down) } ? [] : occupied
        (began, heardAt) = (now, Dictionary(occupied.map { ($0, Duration?.none) }) { first, _ in first })
    }

    /// `heard` has the nodes that have probed this master, and `starting` those with a pod that is not ready.
    package mutating func round(heard: Set<String>, starting: Set<String>, now: Duration) -> [String] {
        if now - began >= PodOutcomes.returnTime { heardAt = [:] }
        for (node, time) in heardAt where time == nil && heard.contains(node) { heardAt[node] = now }
        return heardAt.filter { node, time in starting.contains(node) || now - (time ?? now) < Self.reportTime }
            .keys.sorted()
    }
}
