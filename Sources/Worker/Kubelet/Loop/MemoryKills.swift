// Counts how often each container of a pod ended for lack of memory. The kernel's own counter goes with the container's
// cgroup, usually before anybody has read it. A pod's counts go when the runtime has forgotten the pod. No I/O.
import CRI
import Pods

package struct MemoryKills: Sendable, Equatable {
    private struct Tally: Sendable, Equatable {
        var count: Int64 = 0
        /// The killed containers that the runtime still lists, by ID.
        var known: Set<String> = []
    }
    /// By pod UID and container name; nil before the first poll.
    private var tallies: [String: [String: Tally]]?

    package init() {}

    /// Counts the kills that are new in this poll. Those of the first poll happened under an earlier kubelet.
    package mutating func observe(_ pods: [String: ObservedPod]) {
        var next: [String: [String: Tally]] = (tallies ?? [:]).filter { pods[$0.key] != nil }
        for (uid, pod) in pods {
            let killed: [ContainerStatus] = pod.containers.map(\.status).filter {
                $0.state == .exited && $0.reason == "OOMKilled"
            }
            for (name, statuses) in Dictionary(grouping: killed, by: \.name) {
                var tally: Tally = next[uid]?[name] ?? Tally()
                let ids = Set(statuses.map(\.id))
                if tallies != nil { tally.count += Int64(ids.subtracting(tally.known).count) }
                tally.known = ids
                next[uid, default: [:]][name] = tally
            }
        }
        tallies = next
    }

    /// The kills of a pod's containers, by their names.
    package func counts(of uid: String) -> [String: Int64] { tallies?[uid]?.mapValues(\.count) ?? [:] }
}
