// The pod garbage collector. It deletes pods on nodes that no longer exist, terminating pods that were never scheduled,
// finished pods beyond the threshold, and terminating pods on out-of-service nodes. No I/O.

import API

package struct PodGarbagePlan: Sendable {
    /// `--terminated-pod-gc-threshold`.
    package var finishedMax = 12_500
    /// How long a node must be missing before its pods are deleted.
    static let quarantineMilliseconds: Int64 = 40_000

    package init() {}

    /// Leaves out the pods that represent a master's components. They name the master as their node, which need not be
    /// a Node.
    package static func candidates(among pods: [PodView], masters: Set<String>) -> [PodView] {
        let masters: Set<String> = masters.union(masters.map(ComponentPod.nodeBesideKubelet))
        return pods.filter { pod in
            pod.namespace != ComponentPod.namespace || pod.labels[ComponentPod.label] != ComponentPod.masterTier
                || !masters.contains(pod.nodeName)
        }
    }

    /// Returns one list of changes for each pod to delete. The changes of a list run in order and stop at the first
    /// failure, which does not affect the other lists. `missingSince` holds, by node name, the time at which each
    /// missing node was first noticed. All times are wall-clock milliseconds.
    package func changes(_ pods: [PodView], nodes: [NodeView], missingSince: [String: Int64], now: Int64) -> [[Change]]
    {
        var changes: [[Change]] = []
        let outOfService = Set(
            nodes.filter { node in
                node.ready != "True" && node.taints.contains { $0.taint.key == "node.kubernetes.io/out-of-service" }
            }.map(\.name))
        let excess = pods.count(where: \.isFinished) - finishedMax
        if excess > 0 {
            // Evicted pods are deleted first, then the oldest.
            func rank(_ pod: PodView) -> (Int, Int64, String) {
                (pod.phase == "Failed" && pod.reason == "Evicted" ? 0 : 1, pod.createdAt, pod.key)
            }
            changes += pods.filter(\.isFinished).sorted { rank($0) < rank($1) }.prefix(excess).map { [forceDelete($0)] }
        }
        for pod in pods {
            if let since = missingSince[pod.nodeName], since &+ Self.quarantineMilliseconds <= now {
                // The cache may be stale, so `.require` first asks the API server whether the Node is really missing;
                // if not, the pod stays. The empty UID means that no Node at all may have this name.
                let node = Target(namespace: "", name: pod.nodeName, uid: "")
                changes.append(
                    [.require(.missing(.nodes, node))] + markFailed(pod, Self.nodeGoneCondition(now)) + [
                        forceDelete(pod)
                    ])
            } else if pod.isBeingDeleted && (pod.nodeName.isEmpty || outOfService.contains(pod.nodeName)) {
                // No kubelet will finish this deletion: the pod has no node, or its node is out of service.
                changes.append(markFailed(pod, nil) + [forceDelete(pod)])
            } else if pod.isShutDown && pod.finalizers.isEmpty {
                // A master may have died between marking the pod and removing it.
                changes.append([forceDelete(pod)])
            }
        }
        return changes
    }

    /// Deletes a pod without a grace period. Only the cached version is deleted, because a kubelet may have started the
    /// pod since.
    private func forceDelete(_ pod: PodView) -> Change {
        let options = DeleteOptions(gracePeriodSeconds: 0, uid: pod.uid, resourceVersion: pod.resourceVersion)
        return .delete(.pods, Target(pod), options)
    }

    private static func nodeGoneCondition(_ now: Int64) -> JSON {
        Conditions.make("DisruptionTarget", "True", "DeletionByPodGC", "PodGC: node no longer exists", now: now)
    }

    /// Sets the phase to Failed, since no kubelet will report the end of the pod.
    private func markFailed(_ pod: PodView, _ condition: JSON?) -> [Change] {
        guard !pod.isFinished else { return [] }
        var patch: JSON = [
            "metadata": ["resourceVersion": .string(pod.resourceVersion)], "status": ["phase": "Failed"]
        ]
        if let condition { patch["status", "conditions"] = [condition] }
        return [.patch(.pods, Target(pod), subresource: "status", .strategic, patch)]
    }
}

/// Tracks how long each node has been missing while pods are still bound to it, by the monotonic clock. No I/O.
package struct MissingNodes: Sendable {
    /// The time in milliseconds at which each node was first found missing, by node name.
    package private(set) var since: [String: Int64] = [:]

    package init() {}

    /// `named` holds the `nodeName` of each pod, which is "" for an unscheduled one. `existing` holds the names of the
    /// Nodes.
    package mutating func update(named: Set<String>, existing: Set<String>, now: Int64) {
        let missing = named.subtracting(existing).subtracting([""])
        since = since.filter { missing.contains($0.key) }
        for node in missing { since[node] = min(since[node] ?? now, now) }
    }

    /// The same times as the wall clock shows them now, so that a jump of that clock does not shorten the quarantine.
    /// `steady` and `wall` are the current readings of the monotonic clock and the wall clock.
    package func wallTimes(steady: Int64, wall: Int64) -> [String: Int64] { since.mapValues { wall &- steady &+ $0 } }
}
