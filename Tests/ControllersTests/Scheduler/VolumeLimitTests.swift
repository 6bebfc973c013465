// Limits of CSI drivers: a node takes no more volumes than its driver can attach there.
import API
import Scheduler
import Testing

struct VolumeLimitTests {
    /// Nodes `w1` and `w2`; the driver attaches `limit` volumes to `w1`, and one that `w1` has is `v0`.
    private func snapshot(limit: Int64) -> Snapshot {
        var snapshot = Snapshot()
        for name in ["w1", "w2"] { snapshot.set(SchedulingNode(node(name))) }
        snapshot.storage.limits["w1"] = AttachLimits([
            "spec": ["drivers": [["name": "d", "allocatable": ["count": .int(limit)]], ["name": "free"]]]
        ])
        for (claim, driver) in [("c0", "d"), ("c1", "d"), ("c2", "free")] {
            let volume = "v" + claim.dropFirst()
            snapshot.storage.claims["default/\(claim)"] = SchedulingClaim([
                "metadata": ["annotations": ["pv.kubernetes.io/bind-completed": "yes"]],
                "spec": ["volumeName": .string(volume)]
            ])
            snapshot.storage.volumes[volume] = SchedulingVolume([
                "spec": ["csi": ["driver": .string(driver), "volumeHandle": .string(volume)]]
            ])
        }
        snapshot.put(SchedulingPod(user("old", "c0", on: "w1")), on: "w1")
        return snapshot
    }

    private func user(_ name: String, _ claim: String, on node: String? = nil) -> JSON {
        pod(
            name, on: node,
            spec: [
                "volumes": [["name": "data", "persistentVolumeClaim": ["claimName": .string(claim)]]],
                "nodeSelector": ["kubernetes.io/hostname": "w1"]
            ])
    }

    private func decide(_ claim: String, limit: Int64) -> Decision {
        var chance = NoChance()
        return Decider.decide(SchedulingPod(user("new", claim)), snapshot(limit: limit), using: &chance)
    }

    @Test func `a pod whose volume is one too many is refused in upstream's words`() {
        #expect(decide("c1", limit: 2) == .bind(node: "w1"))
        guard case .refuse(let message, _) = decide("c1", limit: 1) else {
            Issue.record("the driver can attach one volume")
            return
        }
        #expect(message.contains("1 node(s) exceed max volume count"))
    }

    @Test func `a bound volume must be in the node's zone`() {
        let (zone, oldZone) = ("topology.kubernetes.io/zone", "failure-domain.beta.kubernetes.io/zone")
        func refusal(volume: (key: String, zones: String), nodeZone: String?) -> String? {
            var (snapshot, w1, chance) = (snapshot(limit: 9), node("w1"), NoChance())
            w1["metadata", "labels", zone] = nodeZone.map { .string($0) }
            snapshot.set(SchedulingNode(w1))
            var json: JSON = [:]
            json["metadata", "labels", volume.key] = .string(volume.zones)
            snapshot.storage.volumes["v1"] = SchedulingVolume(json)
            let decision = Decider.decide(SchedulingPod(user("new", "c1")), snapshot, using: &chance)
            if case .refuse(let message, _) = decision { return message }
            return nil
        }
        #expect(refusal(volume: (zone, "a__b"), nodeZone: "b") == nil)
        #expect(refusal(volume: (oldZone, "a"), nodeZone: "a") == nil)
        #expect(refusal(volume: (zone, "a"), nodeZone: nil) == nil)
        #expect(refusal(volume: (zone, "a"), nodeZone: "b")?.contains("had no available volume zone") == true)
    }

    @Test func `a volume that the node has, and one without a limit, take no place`() {
        #expect(decide("c0", limit: 1) == .bind(node: "w1"))
        #expect(decide("c2", limit: 1) == .bind(node: "w1"))
    }
}
