// Entry point: one seed, one world, two phases. In the first, everything may fail, and every guarantee is checked after
// every step. Then all faults end, and the cluster must serve again within a bounded time. With a witness a third phase
// removes a machine (`World+Loss`). One thread, no clock, no randomness but the seed: the same seed gives the same
// trace in every process.

import KVCore
import Raft

/// Runs simulated clusters.
package enum Simulation {
    /// Events of the first phase by default; a seed must be replayed with the number with which it was found.
    package static let stepsDefault = 8_000
    /// The default number of seeds in the tests: with so many, each kind of event occurs often enough.
    package static let seedsDefault = 800

    /// Runs one seed. `steps` counts events of the first phase; `trace` records the events in words.
    package static func run(
        seed: UInt64, steps: Int = stepsDefault, planted: PlantedBug? = nil, weather: Weather = .mixed,
        trace: Bool = false
    ) -> Report {
        if planted?.needsSlowLink == true {
            var report = Report(seed: seed)
            SlowLink.run(planted: planted, report: &report)
            return report
        }
        if planted?.needsRollback == true {
            var report = Report(seed: seed)
            Rollback.run(planted: planted, report: &report)
            return report
        }
        if weather == .full {
            var report = Report(seed: seed)
            FullDisks.run(planted: planted, weather: weather, report: &report)
            return report
        }
        var world = World(seed: seed, planted: planted, weather: weather, keepsTrace: trace)
        world.begin()
        world.runFaults(steps: steps)
        world.judgeLoad()
        world.runCrawl()
        world.runHealing()
        world.runLoss()
        var report = world.finish()
        if report.violation == nil, planted == nil, weather == .mixed { Rollback.run(planted: nil, report: &report) }
        if report.violation == nil, planted == nil, weather == .mixed, steps >= stepsDefault, seed % 8 == 0 {
            FullDisks.run(planted: nil, weather: weather, report: &report)
        }
        if report.violation == nil, planted == nil, weather == .mixed, seed.isMultiple(of: 2) {
            SlowLink.run(planted: nil, report: &report)
        }
        return report
    }

    /// Many seeds from `first` on, added up. Stops at the first violation.
    package static func run(
        first: UInt64, count: Int, steps: Int = stepsDefault, planted: PlantedBug? = nil,
        weather: Weather = .mixed
    ) -> Report {
        var sum = Report(seed: first)
        for offset in 0..<UInt64(max(0, count)) {
            sum.add(run(seed: first &+ offset, steps: steps, planted: planted, weather: weather))
            if sum.violation != nil { break }
        }
        return sum
    }
}

/// The whole simulated world.
struct World {
    let plan: Plan
    var random: SeededGenerator
    var now: UInt64 = 0
    var queue = EventQueue()
    var hosts: [Host]
    var network: Network
    var clients: [Client]
    var checker: Checker
    var report: Report
    var watchers: [Watcher]
    var toldWatchers: Set<Int> = []
    /// The last request for a pre-vote that each host received.
    var preVotes: [Int: (peer: PeerID, last: EntryID)] = [:]
    let planted: PlantedBug?
    let weather: Weather
    /// This host crashes at the end of this step.
    var doomed: Int?
    var nextValue: UInt64 = 1
    var isHealed = false
    /// Until then some disks had little space.
    var lowUntil: UInt64 = 0
    /// A machine that is absent for now.
    var gone: Int?
    /// Other hosts whose marks became unreadable during that absence.
    var markless: [PeerID] = []
    /// Cuts that wait for their end, by the number of their heal event.
    var cuts: [[(from: Int, to: Int)]] = []
    let keepsTrace: Bool
    private var stepsMax = Simulation.stepsDefault

    init(seed: UInt64, planted: PlantedBug?, weather: Weather, keepsTrace: Bool) {
        random = SeededGenerator(seed: seed)
        var plan = Plan(weather: weather, using: &random)
        plan.drawWitness(seed: seed, weather)
        plan.drawSessions(seed: seed)
        plan.drawFlips(seed: seed, planted)
        plan.drawLeases(seed: seed, weather, planted)
        plan.drawPieces(seed: seed)
        plan.drawDisks(seed: seed, weather)
        plan.drawKeys(seed: seed)
        if planted == nil { plan.drawLongCommands(seed: seed) }
        if planted == nil { plan.drawRounds(seed: seed) }
        if planted == nil { plan.drawReading(seed: seed) }
        if planted == .takesOldExecutions { plan.limits.applyKeysMax = 0 }
        plan.drawWindows(seed: seed, planted)
        if weather == .busy { plan.becomeBusy(planted) }
        if weather == .crawl { plan.becomeCrawl(seed: seed) }
        self.plan = plan
        self.planted = planted
        self.weather = weather
        let members = (1...UInt64(plan.voters)).map {
            Member(id: PeerID($0), name: "m\($0)", host: "host\($0)", port: 2380)
        }
        hosts = []
        for id in 1...UInt64(plan.hosts) {
            let knows = id <= UInt64(plan.voters)
            hosts.append(
                Host(
                    id: PeerID(id), plan: plan, members: knows ? members : [], planted: planted, seed: random.next()))
        }
        network = Network(count: plan.hosts)
        network.quality = plan.quality
        clients = [Client](repeating: Client(), count: plan.clients)
        watchers = (0..<5).map { Watcher.some($0 + Int(seed % 6), keys: plan.keys) }
        checker = Checker(hosts: plan.hosts, hasWitness: plan.witness != nil)
        report = Report(seed: seed)
        if plan.witness != nil { report.count(.witnesses) }
        if let leases = plan.leases {
            report.count(.leaseReads)
            if leases.stranger != nil { report.count(.leaseStrangers) }
            checker.oracle.leases.fastest = leases.fastest
        }
        if plan.hasSlowDisks { report.count(.slowClusters) }
        if plan.keys > 16 { report.count(.manyKeys) }
        if plan.limits.windowRevisionsMax <= 30 { report.count(.shortWindows) }
        self.keepsTrace = keepsTrace
    }

