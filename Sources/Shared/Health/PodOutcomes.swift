// Decides from the real pods whether pods get a node and start, whatever the cause. A pod's own mistake is reported by
// the scheduler or by its worker, so only a pod about which neither has said anything counts against them. No I/O.
import API

package struct PodOutcomes: Sendable {
    package struct Node: Sendable {
        package let name: String
        package let isReady: Bool
        /// The taints that keep new pods out.
        package var taints: [Taint] = []
        /// Whether it runs pods that were written for its taints. The taints are meant then.
        package var isDedicated: Bool = false
        /// Whether Tern's worker runs it. Other nodes may be simulated, and report on no pod.
        package var isWorker: Bool = true
        /// Whether its trial of a pod's start fails.
        package var startsNoPods: Bool = false

        package init(_ name: String, isReady: Bool = true) { (self.name, self.isReady) = (name, isReady) }
    }

    /// A pod that should run and is not ready.
    package struct Pod: Sendable {
        package let key: String
        /// Empty if it has none.
        package let node: String
        package var isPending: Bool = true
        /// The scheduler, or the worker if the pod has a node, should have reported on it and has not.
        package var isUnattended: Bool = false
        /// nil if the pod waits on purpose, or if they were not read.
        package var tolerations: [Toleration]? = []
        /// How long it has been unready because a container vanished. It is negative if its node's clock is ahead.
        package var lossAge: Duration?

        package init(_ key: String, on node: String = "") { (self.key, self.node) = (key, node) }
    }

    /// The scheduler or a worker stands still once it has attended to none of its waiting pods for so long.
    private static let standstill: Duration = .seconds(8)
    private static let (late, taintTime): (Duration, Duration) = (.seconds(2), .seconds(4))
    /// The pods of a node that has returned get so long to become ready.
    package static let returnTime: Duration = .seconds(15)

    /// The unattended pods by their node, and since when none has left.
    private var queues: [String: (pods: Set<String>, since: Duration)] = [:]
    private var barredSince: Duration?
    private var awayAt: [String: Duration] = [:]

    package init() {}

    /// Sets what `outcomes` says about pods. Only the leader judges their start. `now` is of a steady clock.
    package mutating func round(
        nodes: [Node], pods: [Pod], isLeader: Bool, now: Duration, into outcomes: inout MasterOutcomes
    ) {
        for node in nodes where !node.isReady { awayAt[node.name] = now }
        awayAt = awayAt.filter { now - $0.value < Self.returnTime }
        outcomes.returningNodes = Set(pods.map(\.node)).filter { awayAt[$0] != nil }.sorted()
        let lost: [Pod] = pods.filter { $0.lossAge.map { max($0, .zero - $0) < Self.returnTime } ?? false }
        outcomes.restartedNodes = Set(lost.map(\.node)).sorted()
        let ready: [Node] = isLeader ? nodes.filter(\.isReady) : []
        let servers: Set<String> = Set(ready.filter(\.isWorker).map(\.name) + (ready.isEmpty ? [] : [""]))
        let earlier = exchange(&queues, with: [:])
        for (node, waiting) in Dictionary(grouping: pods.filter(\.isUnattended), by: \.node)
        where servers.contains(node) {
            let keys: Set<String> = Set(waiting.map(\.key))
            queues[node] = (keys, earlier[node].flatMap { $0.pods.isSubset(of: keys) ? $0.since : nil } ?? now)
        }
        let stalled: [String: String] = queues.filter { now - $0.value.since >= Self.standstill }.compactMapValues {
            $0.pods.min()
        }
        outcomes.stalledNodes = stalled.filter { !$0.key.isEmpty }.mapValues {
            "its worker has taken up no new pod for \(Self.standstill.components.seconds) s, such as \($0)"
        }
        let broken: Set<String> = Set(stalled.keys).union(ready.filter(\.startsNoPods).map(\.name))
        let barred: String? = Self.barredPod(pods, ready, broken: broken)
        barredSince = barred == nil ? nil : barredSince ?? now
        // A node that has just become ready keeps its taint for a moment. A broken node has already shown that it lasts.
        let isLasting: Bool = !broken.isEmpty || now - (barredSince ?? now) >= Self.taintTime
        outcomes.waitingPod =
            stalled[""].map { "the scheduler has looked at no new pod for some seconds, such as \($0)" }
            ?? (isLasting ? barred : nil)
        outcomes.arePodsLate =
            (barred != nil && !isLasting)
            || queues.values.contains { (Self.late...Self.standstill * 2).contains(now - $0.since) }
    }

    /// Whether some pod has waited since an earlier round, so that the next one should come soon.
    package var hasQueues: Bool { !queues.isEmpty }

    /// Names a pod for which every ready node is broken or has a taint. While some node takes all pods, or those that it
    /// is dedicated to, a pod without a place is its owner's matter.
    private static func barredPod(_ pods: [Pod], _ ready: [Node], broken: Set<String>) -> String? {
        let working: [Node] = ready.filter { !broken.contains($0.name) }
        guard !ready.isEmpty, working.allSatisfy({ !$0.taints.isEmpty && !$0.isDedicated }) else { return nil }
        let barred: Pod? = pods.first { pod in
            guard pod.node.isEmpty else { return pod.isPending && broken.contains(pod.node) }
            guard let tolerations = pod.tolerations else { return false }
            return working.allSatisfy { $0.taints.contains { taint in !tolerations.contains { $0.tolerates(taint) } } }
        }
        let keys: String = Set(working.flatMap(\.taints).map(\.key)).sorted().joined(separator: ", ")
        let reasons: [String] =
            (working.count < ready.count ? ["starts no pods"] : [])
            + (working.isEmpty ? [] : ["has a taint or a cordon: \(keys)"])
        return barred.map { "\($0.key) waits, because every ready node \(reasons.joined(separator: ", or "))" }
    }
}
