// Evicts pods from a node with a NoExecute taint that they do not tolerate, or whose toleration has expired. Deadlines
// count from when the taint was added, so a leader change does not reset them. No I/O.

import API

/// The leader's memory of the taints of one node.
package struct TaintMemory: Sendable {
    /// The time at which each NoExecute taint was added. For a taint without `timeAdded`, such as one from `kubectl
    /// taint`, it is the time at which this leader first saw the taint.
    private var seen: [Taint: Int64] = [:]
    /// Keys of the pods that have a deadline.
    private var waiting: Set<String> = []

    package init() {}

    var isEmpty: Bool { seen.isEmpty && waiting.isEmpty }

    /// The changes for the pods of the node.
    package mutating func changes(_ node: NodeView, _ pods: [PodView], now: Int64) -> [[Change]] {
        let taints = node.taints.filter { $0.taint.effect == "NoExecute" }
        // Ignore a `timeAdded` in the future, which comes from a clock that was ahead, and use the time at which the
        // taint was first seen.
        let times = taints.map { timed in
            (timed.taint, timed.since.flatMap { $0 <= now ? $0 : nil } ?? min(seen[timed.taint] ?? now, now))
        }
        seen = Dictionary(times, uniquingKeysWith: { min($0, $1) })
        var changes: [[Change]] = []
        var deadlines: [String: Int64] = [:]
        for pod in pods where pod.isActive {
            guard let deadline = TaintEvictionPlan.deadline(of: pod, seen, now: now) else {
                if waiting.contains(pod.key) { changes.append([TaintEvictionPlan.cancellation(pod)]) }
                continue
            }
            if deadline <= now {
                changes.append(TaintEvictionPlan.evict(pod, now))
            } else {
                deadlines[pod.key] = deadline
            }
        }
        waiting = Set(deadlines.keys)
        if let next = deadlines.values.min() { changes.append([.again(milliseconds: next &- now)]) }
        return changes
    }
}

enum TaintEvictionPlan {
    /// The tolerated clock skew in milliseconds. A pod's scheduling time is ignored if it lies further in the future
    /// than this.
    private static let skewMax: Int64 = 60_000

    /// Returns the time at which the pod must be evicted, or nil if it may stay. `taints` maps each taint to the time
    /// at which it was added.
    static func deadline(of pod: PodView, _ taints: [Taint: Int64], now: Int64) -> Int64? {
        var earliest: Int64?
        for (taint, since) in taints {
            // Only the first matching toleration counts.
            guard let i = pod.tolerations.firstIndex(where: { $0.tolerates(taint) }) else { return now }
            guard let seconds = pod.tolerationSeconds[i] else { continue }
            // For a pod that arrived after the taint, the toleration counts from its arrival.
            let arrival = pod.placedAt <= now &+ skewMax ? pod.placedAt : since
            let deadline = max(since, arrival) &+ min(max(0, seconds), 1 << 40) &* 1000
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
