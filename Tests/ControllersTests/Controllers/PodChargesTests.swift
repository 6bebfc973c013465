// The recount of a quota that reads only the pods that have changed.
import API
import APIServer
import Controllers
import Raft
import Testing

struct PodChargesTests {
    private static func pod(_ name: String, cpu: Int, version: Int = 1) -> JSON {
        let container: JSON = ["name": "c", "image": "i", "resources": ["requests": ["cpu": .string("\(cpu)m")]]]
        return [
            "apiVersion": "v1", "kind": "Pod",
            "metadata": ["name": .string(name), "namespace": "default", "resourceVersion": .string("\(version)")],
            "spec": ["schedulerName": "none", "containers": [container]]
        ]
    }

    @Test(arguments: 1...4) func `charges that follow changes equal a new count`(_ seed: UInt64) throws {
        var dice = SeededGenerator(seed: seed)
        func roll(_ count: Int) -> Int { Int.random(in: 0..<count, using: &dice) }
        var spec: JSON = ["hard": ["cpu": "100", "pods": "100", "count/pods": "100"]]
        if seed.isMultiple(of: 2) { spec["scopes"] = ["NotTerminating"] }
        let quota: JSON = ["spec": spec]
        var (charges, pods, seen) = (PodCharges(spec: spec), [String: JSON](), Set<JSON?>())
        for step in 1...400 {
            let name = "p\(roll(12))"
            var pod = Self.pod(name, cpu: 100 + roll(900), version: step)
            switch roll(8) {
            case 0: pod["status", "phase"] = "Succeeded"
            case 1: pod["spec", "activeDeadlineSeconds"] = 5
            case 2:
                pod["metadata", "deletionTimestamp"] = .string(Timestamp.text(Double(step)))
                pod["metadata", "deletionGracePeriodSeconds"] = .int(Int64(roll(9)))
            case 3: pod["status", "conditions"] = [Replacement.awaited.condition]
            case 4: pod["metadata", "annotations", Replacement.annotation] = .string("p\(roll(12))")
            default: break
            }
            pod["metadata", "ownerReferences"] = [["kind": "ReplicaSet", "uid": "set", "controller": true]]
            pods[name] = roll(4) == 0 ? .none : .some(pod)
            guard roll(3) == 0 else { continue }
            let all = pods.values.sorted { $0.name < $1.name }
            for name in charges.outdated(among: all.map { PodView($0) }) { charges.set(pods[name], named: name) }
            let plain = QuotaPlan.changes(quota, [.pods: all], now: Double(step))
            let kept = QuotaPlan.changes(quota, [.pods: charges.varying], fixed: charges.fixed, now: Double(step))
            try #require(kept == plain, "step \(step)")
            #expect(charges.outdated(among: all.map { PodView($0) }).isEmpty)
            seen.insert(plain)
        }
        #expect(seen.count > 50)
    }

    @Test(.timeLimit(.minutes(3)))
    func `a recount beside many pods sees those that its cache gets late`() async throws {
        let cluster = try await LoopsCluster(lag: .milliseconds(400))
        func expectUsed(_ cpu: JSON) async throws {
            try await cluster.until("\(cpu) is used") {
                try await cluster.client.get(.resourceQuotas, namespace: "default", name: "a")["status", "used", "cpu"]
                    == cpu
            }
        }
        func create(_ name: String, cpu: Int) async throws {
            var pod = Self.pod(name, cpu: cpu)
            pod["metadata", "resourceVersion"] = nil
            _ = try await cluster.make(.pods, pod)
        }
        for number in 0..<40 { try await create("p\(number)", cpu: 10) }
        _ = try await cluster.make(.resourceQuotas, ["metadata": ["name": "a"], "spec": ["hard": ["cpu": "1"]]])
        try await expectUsed("400m")
        try await create("late", cpu: 105)
        try await cluster.client.delete(.pods, namespace: "default", name: "p0", DeleteOptions())
        try await expectUsed("495m")
        await cluster.stop()
    }
}
