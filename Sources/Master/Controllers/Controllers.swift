// The list of all controllers of a master. To add one, implement `ControllerArea` and add it to `areas`.

import API

/// Starts and stops the controllers' loops with leadership.
final class Controllers: Sendable {
    /// All controller areas. An area that is not listed here never runs; `Tests/ArchitectureTests` checks for that.
    private static let areas: [any ControllerArea.Type] = [
        WorkloadLoops.self, StatefulLoops.self, BatchLoops.self, DisruptionLoops.self, AutoscalerLoops.self,
        ServiceLoops.self, ServiceAddressLoops.self, NodeLoops.self, StorageLoops.self, AttachLoop.self, QuotaLoop.self,
        FlowSchemaLoop.self, PolicyLoop.self, DeviceLoops.self, PodCertificateLoops.self,
        PolicyStatusLoop.self, NamespaceLoops.self, AccountTokenLoop.self, DefinitionLoops.self, CloudLoop.self,
        StaleDisruptionLoop.self, NodeCacheTimeLoop.self, DeviceEvictionLoop.self, UnusedTokenLoop.self,
        CordonLoop.self,
        BootstrapSignerLoop.self, FenceLoop.self, SpreadLoop.self, DisownedReplicaLoop.self, SpareImageLoop.self
    ]

    private let areas: [any ControllerArea]
    private let loops: [Loop]
    private let collector: GarbageCollector
    private let garbageLoop: Loop
    private let needsOwnerGraph: Bool
    let health: Locked<NodeHealth>
    let scheduler: Locked<NodeChoice?>
    let spares: Locked<SpareChoice?>
    let news: Locked<NodeNews>
    private let graceMilliseconds: Int64

    init(_ caches: Caches, _ collector: GarbageCollector, _ options: ControllerOptions) {
        self.collector = collector
        needsOwnerGraph = options.settings.choice.needsOwnerGraph
        let setup = ControllerSetup(caches, collector, options)
        (health, scheduler, spares, news) = (setup.health, setup.scheduler, setup.spares, setup.news)
        graceMilliseconds = options.nodeLifecycle.gracePeriodMilliseconds
        areas = Self.areas.map { $0.init(setup) }
        // Each loop registers with `setup` when it is created. `garbageLoop` is created after this copy, because it is
        // activated separately.
        loops = setup.loops
        garbageLoop = Loop("garbage-collector-controller", setup, width: 16, seed: { collector.keys }) {
            await collector.reconcile($0, $1)
        }
    }

    /// The statistics of each work queue, with the name of its controller.
    var statistics: [(name: String, queue: WorkQueueStatistics)] {
        // A controller may have several queues.
        Dictionary((loops + [garbageLoop]).map { ($0.name, $0.statistics) }, uniquingKeysWith: +).sorted {
            $0.key < $1.key
        }.map { ($0.key, $0.value) }
    }

    /// The names of the controllers that wait for a cache, by its resource.
    var waits: [String: Set<String>] {
        var waits: [String: Set<String>] = [:]
        for loop in loops {
            for resource in loop.awaitedResources { waits[resource.groupResource, default: []].insert(loop.name) }
        }
        for resource in garbageLoop.isActive ? collector.awaitedResources : [] {
            waits[resource.groupResource, default: []].insert(garbageLoop.name)
        }
        return waits
    }

    /// Registers the cache handlers that enqueue keys when objects change.
    func registerHandlers() {
        for area in areas { area.registerHandlers() }
        if needsOwnerGraph { collector.start { [garbageLoop] in garbageLoop.enqueue($0) } }
    }

    func activate(_ leader: ActingLeader) {
        // First, so that no loop takes the time without leadership for the silence of a node.
        health.withLock {
            $0.awaitLeases()
            $0.inherit(grace: graceMilliseconds, now: MonotonicClock.milliseconds)
        }
        for loop in loops { loop.activate(leader) }
    }

    /// Runs until the task is cancelled.
    func lead() async {
        await withDiscardingTaskGroup { group in for area in areas { group.addTask(operation: area.lead) } }
    }

    func deactivate() { for loop in loops + [garbageLoop] { loop.deactivate() } }

    /// The garbage collector starts once its graph is filled, which may take longer than filling the other caches.
    /// `isCurrent` says whether the leader's term still lasts.
    func activateGarbageCollector(_ leader: ActingLeader, _ isCurrent: @Sendable () -> Bool) async {
        guard needsOwnerGraph else { return }
        await collector.waitForSync()
        if isCurrent() { garbageLoop.activate(leader) }
    }
}
