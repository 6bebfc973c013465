// Evicts the pods of a ResourceClaim when a driver gives one of its devices a NoExecute taint, as for a failing GPU.
// A toleration of the claim prevents that, or delays it from the time of the taint. No I/O.

import API

package enum DeviceEvictionPlan {
    /// `pods` name the claim, and `slices` gives those of a pool. Each inner list is carried out by itself.
    package static func changes(
        _ claim: JSON, pods: [PodView], now: Int64, slices: (String) -> [TaintedDevices]
    ) -> [[Change]] {
        let deadlines: [Int64] = TaintedDevices.allocations(of: claim).flatMap { pool, result in
            taints(of: result["device"]?.string ?? "", in: slices(pool)).compactMap {
                deadline($0, result["tolerations"]?.elements ?? [])
            }
        }
        guard let deadline = deadlines.min() else { return [] }
        guard deadline <= now else { return [[.requeue(milliseconds: deadline - now)]] }
        let users = Set((claim["status", "reservedFor"]?.elements ?? []).compactMap { $0["uid"]?.string })
        return pods.filter { $0.isActive && !$0.nodeName.isEmpty && users.contains($0.uid) }.map { evict($0, now) }
    }

    private static func taints(of device: String, in slices: [TaintedDevices]) -> [TimedTaint] {
        let newest: Int64? = slices.map(\.generation).max()
        return slices.filter { $0.generation == newest }.flatMap { $0.taints[device] ?? [] }
    }

    /// In milliseconds since 1970; nil if the taint is tolerated for ever.
    private static func deadline(_ taint: TimedTaint, _ tolerations: [JSON]) -> Int64? {
        let matching: [JSON] = tolerations.filter {
            $0["effect"] == "NoExecute" && Toleration($0).tolerates(taint.taint)
        }
        let seconds: [Int64] = matching.compactMap { $0["tolerationSeconds"]?.int }
        guard seconds.count == matching.count else { return nil }
        return (taint.since ?? 0) + Int64(UInt32(clamping: seconds.min() ?? 0)) * 1000
    }

    private static func evict(_ pod: PodView, _ now: Int64) -> [Change] {
        let condition: JSON = Conditions.make(
            "DisruptionTarget", "True", "DeletionByDeviceTaintManager",
            "Device Taint manager: deleting due to NoExecute taint", now: now)
        let patch: JSON = ["metadata": ["uid": .string(pod.uid)], "status": ["conditions": [condition]]]
        return [
            .event(pod, "DeviceTaintManagerEviction", "Marking for deletion"),
            .patch(.pods, Target(pod), subresource: "status", .strategic, patch),
            .delete(.pods, Target(pod), DeleteOptions(uid: pod.uid))
        ]
    }
}
