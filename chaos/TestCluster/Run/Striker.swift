// Carries out the faults of one round: the planned one at its write, and those that `tern fault` asks for.
import ChaosCore
import NetHTTP
import Synchronization

final class Striker: Sendable {
    private struct State {
        var pending: PlannedFault?
        var tasks: [Task<Void, Never>] = []
        /// The number of faults that must end before a verdict.
        var blocking: Int = 0
        var hasUnplannedFaults: Bool = false
        var failure: (any Error)?
    }

    private let traffic: Traffic
    private let hosts: HostFaults
    private let rival: Rival
    private let shelter: Shelter
    private let program: UserProcess
    private let seed: UInt64
    private let state: Mutex<State>

    init(
        _ planned: PlannedFault?, _ traffic: Traffic, _ hosts: HostFaults, _ rival: Rival, _ shelter: Shelter,
        operator program: UserProcess, seed: UInt64
    ) {
        (self.traffic, self.hosts, self.rival, self.shelter) = (traffic, hosts, rival, shelter)
        (self.program, self.seed) = (program, seed)
        state = Mutex(State(pending: planned))
    }

    var isPending: Bool { state.withLock { $0.pending != nil } }
    var hasUnplannedFaults: Bool { state.withLock { $0.hasUnplannedFaults } }
    var isBlocking: Bool { state.withLock { $0.blocking > 0 } }

    /// Throws if a fault could not be made, or the cluster did not recover from it.
    func check() throws { if let failure = state.withLock({ $0.failure }) { throw failure } }

    /// Begins the planned fault if its moment has come, and returns once it acts.
    func reach(_ progress: FaultProxy.Progress) async {
        let due: PlannedFault? = state.withLock { state in
            guard let planned = state.pending else { return nil }
            switch progress {
            case .before(let write): if write < planned.write || planned.fault.api == .crash { return nil }
            case .after(let write): if write < planned.write { return nil }
            }
            return state.pending.take()
        }
        guard let due else { return }
        for await _ in start(due.fault, isPlanned: true) { break }
    }

    /// The fault goes on if the caller stops listening.
    func start(_ fault: TestFault, isPlanned: Bool = false) -> AsyncStream<FaultNews> {
        let (news, teller) = AsyncStream.makeStream(of: FaultNews.self)
        let blocks = fault.api?.allowsProgress == true ? 0 : 1
        state.withLock { state in
            state.blocking += blocks
            if !isPlanned { state.hasUnplannedFaults = true }
        }
        let task = Task {
            var hasStruck = false
            do {
                try await perform(fault, isPlanned: isPlanned) { title in
                    hasStruck = true
                    teller.yield(.struck(title))
                }
                teller.yield(.ended)
            } catch {
                // A request such as the kill of a dead master is the mistake of its sender.
                if isPlanned || hasStruck { state.withLock { $0.failure = $0.failure ?? error } }
                teller.yield(.failed("\(error)"))
            }
            state.withLock { $0.blocking -= blocks }
            teller.finish()
        }
        state.withLock { $0.tasks.append(task) }
        return news
    }

    func stop() async {
        let tasks = state.withLock { state in
            state.pending = nil
            return state.tasks
        }
        for task in tasks { task.cancel() }
        for task in tasks { await task.value }
    }

    private func perform(_ fault: TestFault, isPlanned: Bool, tell: (String) -> Void) async throws {
        var index = 0
        func struck(_ names: [String]) {
            let strike = Strike(name: "\(fault)", hosts: names, began: traffic.clock.now, touchesWorkers: false)
            index = traffic.with { state in
                state.log.beginFault(strike.title, at: strike.began)
                state.strikes.append(strike)
                return state.strikes.count - 1
            }
            tell(strike.title)
        }
        switch fault.kind {
        case .api(let kind, _): try await disturb(kind, milliseconds: fault.milliseconds) { struck([]) }
        case .host(let choice):
            defer { if isPlanned { shelter.open() } }
            if isPlanned, choice.touchesMasters { try await shelter.close() }
            try await hosts.strike(choice, milliseconds: fault.milliseconds, seed: seed, struck: struck)
        }
        traffic.note("FAULT \(fault) ends")
        traffic.with { state in
            state.strikes[index].ended = state.strikes[index].began + fault.milliseconds
            state.strikes[index].healed = traffic.clock.now
        }
    }

    private func disturb(_ fault: APIFault, milliseconds: Int, struck: () -> Void) async throws {
        guard traffic.with({ $0.interference.begin(fault) }) else {
            throw TestObstacle("\(fault.rawValue) acts already")
        }
        if fault == .crash { program.kill() }
        if fault == .outage { for watch in traffic.with({ $0.removeWatches() }) { watch.response.end() } }
        struck()
        try await Task.sleep(for: .milliseconds(milliseconds))
        if fault == .outage { try await takeLeases() }
        // In one step, so that no watch goes on after it has missed an event.
        let expired: [Traffic.Watch] = traffic.with { state in
            state.interference.end(fault)
            return fault == .expire ? state.removeWatches() : []
        }
        for watch in expired {
            watch.response.write(try WatchFrames.expiry(watch.encoding))
            watch.response.end()
        }
    }

    private func takeLeases() async throws {
        for lease in traffic.with({ $0.log.leases }) {
            let isTaken = try await insist("the rival cannot take a Lease") { try await rival.take(lease) }
            if isTaken { traffic.with { $0.log.lose(lease, at: traffic.clock.now) } }
        }
    }
}
