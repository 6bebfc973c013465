// The totals of a node's pods, which follow each change, against those that are computed from all pods.
import API
import CRI
import Pods
import Testing

struct PodTotalsTests {
    private struct Totals: Hashable {
        var active: Set<String>
        var claimHolders: Set<String>
        var burstableMilliCPU: Int64
        var projectedObjects: Set<ObjectName>
        var hostPorts: [Int32]
        var networked: [String: [String: String]]
    }

    private static func pod(_ number: Int, variant: Int) -> JSON {
        var pod = testPod([
            "volumes": [["name": "v", "configMap": ["name": .string("map-\(number)")]]],
            "containers": [
                [
                    "name": "c", "image": "img", "resources": ["requests": ["cpu": .string("\(100 + 50 * variant)m")]],
                    "ports": [["containerPort": 80, "hostPort": .int(Int64(8000 + number))]],
                    "volumeMounts": [["name": "v", "mountPath": "/v"]]
                ]
            ]
        ])
        pod["metadata", "uid"] = .string("u\(number)")
        pod["metadata", "labels"] = ["variant": .string("v\(variant)")]
        return pod
    }

    private static func kept(_ pods: NodePods) -> Totals {
        Totals(
            active: pods.active, claimHolders: pods.claimHolders, burstableMilliCPU: pods.burstableMilliCPU,
            projectedObjects: pods.projectedObjects, hostPorts: pods.hostPorts.map(\.hostPort),
            networked: Dictionary(uniqueKeysWithValues: pods.networked.map { ($0.id, $0.labels) }))
    }

    /// In these runs a pod only ends by its removal, and a sandbox only by the kubelet's action.
    private static func plain(_ pods: NodePods) -> Totals {
        let lives = pods.uids.compactMap { pods.life($0) }
        let (active, ready) = (lives.filter { !$0.isGone }, lives.filter { $0.readySandbox != nil })
        return Totals(
            active: Set(active.map(\.spec.uid)), claimHolders: Set(lives.filter(\.holdsClaims).map(\.spec.uid)),
            burstableMilliCPU: active.reduce(0) { $0 + $1.spec.requests.milliCPU },
            projectedObjects: Set(active.flatMap(\.spec.projectedObjects)),
            hostPorts: ready.flatMap { $0.spec.hostPorts.map(\.hostPort) },
            networked: Dictionary(uniqueKeysWithValues: ready.map { ($0.spec.uid, $0.pod.labels) }))
    }

    @Test(arguments: 1...3) func `the totals are those of the pods, and change only with their version`(
        _ seed: UInt64
    ) throws {
        var (dice, stage) = (SeededDice(state: seed), NodeStage(milliCPU: 4000))
        var (pending, seen): ([(PodContext, PodAction)], Set<Totals>) = ([], [])
        for step in 0..<400 {
            let (before, version) = (Self.kept(stage.pods), stage.pods.totalsVersion)
            stage.now += .second / 10
            let number = step / 40 + dice.roll(3)
            switch dice.roll(12) {
            case 0, 1: stage.pods.upsert(Self.pod(number, variant: dice.roll(2)), now: stage.now)
            case 2: stage.pods.remove(uid: "u\(number - 2)")
            case 3..<7: pending += stage.pods.decide(now: stage.now).actions
            default:
                guard !pending.isEmpty else { continue }
                let (context, action) = pending.remove(at: dice.roll(pending.count))
                stage.obey(action, context.spec.uid)
            }
            let after = Self.kept(stage.pods)
            try #require(after == Self.plain(stage.pods), "step \(step)")
            try #require(after == before || stage.pods.totalsVersion != version, "step \(step)")
            seen.insert(after)
        }
        #expect(seen.count > 20 && seen.contains { !$0.hostPorts.isEmpty })
    }

    @Test func `status writes and periodic decisions leave the version as it is`() {
        var stage = NodeStage(milliCPU: 4000)
        stage.pods.upsert(Self.pod(1, variant: 0), now: stage.now)
        stage.settle()
        let version = stage.pods.totalsVersion
        stage.now += NodePods.resyncInterval
        stage.pods.upsert(Self.pod(1, variant: 0), now: stage.now)
        stage.pods.statusWritten("u1", [:], now: stage.now)
        stage.settle()
        #expect(stage.pods.totalsVersion == version && stage.pods.hostPorts.count == 1)
    }
}
