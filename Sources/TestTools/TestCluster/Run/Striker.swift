// Carries out the faults of one round: the planned one at its write, and those that `tern fault` asks for.
import ChaosCore
import Synchronization

final class Striker: Sendable {
    private struct State {
        var pending: PlannedFault?
        /// A fault that has met its write, and strikes when the operator has done its work.
        var deferred: TestFault?
        var tasks: [Task<Void, Never>] = []
        /// The number of faults that must end before a verdict.
        var blocking: Int = 0
        var hasUnplannedFaults: Bool = false
        var failure: (any Error)?
    }

    /// The parts of one fault that act already.
    private final class Titles: Sendable {
        private let titles: Mutex<[String]> = Mutex([])

        func add(_ title: String) -> [String] {
            titles.withLock { titles in
                titles.append(title)
                return titles
            }
        }
    }

    private let traffic: Traffic
    private let hosts: HostFaults
    private let rival: Rival
    private let shelter: Shelter
    private let replicas: [UserProcess]
    private let seed: UInt64
    private let state: Mutex<State>

    init(
        _ planned: PlannedFault?, _ traffic: Traffic, _ hosts: HostFaults, _ rival: Rival, _ shelter: Shelter,
        replicas: [UserProcess], seed: UInt64
    ) {
        (self.traffic, self.hosts, self.rival, self.shelter) = (traffic, hosts, rival, shelter)
        (self.replicas, self.seed) = (replicas, seed)
        state = Mutex(State(pending: planned))
    }

    var isPending: Bool { state.withLock { $0.pending != nil || $0.deferred != nil } }
    /// The fault that `reachRest` begins.
    var deferred: APIFault? { state.withLock { $0.deferred?.api } }
    var hasUnplannedFaults: Bool { state.withLock { $0.hasUnplannedFaults } }
    var isBlocking: Bool { state.withLock { $0.blocking > 0 } }

    /// Throws if a fault could not be made, or the cluster did not recover from it.
    func check() throws { if let failure = state.withLock({ $0.failure }) { throw failure } }

    /// Without a write of its own, `rewind` goes back to this moment.
    func beginCommand() async throws {
        try await markPast()
        await reach(.after(write: 0), of: 0)
    }

    private func markPast() async throws {
        let revision = try await rival.revision()
        traffic.with { $0.interference.pastRevision = revision }
    }

    /// Begins the planned fault if its moment has come, and returns once it acts.
    func reach(_ progress: FaultProxy.Progress, of replica: Int) async {
        let due: TestFault? = state.withLock { state in
            guard let planned = state.pending else { return nil }
            switch progress {
            case .before(let write, _):
                if write < planned.write || planned.fault.api?.followsWrite == true { return nil }
            case .after(let write): if write < planned.write { return nil }
            }
            if planned.fault.api?.awaitsRest == true { state.deferred = planned.fault }
            return state.pending.take()?.fault
        }
        guard let due, due.api != .restartOperator else { return }
        if case .before(_, let call) = progress, due.api == .throttle {
            traffic.with { $0.interference.throttled = call.right }
        }
        guard due.api == .rewind else {
            for await _ in start(due, isPlanned: true, replica: replica) { break }
            return
        }
        traffic.note("rewind will go back to here")
        do { try await markPast() } catch { state.withLock { $0.failure = $0.failure ?? error } }
    }

    func reachRest() async {
        guard let fault = state.withLock({ $0.deferred.take() }) else { return }
        for await _ in start(fault, isPlanned: true) { break }
    }

    /// Begins all parts of a fault at once, and tells when all act. They go on if the caller stops listening. A fault of
    /// the operator strikes `replica`, or else the leader.
    func start(_ fault: TestFault, isPlanned: Bool = false, replica: Int? = nil) -> AsyncStream<FaultNews> {
        let (news, teller) = AsyncStream.makeStream(of: FaultNews.self)
        let victim = replica ?? traffic.with { $0.log.replicas.leader } ?? 0
        let parts = fault.parts
        state.withLock { state in
            state.blocking += parts.count { $0.api?.allowsProgress != true }
            if !isPlanned { state.hasUnplannedFaults = true }
        }
        let task = Task {
            let titles = Titles()
            await withDiscardingTaskGroup { tasks in
                for part in parts {
                    tasks.addTask {
                        let failure = await self.attempt(part, on: victim, isPlanned: isPlanned) { title in
                            let all: [String] = titles.add(title)
                            if all.count == parts.count { teller.yield(.struck(all.joined(separator: " + "))) }
                        }
                        if let failure { teller.yield(.failed("\(failure)")) }
                    }
                }
            }
            teller.yield(.ended)
            teller.finish()
        }
        state.withLock { $0.tasks.append(task) }
        return news
    }

    private func attempt(
        _ fault: TestFault, on victim: Int, isPlanned: Bool, tell: (String) -> Void
    ) async -> (any Error)? {
        defer { if fault.api?.allowsProgress != true { state.withLock { $0.blocking -= 1 } } }
        var hasStruck = false
        do {
            try await perform(fault, on: victim, isPlanned: isPlanned) { title in
                hasStruck = true
                tell(title)
            }
            return nil
        } catch {
            // A request such as the kill of a dead master is the mistake of its sender.
            if isPlanned || hasStruck { state.withLock { $0.failure = $0.failure ?? error } }
            return error
        }
    }

    func stop() async {
        let tasks = state.withLock { state in
            state.pending = nil
            return state.tasks
        }
        for task in tasks { task.cancel() }
        for task in tasks { await task.value }
    }

    private func perform(_ fault: TestFault, on victim: Int, isPlanned: Bool, tell: (String) -> Void) async throws {
        var index = 0
        func struck(_ names: [String]) {
            let strike = Strike(name: "\(fault)", hosts: names, began: traffic.clock.now, touchesWorkers: false)
            index = traffic.with { state in
                state.log.note("FAULT \(strike.title) begins", at: strike.began)
                state.strikes.append(strike)
                return state.strikes.count - 1
            }
            tell(strike.title)
        }
        let breaksRequests = fault.api?.breaksRequests ?? true
        if breaksRequests { traffic.with { $0.log.replicas.beginDisruption() } }
        defer { if breaksRequests { traffic.with { $0.log.replicas.endDisruption() } } }
        switch fault.kind {
        case .api(let kind, _):
            let disturbance = Disturbance(
                fault: kind, traffic: traffic, rival: rival, replicas: replicas, victim: victim)
            try await disturbance.perform(milliseconds: fault.milliseconds) { struck([]) }
        case .host(let choice):
            if choice.touchesWorkers { traffic.with { $0.log.replacements.isExcused = true } }
            let shelters = isPlanned && choice.touchesMasters
            defer { if shelters { shelter.open() } }
            if shelters { try await shelter.close() }
            try await hosts.strike(choice, milliseconds: fault.milliseconds, seed: seed, struck: struck)
        }
        traffic.note("FAULT \(fault) ends")
        traffic.with { state in
            state.strikes[index].ended = state.strikes[index].began + fault.milliseconds
            state.strikes[index].healed = traffic.clock.now
        }
    }
}
