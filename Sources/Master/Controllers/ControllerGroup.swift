// All controllers of a master. Their caches are filled from start to stop; their loops work between `activate` and
// `deactivate`, which the master calls when Raft's leadership changes.

import API
import Polling
import Synchronization

extension Caches {
    /// The pods that should run and are not ready, ordered by key.
    package var unreadyPods: [PodView] { pods.all { !$0.isReady && $0.isActive } }
}

/// The controllers of one master.
package final class ControllerGroup: Sendable {
    private struct Term {
        var task: Task<Void, Never>?
        /// Incremented at each change of leadership, so that a task can tell that it is outdated. Not the Raft term.
        var number = 0
    }
    /// The controllers' caches. Other tasks of the leading master read them too.
    package let caches: Caches
    private let collector: GarbageCollector
    private let controllers: Controllers
    private let options: ControllerOptions
    private let recorder: EventRecorder
    private let term = Mutex(Term())

    /// `client` is used only to fill the caches. Writes use the client that is passed to `activate`.
    package init(client: any ObjectClient, options: ControllerOptions) {
        caches = Caches(client)
        collector = GarbageCollector(client, options.served)
        controllers = Controllers(caches, collector, options)
        recorder = EventRecorder(component: "controllermanager", now: options.now)
        self.options = options
    }

    /// The statistics of each controller's work queue on this master.
    package var queues: [(name: String, queue: WorkQueueStatistics)] { controllers.statistics }

    /// The names of the controllers that wait for a cache of this master, by its resource.
    package var waits: [String: Set<String>] { controllers.waits }

    package var unreadyNodeCount: Int { caches.nodes.all { $0.ready != "True" }.count }

    /// Whether heartbeats count here. Another program that watches the nodes sees only their Leases.
    package var watchesNodes: Bool { !options.settings.choice.disabledLoops.contains("node-controller") }

    /// Whether this master is between `activate` and `deactivate`.
    package var isActive: Bool { term.withLock { $0.task != nil } }

    /// Records a heartbeat of each of the nodes.
    package func hear(_ nodes: [String]) {
        let (now, wall): (Int64, Int64) = (MonotonicClock.milliseconds, options.now())
        let grace: Int64 = options.nodeLifecycle.gracePeriodMilliseconds
        controllers.health.withLock { health in
            for node in nodes { health.hear(node, grace: grace, now: now, wall: wall) }
        }
    }

    /// When `hear` last had the node, in milliseconds since 1970.
    package func heardAt(_ node: String) -> Int64? { controllers.health.withLock { $0.heardAt[node] } }

    /// The nodes that this master, as the leader, has found lost although their Nodes do not say so.
    package var missedNodes: [String] { isActive ? controllers.news.withLock { $0.missed } : [] }

    /// Records for how many milliseconds a node has had no answer from other machines.
    package func hear(_ silences: [String: Int64], from node: String) {
        let wake: @Sendable () -> Void = controllers.news.withLock { news in
            news.reports.hear(silences, from: node, now: MonotonicClock.milliseconds)
            return news.wake
        }
        if silences.values.contains(where: { $0 >= options.nodeLifecycle.times.confirmingSilence }) { wake() }
    }

    /// While this master leads, `tell` gets the silences of the late nodes. It gives them to `noteLate` of the others.
    package func onLateNodes(_ tell: @escaping @Sendable ([String: Int64]) -> Void) {
        controllers.news.withLock { $0.tellLate = tell }
    }

    package func noteLate(_ silences: [String: Int64]) {
        controllers.health.withLock { $0.noteLate(silences, now: MonotonicClock.milliseconds) }
    }

    /// Lets the controllers ask the scheduler where it would put a pod.
    package func consult(_ choice: @escaping NodeChoice, spare: SpareChoice? = nil) {
        controllers.scheduler.withLock { $0 = choice }
        controllers.spares.withLock { $0 = spare }
    }

    /// Begins to fill the caches.
    package func start() {
        caches.start()
        controllers.registerHandlers()
    }

    /// Returns once the caches are filled, or the group was stopped.
    package func waitForCaches() async { await caches.waitForSync() }

    /// Stops everything; the group cannot be started again.
    package func stop() {
        deactivate()
        caches.stop()
        collector.stop()
    }

    /// Starts the controllers in the background when this master becomes the leader. They write through `client`, whose
    /// writes are valid only in the current Raft term.
    package func activate(client: any ObjectClient) {
        // Each loop replaces the empty `component` with its own name.
        let leader = ActingLeader(
            client: client, recorder: recorder, component: "", now: options.now, measure: options.measure)
        // The Lease `cloud-controller-manager` shows which master runs the cloud controller.
        let names = ["kube-controller-manager"] + (options.cloud == nil ? [] : ["cloud-controller-manager"])
        let leases = names.map { LeaderLease(name: $0, holder: options.identity, now: options.now) }
        term.withLock { term in
            term.task?.cancel()
            term.number += 1
            let number = term.number
            term.task = Task(priority: .high) { await self.run(leader, leases, number) }
        }
    }

    /// Stops the controllers when this master loses leadership. The caches keep running.
    package func deactivate() {
        term.withLock { term in
            term.task?.cancel()
            term.task = nil
            term.number += 1
            controllers.deactivate()
        }
    }

    /// Runs term `number`: waits until each cache shows the previous leader's writes or is closed, starts the loops,
    /// and renews the Leases until the task is cancelled.
    private func run(_ leader: ActingLeader, _ leases: [LeaderLease], _ number: Int) async {
        await caches.gates.catchUp()
        let isCurrent = term.withLock { term in
            guard term.number == number else { return false }
            controllers.activate(leader)
            return true
        }
        guard isCurrent else { return }
        await withTaskGroup(of: Void.self) { group in
            for lease in leases where options.settings.choice.publishesLease {
                group.addTask { await lease.run(leader.client) }
            }
            group.addTask { await self.controllers.lead() }
            group.addTask {
                await self.controllers.activateGarbageCollector(leader) { self.term.withLock { $0.number == number } }
            }
            await group.waitForAll()
        }
    }
}
