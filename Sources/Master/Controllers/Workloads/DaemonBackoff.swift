// Slows down the replacement of a DaemonSet's failed pods, so that a node that refuses them is not flooded. The first
// is replaced at once; then the pause doubles from 1 s to 15 minutes, as in Kubernetes. No I/O.

/// The leader's memory for one generation of one DaemonSet. Times are in milliseconds.
package struct DaemonBackoff: Sendable {
    private static let pauseMax: Int64 = 900_000
    private var nodes: [String: (pod: String, replacedAt: Int64, pause: Int64)] = [:]
    private var generation: Int64 = 0

    package init() {}

    var isEmpty: Bool { nodes.isEmpty }

    /// Forgets all failures after a change of the DaemonSet, and otherwise those that are long ago.
    mutating func beginRound(generation: Int64, now: Int64) {
        nodes = nodes.filter { generation == self.generation && (0...2 * Self.pauseMax).contains(now &- $1.replacedAt) }
        self.generation = generation
    }

    /// The time until the failed pod with this UID may be deleted. With 0, the pod counts as replaced.
    mutating func delay(for pod: String, on node: String, now: Int64) -> Int64 {
        let last = nodes[node]
        if last?.pod == pod { return 0 }
        if let last, now < last.replacedAt + last.pause { return last.replacedAt + last.pause - now }
        nodes[node] = (pod, now, min(Self.pauseMax, last.map { 2 * $0.pause } ?? 1000))
        return 0
    }
}
