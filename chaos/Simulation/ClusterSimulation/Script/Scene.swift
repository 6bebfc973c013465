// Short sequences of steps whose timing matters, such as a change of leader while the followers' caches lag. Steps that
// are drawn one by one meet in this way only once in hundreds of seeds. A scene adds its steps to the random ones.
import API

enum Scene: CaseIterable {
    /// Leadership moves to a master whose caches lack the last writes of its predecessor.
    case lateSuccessor
    /// A write of a loop times out, and commits after the loop has tried again.
    case unknownOutcome
    /// The outcome of a binding is unknown, while another pod waits for the same room.
    case contestedRoom
    /// The leader's clock is wrong while an app starts, and right when it ends.
    case wrongClockAtStart
    /// An app is deleted, and deployed again, before the leader has seen all its dependents.
    case briefOwner
    /// Runtimes lose the containers that their kubelets are killing.
    case lossDuringKill
    /// Pods with volumes come to Nodes that were deleted and registered again.
    case nodesRegisterAgain
    /// A node cannot reach the masters for minutes. Meanwhile a user removes a pod by force, and the leader's clock
    /// jumps.
    case longAbsence
    /// Users evict the pods under a budget twice, while the leader sees pods late.
    case evictionRush

    /// The steps of a scene, and its app.
    struct Plot {
        let app: App
        fileprivate let round: Int
        private(set) var steps: [Step] = []

        fileprivate mutating func add(_ action: Action, at time: Milliseconds) {
            steps.append(Step(round: round, time: time, content: .action(action)))
        }

        fileprivate mutating func add(_ fault: Fault, at time: Milliseconds, lasts: Milliseconds) {
            steps.append(Step(round: round, time: time, content: .fault(fault, lasts: lasts)))
        }
    }

    /// The scenes take turns, so a dozen seeds in a row have each of them. nil: the round has only random steps.
    init?(seed: UInt64, round: Int) {
        let turns: [Scene?] = Self.allCases + [.unknownOutcome, nil]
        guard let scene = turns[(Int(seed % UInt64(turns.count)) + round) % turns.count] else { return nil }
        self = scene
    }

    private var apps: [App] {
        switch self {
        case .lateSuccessor: [.web, .plain, .batch, .indexed, .agent, .spread, .heavy, .timer]
        case .unknownOutcome: [.web, .plain, .batch, .indexed, .agent, .spread, .heavy, .files, .db]
        case .wrongClockAtStart: [.batch, .batch, .indexed, .timer, .web, .agent]
        case .briefOwner: [.agent, .agent, .agent, .web, .db, .plain, .batch]
        case .lossDuringKill: [.web, .db, .cache, .files, .agent]
        case .longAbsence: [.files, .files, .files, .web, .db, .agent]
        case .contestedRoom: [.heavy]
        case .nodesRegisterAgain: [.files, .db]
        case .evictionRush: [.web]
        }
    }

    /// Every scene deploys its app.
    func plot(round: Int, _ chance: inout Chance) -> Plot {
        var plot = Plot(app: chance.pick(apps), round: round)
        let (app, start) = (plot.app, chance.number(500...3000))
        // The app runs by this time.
        let later = start + chance.number(6000...15_000)
        plot.add(.deploy(app), at: start)
        switch self {
        case .lateSuccessor:
            let time = Self.change(&plot, at: [start, later], &chance)
            let resource = chance.pick([.pods, .pods, .pods, .replicaSets, .jobs, app.resource])
            plot.add(.lag(.followers, resource), at: time - 200, lasts: chance.number(6000...Script.lagMax))
            let end = chance.pick([Fault.election, .kill(.leader, afterWrites: 0)])
            plot.add(end, at: time + chance.number(20...3000), lasts: chance.number(300...5000))
        case .unknownOutcome:
            let time = Self.change(&plot, at: [start, later], &chance)
            let write = chance.happens(percent: 40) ? .podCreation : chance.pick(LoopWrite.allCases)
            plot.add(.holdWrite(write), at: time - 50, lasts: chance.number(24_000...2 * Script.lagMax))
        case .contestedRoom:
            plot.add(.holdWrite(.binding), at: later - 50, lasts: chance.number(11_000...2 * Script.lagMax))
            plot.add(.scale(app, 5), at: later)
        case .wrongClockAtStart:
            let ahead: Milliseconds = chance.pick([3_600_000, 3_600_000, 3_600_000, -3_600_000])
            plot.add(.masterClock(.leader, ahead: ahead), at: start - 200, lasts: chance.number(1000...6000))
        case .briefOwner:
            let resource = chance.pick([.configMaps, .configMaps, .replicaSets, GroupVersionResource.pods])
            plot.add(.lag(.leader, resource), at: start - 200, lasts: chance.number(5000...Script.lagMax))
            let time = start + chance.number(100...3000)
            plot.add(.delete(app, policy: chance.pick(["Orphan", "Orphan", "Orphan", "Foreground"])), at: time)
            // The first deployment may come while the old owner still exists.
            for delay in [chance.number(100...8000), 16_000] { plot.add(.deploy(app), at: time + delay) }
        case .lossDuringKill:
            plot.add(chance.pick([.delete(app, policy: "Background"), .evict(app), .roll(app, .server)]), at: later)
            for node in 0..<3 { plot.add(.runtimeForgets(node: node), at: later + chance.number(20...1500), lasts: 0) }
        case .nodesRegisterAgain:
            for node in 0..<3 { plot.add(.deleteNode(node), at: start + chance.number(-400...1500)) }
            plot.add(.deletePod(app, pod: 0), at: later)
        case .longAbsence:
            plot.add(.cutOffNode(chance.index(below: 3)), at: later, lasts: chance.number(100_000...180_000))
            let jump = Fault.masterClock(.leader, ahead: chance.pick([600_000, -600_000]))
            let time = later + chance.number(8000...25_000)
            plot.add(.forceDelete(app, pod: chance.index(below: 6)), at: time)
            plot.add(jump, at: time + chance.number(-5000...5000), lasts: chance.number(2000...Script.lagMax))
        case .evictionRush:
            plot.add(.lag(.leader, .pods), at: later + chance.number(-200...1000), lasts: chance.number(300...5000))
            for _ in 0..<2 { plot.add(.evict(app), at: later + chance.number(0...300)) }
        }
        return plot
    }

    /// Picks the time at which the loops have work. At the first time that is the deployment; a later one gets an
    /// action.
    private static func change(_ plot: inout Plot, at times: [Milliseconds], _ chance: inout Chance) -> Milliseconds {
        let (time, app) = (chance.pick(times), plot.app)
        guard time != times[0] else { return time }
        let actions: [Action] = [.scale(app, 5), .scale(app, 1), .deletePod(app, pod: 0), .roll(app, .server)]
        plot.add(chance.pick(actions), at: time)
        return time
    }
}
