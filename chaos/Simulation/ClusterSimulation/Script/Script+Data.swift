// The rounds of `--data`: generated workloads meet outages of a machine or of its worker's process, from 1 second to
// 6 minutes. Drains, rollouts, scaling and faults of the masters come near the beginning or the end of an outage.
import API

extension Script {
    /// The workloads run by this time.
    private static let startupLength: Milliseconds = 30_000

    static func dataRound(_ round: Int, _ chance: inout Chance) -> [Step] {
        var steps: [Step] = []
        func add(_ content: Step.Content, at time: Milliseconds) {
            steps.append(Step(round: round, time: time, content: content))
        }
        let (drawn, tight) = (workloads(round, &chance), chance.happens(percent: 30) ? tightFit(round) : [])
        // Cordons make replicas share a node.
        for node in 0..<2 where chance.happens(percent: 40) {
            add(.action(.cordon(node: node, true)), at: 0)
            add(.action(.cordon(node: node, false)), at: 8000)
        }
        for workload in drawn + tight { add(.action(.install(workload)), at: chance.number(500...2000)) }
        var moments: [Milliseconds] = []
        for _ in 0..<chance.pick([1, 1, 2, 3]) {
            let (node, time) = (chance.index(below: 3), startupLength + chance.number(0...30_000))
            let lasts = chance.number(
                chance.pick([1000...12_000, 12_000...60_000, 12_000...300_000, 295_000...360_000]))
            let outage: Fault = chance.pick([.powerOff(node: node), .cutOffNode(node), .killKubelet(node: node)])
            add(.fault(outage, lasts: lasts), at: time)
            moments += [time + 4000, time + lasts]
        }
        for _ in 0..<chance.number(0...4) {
            add(interference(drawn, &chance), at: chance.pick(moments) + chance.number(-3000...5000))
        }
        if chance.happens(percent: 40) {
            add(.action(.replaceAndDrain(node: chance.index(below: 3))), at: chance.number(15_000...70_000))
        }
        return steps.sorted { $0.time < $1.time }
    }

    private static func workloads(_ round: Int, _ chance: inout Chance) -> [Workload] {
        (0..<chance.number(2...4)).map { Workload(name: "g\(round)x\($0)", &chance) }
    }

    /// Three pods of which each node holds one, so that another urgent one fits only by preemption.
    private static func tightFit(_ round: Int) -> [Workload] {
        [
            Workload(name: "g\(round)urgent", owner: .rolling(surge: 1), replicas: 1, milliCPU: 2100, isUrgent: true),
            Workload(name: "g\(round)lone", owner: .nobody, replicas: 2, volume: .emptyDir, milliCPU: 2100)
        ]
    }

    private static func interference(_ workloads: [Workload], _ chance: inout Chance) -> Step.Content {
        let workload: Workload = chance.pick(workloads)
        let faults: [Fault] = [
            .election, .kill(.leader, afterWrites: chance.index(below: 4)),
            .lag(chance.pick([.leader, .followers]), chance.pick([.pods, .nodes, .replicaSets])),
            .holdWrite(chance.pick([.podCreation, .podDeletion, .podPatch]))
        ]
        let isScalable: Bool = [.deployments, .replicaSets].contains(workload.resource)
        guard isScalable, workload.volume?.isForOneNode != true, chance.happens(percent: 50) else {
            return .fault(chance.pick(faults), lasts: chance.number(2000...lagMax))
        }
        let rolls: Bool = workload.resource == .deployments && chance.happens(percent: 40)
        return .action(rolls ? .renew(workload) : .resize(workload, chance.number(1...4)))
    }
}
