// API Priority and Fairness: FlowSchemas and PriorityLevelConfigurations decide which request gets the next seat
// (concurrency slot). Each master has one `FlowControl`. When the objects change, it replaces its `FlowPlan` as a
// whole; levels that still exist keep their requests.
import System
import API
import Kinds
import NIOCore
import Objects
import Synchronization

/// A FlowSchema with its priority level.
final class FlowRoute: Sendable {
    let rules: FlowSchemaRules
    let level: FlowLevel
    /// Whether the level has the type `Exempt`, so that its requests never wait.
    let isExempt: Bool
    let counts: FlowCounts
    /// The two headers that name the schema and level of a request.
    let headers: [(String, String)]

    init(_ rules: FlowSchemaRules, _ level: FlowLevel, _ settings: LevelSettings, _ counts: FlowCounts) {
        self.rules = rules
        self.level = level
        self.counts = counts
        isExempt = settings.isExempt
        headers = [
            ("x-kubernetes-pf-flowschema-uid", rules.uid), ("x-kubernetes-pf-prioritylevel-uid", settings.uid)
        ]
    }

    /// A random seed for the flow hash, so that no client can pick a name that collides with another flow's queues.
    private static let seed = UInt64.random(in: 0 ... .max)

    /// A hash of the request's flow.
    func flowHash(of request: RequestAttributes) -> UInt64 {
        // FNV-1a over the schema name, a separator byte and the distinguisher.
        let name: UInt64 = FNV.hash(rules.name.utf8, after: FNV.empty ^ Self.seed)
        return FNV.hash(rules.flow(of: request).utf8, after: FNV.hash(CollectionOfOne(0xff), after: name))
    }
}

final class FlowControl: Sendable {
    /// The longest time that a request waits for its seat.
    static let waitMax = TimeAmount.seconds(15)
    private static let lendingPeriod = TimeAmount.seconds(10)
    private static let reloadDelay = TimeAmount.milliseconds(100)

    let seats: Int
    private let currentPlan = Mutex(FlowPlan(routes: [], levels: []))
    /// The stored FlowSchemas by name.
    private let stored: Mutex<(cursor: ChangeCursor, schemas: [String: FlowSchemaRules])> = Mutex((ChangeCursor(), [:]))
    private let lastFairFraction = Mutex(0.0)
    private let isReloadScheduled = Atomic<Bool>(false)
    private let isEnded = Atomic<Bool>(false)

    /// `seats` is the total for all priority levels. The default objects apply until the store is read.
    init(seats: Int) {
        self.seats = seats
        replace(levels: [], schemas: [:])
    }

    var plan: FlowPlan { currentPlan.withLock { $0 } }
    /// The result of the last seat lending: the fraction of its target that each level got (`seat_fair_frac`).
    var fairFraction: Double { lastFairFraction.withLock { $0 } }

    /// Rebuilds the plan from these PriorityLevelConfigurations and FlowSchemas.
    func replace(levels: [JSON], schemas: [String: FlowSchemaRules]) {
        let isStoreEmpty = levels.isEmpty && schemas.isEmpty
        let settings = (levels + Self.missing(FlowDefaults.levelObjects, among: Set(levels.map(\.name)), isStoreEmpty))
            .map { LevelSettings($0) }.sorted { $0.name < $1.name }
        let limits = SeatLimits.of(settings, seats: seats)
        let old = plan
        var levels: [FlowLevel] = []
        for (settings, limits) in zip(settings, limits) {
            let existing = old.levels.first { $0.name == settings.name }
            let level = existing ?? FlowLevel(settings)
            level.configure(settings, limits, isNew: existing == nil)
            levels.append(level)
        }
        let byName = Dictionary(zip(settings.map(\.name), zip(levels, settings)), uniquingKeysWith: { $1 })
        // A schema that keeps its level also keeps its counters.
        let oldRoutes = Dictionary(old.routes.lazy.map { ($0.rules.name, $0) }, uniquingKeysWith: { $1 })
        let defaults: [JSON] = Self.missing(FlowDefaults.schemaObjects, among: schemas.keys, isStoreEmpty)
        let routes = (schemas.values + defaults.map { FlowSchemaRules($0) }).compactMap { rules -> FlowRoute? in
            guard let (level, settings) = byName[rules.level] else { return nil }
            let counts: FlowCounts? = oldRoutes[rules.name].flatMap { $0.level.name == level.name ? $0.counts : nil }
            return FlowRoute(rules, level, settings, counts ?? FlowCounts())
        }
        .sorted { ($0.rules.precedence, $0.rules.name) < ($1.rules.precedence, $1.rules.name) }
        // A deleted level that still has requests is retired: it serves them, takes no new ones, and
        // `redistributeSeats` drops it once it is idle.
        let retired = old.levels.filter { byName[$0.name] == nil && !$0.report.isIdle }
        for level in retired { level.retire() }
        currentPlan.withLock { $0 = FlowPlan(routes: routes, levels: levels + retired) }
    }

