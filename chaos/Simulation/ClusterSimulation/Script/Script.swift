// Draws the steps of a run from its seed, before the run starts. Each seed uses only a few apps, kinds of actions and
// kinds of faults, so that rare combinations occur often. Most faults begin close to an action. Most rounds also
// have a `Scene`.
import API

struct Script {
    static let nodeCount = 4
    /// The time of a round in which steps begin.
    static let roundLength: Milliseconds = 45_000
    /// The longest time for which one fault makes a master late.
    static let lagMax: Milliseconds = 15_000

    private typealias Draw<Value> = (inout Chance, App) -> Value

    let seed: UInt64
    let rounds: Int
    private(set) var steps: [Step] = []

    /// `kept`: the numbers of the steps that remain; nil: all.
    init(seed: UInt64, rounds: Int, kept: Set<Int>? = nil, setup: Setup) {
        (self.seed, self.rounds) = (seed, rounds)
        var (chance, sceneChance) = (Chance(seed), Chance(~seed))
        for round in 0..<rounds {
            if setup.keepsData {
                steps += Self.dataRound(round, &chance)
                continue
            }
            if setup.fences {
                steps += Self.fencingRound(round, &chance)
                continue
            }
            let plot = Scene(seed: seed, round: round)?.plot(round: round, &sceneChance)
            let random = Self.round(round, without: plot?.app, &chance)
            steps += (random + (plot?.steps ?? [])).sorted { $0.time < $1.time }
        }
        if setup.restores {
            steps += (0..<rounds).flatMap { Self.restores($0, within: setup.fences ? 120_000 : 60_000, &chance) }
            steps.sort { ($0.round, $0.time) < ($1.round, $1.time) }
        }
        for i in steps.indices { steps[i].number = i }
        if let kept { steps.removeAll { !kept.contains($0.number) } }
    }

    /// `deployed`: the app that the scene deploys, at a time that matters to it.
    private static func round(_ round: Int, without deployed: App?, _ chance: inout Chance) -> [Step] {
        let apps = chance.some(1...3, of: App.allCases.filter { $0 != .fenced } + [.web, .db])
        let actions = chance.some(2...6, of: actions), faults = chance.some(1...5, of: faults)
        var steps = apps.map { Step(round: round, time: chance.number(0...3000), content: .action(.deploy($0))) }
        var times = steps.map(\.time)
        if let index = apps.firstIndex(where: { $0 == deployed }) { steps.remove(at: index) }
        for _ in 0..<chance.number(4...14) {
            let time =
                chance.happens(percent: 30)
                ? chance.pick(times) + chance.number(0...40) : chance.number(0...roundLength)
            let app = chance.pick(apps)
            steps.append(Step(round: round, time: time, content: .action(chance.pick(actions)(&chance, app))))
            times.append(time)
        }
        for _ in 0..<chance.number(2...10) {
            let time = max(0, chance.pick(times) + chance.number(chance.pick([-2000...0, -20...20, 0...3000])))
            let app = chance.pick(apps)
            let fault = chance.pick(faults)(&chance, app)
            var longest = fault.disturbsMasters ? lagMax : (chance.happens(percent: 5) ? 180_000 : 45_000)
            // Long enough for two writes in a row to time out.
            if case .holdCommits = fault { longest = 2 * lagMax }
            let lasts = chance.number(300...longest)
            steps.append(Step(round: round, time: time, content: .fault(fault, lasts: lasts)))
            if chance.happens(percent: 50) { times.append(time + chance.number(0...lasts)) }
        }
        return steps
    }

    /// Faults that last longer than a permit. With a single one, the laws also demand progress.
    private static func fencingRound(_ round: Int, _ chance: inout Chance) -> [Step] {
        var steps: [Step] = [Step(round: round, time: 0, content: .action(.deploy(.fenced)))]
        for _ in 0..<chance.pick([1, 1, 2, 3, 5, 8]) {
            let node: Int = node(&chance)
            let long: [Fault] = [
                .cutOffNode(node), .cutOffNode(node), .cutOffNode(node), .powerOff(node: node),
                .killKubelet(node: node), .kill(.followers, afterWrites: 0)
            ]
            let isLong: Bool = chance.happens(percent: 75)
            let fault: Fault = isLong ? chance.pick(long) : chance.pick(faults)(&chance, .fenced)
            let lasts: Milliseconds = chance.number(isLong ? 15_000...70_000 : 300...lagMax)
            steps.append(
                Step(
                    round: round, time: chance.number(20_000...chance.pick([25_000, 60_000])),
                    content: .fault(fault, lasts: lasts)))
        }
        return steps.sorted { $0.time < $1.time }
    }