    mutating func below(_ bound: UInt64) -> UInt64 { bound == 0 ? 0 : random.next() % bound }
    mutating func schedule(_ event: Event, after low: UInt64, _ high: UInt64) {
        let time = now + between(low, high)
        queue.add(event, at: time)
    }
    mutating func chance(_ perMille: UInt64) -> Bool { below(1000) < perMille }
    mutating func between(_ low: UInt64, _ high: UInt64) -> UInt64 { low + below(high - low + 1) }
    /// A host keeps its position when it is replaced under another ID.
    func position(of peer: PeerID) -> Int { Int((peer.rawValue &- 1) % 100) }

    mutating func fail(_ complaint: String?) {
        guard let complaint, report.violation == nil else { return }
        report.violation = "\(complaint) (step \(report.steps), \(now) us; replay: \(replay))"
    }

    private var replay: String {
        let isUsual = weather == .mixed && stepsMax == Simulation.stepsDefault
        return isUsual
            ? "make sim SEED=\(report.seed)" : "tern sim --seed \(report.seed) --steps \(stepsMax) --weather \(weather)"
    }

    /// To be called only with `keepsTrace`: formatting the lines costs more than the run.
    mutating func note(_ line: String) { report.trace.append("\(now) \(line)") }
}

extension World {
    mutating func begin() {
        for position in hosts.indices { boot(position) }
        for client in clients.indices { queue.add(.act(client: client), at: between(0, 500_000)) }
        for number in watchers.indices { queue.add(.rewatch(number, isMove: true), at: between(0, 500_000)) }
        schedule(.fault, after: 100_000, 1_000_000)
        beginLoad()
    }

    mutating func runFaults(steps: Int) {
        stepsMax = steps
        while report.steps < steps, report.violation == nil, takeStep() {}
    }

    mutating func run(until deadline: UInt64, orUntil isDone: (World) -> Bool = { _ in false }) {
        while now < deadline, report.violation == nil, !isDone(self), takeStep() {}
    }

    mutating func finish() -> Report {
        if report.violation == nil { checkHistories() }
        report.time = now
        report.count(.leasesEnded, checker.oracle.leases.ended)
        for position in hosts.indices { noteLeases(position) }
        for host in hosts {
            report.count(.segments, host.disk.logCounts.segments)
            report.count(.segmentsReturned, host.disk.logCounts.returns)
            report.count(.logsSetAside, host.disk.logCounts.setAsides)
            report.count(.segmentsReplaced, host.disk.logCounts.replaced)
            report.count(.statesSetAside, host.disk.statesSetAside)
            report.count(.tornWrites, host.disk.logCounts.tears)
            report.count(.doubtfulSyncs, host.disk.logCounts.doubts)
            report.count(.stateWrites, host.disk.stateCounts.writes)
            report.count(.stateSyncs, host.disk.stateCounts.syncs)
            report.count(.tornStateWrites, host.disk.stateCounts.tears)
            report.count(.lostStateWrites, host.disk.stateCounts.lostWrites)
            report.count(.refusedStateWrites, host.disk.stateCounts.refusals)
            report.count(.doubtfulStateSyncs, host.disk.stateCounts.doubts)
            report.count(.remadeStates, host.disk.remadeStates)
            report.count(.condemnedStarts, host.disk.condemnedRemakings)
        }
        return report
    }

    mutating func takeStep() -> Bool {
        guard let (time, event) = queue.next() else { return false }
        now = max(now, time)
        report.steps += 1
        let touched = handle(event)
        judgeWatchers()
        switch event {
        case .fault, .siege: checkAll()
        default: break
        }
        defer { crashDoomed() }
        guard let touched else { return true }
        if planted != nil { mistakeWitness(touched) }
        let elections = report[.elections]
        let complaint = checker.check(touched, of: hosts, now: now, report: &report)
        fail(complaint ?? checker.oracle.checkFences() ?? checkMemory(touched))
        if report[.elections] > elections, chance(plan.ambush) {
            schedule(.ambush(host: touched), after: 100, plan.ambushMax)
        }
        mixState(of: touched)
        return true
    }

    /// A fault may have changed any host.
    private mutating func checkAll() {
        for position in hosts.indices {
            let complaint = checker.check(position, of: hosts, now: now, report: &report)
            fail(complaint ?? checker.oracle.checkFences() ?? checkMemory(position))
        }
    }

    private mutating func mixState(of position: Int) {
        report.mix(now)
        guard let raft = hosts[position].life?.core.raft else { return }
        report.mix(raft.id.rawValue)
        report.mix(raft.term.rawValue)
        report.mix(raft.commitIndex.rawValue)
        report.mix(raft.lastIndex.rawValue)
        report.mix(hosts[position].life?.core.state.stateHash ?? 0)
    }
}

extension Simulation {
    static let healingMicroseconds: UInt64 = 30_000_000
    /// The longest time until all members know that disks have space again.
    static let roomMicroseconds: UInt64 = 6_000_000
    static let tickMicroseconds: UInt64 = 10_000
    /// The lifetime of a lease that a client takes during recovery.
    static let errandMilliseconds: UInt64 = 8_000
    static let newestVersion: UInt8 = EntryFormat.oldest + 1
    /// Marks a host's own tickets.
    static let ownTicket: UInt64 = 1 << 40
    static let patienceMicroseconds: UInt64 = 1_500_000
}