    /// The mandatory objects `exempt` and `catch-all` if they are missing. If the store has no flow control objects at
    /// all (`isStoreEmpty`), all default objects.
    private static func missing(
        _ defaults: [JSON], among names: some Collection<String>, _ isStoreEmpty: Bool
    ) -> [JSON] {
        defaults.filter { isStoreEmpty || (["exempt", "catch-all"].contains($0.name) && !names.contains($0.name)) }
    }

    /// Adjusts the seats of all levels to their demand.
    func redistributeSeats() {
        let levels = plan.levels
        // Each level reports the seats that it needed since the last call, and begins a new measurement.
        let outcome = SeatLending.share(levels.map { $0.endDemandPeriod() })
        for (level, seats) in zip(levels, outcome.seats) { level.setSeats(seats) }
        lastFairFraction.withLock { $0 = outcome.fraction }
        let hasIdleRetiredLevel = levels.contains { level in
            let report = level.report
            return report.isRetired && report.isIdle
        }
        guard hasIdleRetiredLevel else { return }
        currentPlan.withLock { plan in
            plan = FlowPlan(
                routes: plan.routes,
                levels: plan.levels.filter { level in
                    let report = level.report
                    return !(report.isRetired && report.isIdle)
                })
        }
    }
}

// Reading the configuration from the store.
extension FlowControl {
    private static let prefix = "/registry/flowcontrol.apiserver.k8s.io/"

    /// Follows the objects in the store, and lends seats every 10 s.
    func start(_ objects: ResourceStore, on eventLoop: any EventLoop) {
        follow(objects, on: eventLoop)
        scheduleRedistribution(on: eventLoop)
    }

    func end() { isEnded.store(true, ordering: .relaxed) }

    private func scheduleRedistribution(on eventLoop: any EventLoop) {
        eventLoop.scheduleTask(in: Self.lendingPeriod) { [weak self] in
            guard let self, !isEnded.load(ordering: .relaxed) else { return }
            redistributeSeats()
            scheduleRedistribution(on: eventLoop)
        }
    }

    private func follow(_ objects: ResourceStore, on eventLoop: any EventLoop) {
        StoreFollower(objects.store, prefix: Self.prefix, on: eventLoop) { [weak self] notification in
            guard let self else { return }
            switch notification {
            // `.began` starts each subscription to the store. `.reached` only reports progress.
            case .began: reload(objects)
            case .changed: scheduleReload(objects, on: eventLoop)
            // After `lost` the follower subscribes again, and its `began` causes a new read.
            case .reached, .lost: break
            }
        }.start()
    }

    /// Schedules a read of the configuration, so that changes that arrive together are read once.
    private func scheduleReload(_ objects: ResourceStore, on eventLoop: any EventLoop) {
        guard !isReloadScheduled.exchange(true, ordering: .relaxed) else { return }
        eventLoop.scheduleTask(in: Self.reloadDelay) { [self] in
            isReloadScheduled.store(false, ordering: .relaxed)
            reload(objects)
        }
    }

    private func reload(_ objects: ResourceStore) {
        stored.withLock { stored in
            let reader = objects.reader()
            for (name, schema) in reader.changes(of: FlowDefaults.schemas, since: &stored.cursor) ?? [] {
                stored.schemas[name] = schema.map { FlowSchemaRules($0) }
            }
            replace(levels: reader.list(FlowDefaults.levels, namespace: nil), schemas: stored.schemas)
        }
    }
}