    private static func restores(_ round: Int, within time: Milliseconds, _ chance: inout Chance) -> [Step] {
        (0..<chance.number(1...2)).flatMap { _ -> [Step] in
            let saved: Milliseconds = chance.number(0...chance.pick([3000, time / 4, time / 2]))
            let restore: Fault = .restore(backup: chance.index(below: 60))
            let content: Step.Content = .fault(restore, lasts: chance.number(300...lagMax))
            return [
                Step(round: round, time: saved, content: .backup),
                Step(round: round, time: chance.number(saved...time), content: content)
            ]
        }
    }

    private static func node(_ chance: inout Chance) -> Int { chance.index(below: nodeCount) }
    private static func pod(_ chance: inout Chance) -> Int { chance.index(below: 60) }

    private static var actions: [Draw<Action>] {
        let scale: Draw<Action> = { .scale($1, $0.number(0...5)) }
        let roll: Draw<Action> = { .roll($1, $1 == .web && $0.happens(percent: 30) ? .broken : .server) }
        let delete: Draw<Action> = { chance, app in
            chance.happens(percent: 50)
                ? .deploy(app) : .delete(app, policy: chance.pick(["Background", "Foreground", "Orphan"]))
        }
        return [
            scale, scale, roll, roll, delete, delete, { .deletePod($1, pod: pod(&$0)) },
            { .relabel($1, pod: pod(&$0)) },
            { .hold($1, pod: pod(&$0)) }, { .crashContainer($1, pod: pod(&$0)) }, { _, app in .evict(app) },
            { chance, _ in .drain(node: node(&chance)) }, { chance, _ in .deleteNode(node(&chance)) },
            { $0.happens(percent: 30) ? .deleteNamespace : .deploy($1) }, { _, _ in .claimAddress },
            { .forceDelete($1, pod: pod(&$0)) }
        ]
    }

    private static func role(_ chance: inout Chance) -> MasterRole {
        chance.pick([.leader, .leader, .leader, .follower, .followers])
    }

    private static func clockError(_ chance: inout Chance) -> Milliseconds {
        chance.pick([2000, 30_000, 600_000, 3_600_000]) * chance.pick([1, -1])
    }

    private static var faults: [Draw<Fault>] {
        let lag: Draw<Fault> = { chance, app in
            let others: [GroupVersionResource] = [
                .nodes, .leases, .replicaSets, .services, .endpointSlices, .persistentVolumeClaims,
                .podDisruptionBudgets, .configMaps, .controllerRevisions, .jobs, AttachedVolume.attachments
            ]
            let resource = chance.pick([.pods, .pods, app.resource, chance.pick(others)])
            return .lag(chance.pick([.leader, .followers]), resource)
        }
        let kill: Draw<Fault> = { chance, _ in .kill(role(&chance), afterWrites: chance.index(below: 8)) }
        return [
            lag, lag, lag, kill, kill, { _, _ in .election },
            { chance, _ in .holdCommits(afterWrites: chance.index(below: 4)) },
            { chance, _ in .cutOff(role(&chance)) }, { chance, _ in .stall(role(&chance)) },
            { chance, _ in .masterClock(role(&chance), ahead: clockError(&chance)) },
            { chance, _ in .nodeClock(node(&chance), ahead: clockError(&chance)) },
            { chance, _ in .cutOffNode(node(&chance)) }, { chance, _ in .powerOff(node: node(&chance)) },
            { chance, _ in .killKubelet(node: node(&chance)) }, { chance, _ in .runtimeForgets(node: node(&chance)) },
            { _, _ in .webhookHangs }, { _, _ in .lossyNetwork }
        ]
    }
}
