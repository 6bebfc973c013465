// Evicts pods from a node with a NoExecute taint that they do not tolerate, or whose toleration has expired. Deadlines
// count from when the taint was added, so a leader change does not reset them. No I/O.

import API

/// The leader's memory of the taints of one node.
package struct TaintMemory: Sendable {
    /// The time at which each NoExecute taint was added. For a taint without `timeAdded`, such as one from `kubectl
    /// taint`, it is the time at which this leader first saw the taint.
    private var taintTimes: [Taint: Int64] = [:]
    /// Keys of the pods that have a deadline.
    private var podsWithDeadline: Set<String> = []

    package init() {}

    var isEmpty: Bool { taintTimes.isEmpty && podsWithDeadline.isEmpty }

    /// The changes for the pods of the node.
    /// Each inner list is carried out independently of the others. Times are in milliseconds since 1970.
    package mutating func changes(_ node: NodeView, _ pods: [PodView], now: Int64) -> [[Change]] {
        let taints = node.taints.filter { $0.taint.effect == "NoExecute" }
        // Ignore a `timeAdded` in the future, which comes from a clock that was ahead, and use the time at which the
        // taint was first seen.
        let times = taints.map { timedTaint in
            (
                timedTaint.taint,
                timedTaint.since.flatMap { $0 <= now ? $0 : nil } ?? min(taintTimes[timedTaint.taint] ?? now, now)
            )
        }
        taintTimes = Dictionary(times, uniquingKeysWith: { min($0, $1) })
        var changes: [[Change]] = []
        var deadlines: [String: Int64] = [:]
        // An outage of the node leaves alone the pods that need no replacement: a finished one keeps its logs.
        let outages: [String] = [NodeLifecyclePlan.notReady, NodeLifecyclePlan.unreachable]
        let otherTimes: [Taint: Int64] = taintTimes.filter { !outages.contains($0.key.key) }
        for pod in pods where !pod.isEvictedByTaint && !pod.isShutDown {
            guard let deadline = TaintEvictionPlan.deadline(of: pod, pod.isActive ? taintTimes : otherTimes, now: now)
            else {
                if pod.isActive && podsWithDeadline.contains(pod.key) {
                    changes.append([TaintEvictionPlan.cancellation(pod)])
                }
                continue
            }
            if deadline <= now {
                changes.append(TaintEvictionPlan.evict(pod, now))
            } else {
                deadlines[pod.key] = deadline
            }
        }
        podsWithDeadline = Set(deadlines.keys)
        if let next = deadlines.values.min() { changes.append([.requeue(milliseconds: next &- now)]) }
        return changes
    }
}

enum TaintEvictionPlan {
    /// The tolerated clock skew in milliseconds. A pod's scheduling time is ignored if it lies further in the future
    /// than this.
    private static let skewMillisecondsMax: Int64 = 60_000
    /// A limit far beyond any real toleration, so that a deadline in milliseconds cannot overflow.
    private static let tolerationSecondsMax: Int64 = 1 << 40

    /// Returns the time at which the pod must be evicted, or nil if it may stay. `taints` maps each taint to the time
    /// at which it was added.
    static func deadline(of pod: PodView, _ taints: [Taint: Int64], now: Int64) -> Int64? {
        var earliest: Int64?
        for (taint, since) in taints {
            // Only the first matching toleration counts.
            guard let i = pod.tolerations.firstIndex(where: { $0.tolerates(taint) }) else { return now }
            // `tolerationSeconds` has one entry for each toleration; nil tolerates the taint forever.
            guard let seconds = pod.tolerationSeconds[i] else { continue }
            // For a pod that arrived after the taint, the toleration counts from its arrival.
            let arrival = pod.scheduledAt <= now &+ skewMillisecondsMax ? pod.scheduledAt : since
            let toleratedSeconds = min(max(0, seconds), tolerationSecondsMax)
            let deadline = max(since, arrival) &+ toleratedSeconds &* 1000
            earliest = min(earliest ?? deadline, deadline)
        }
        return earliest
    }

    static func cancellation(_ pod: PodView) -> Change {
        .event(pod, "TaintManagerEviction", "Cancelling deletion of Pod \(pod.key)")
    }

    static func evict(_ pod: PodView, _ now: Int64) -> [Change] {
        let condition = Conditions.make(
            "DisruptionTarget", "True", "DeletionByTaintManager", "Taint manager: deleting due to NoExecute taint",
            now: now)
        return [
            .event(pod, "TaintManagerEviction", "Marking for deletion Pod \(pod.key)"),
            .patch(.pods, Target(pod), subresource: "status", .strategic, ["status": ["conditions": [condition]]]),
            .delete(.pods, Target(pod), DeleteOptions(uid: pod.uid))
        ]
    }
}
