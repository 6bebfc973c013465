// Runs the scheduler. On every master, informers feed `SchedulerCore`. While this master leads, the loop writes the
// core's decisions as bindings, many at once, through a client whose writes are valid only in this Raft term. It makes
// no decisions itself.

import API
import Polling
import Synchronization

/// The scheduler's settings.
package struct SchedulerOptions: Sendable {
    /// The master's name, shown as holder of the Lease `kube-scheduler`.
    package var identity: String
    /// Pods whose `spec.schedulerName` names one of its profiles are scheduled.
    package var configuration = SchedulerConfiguration()
    /// The maximum number of concurrent writes of bindings and failure conditions.
    package var writesMax = 128
    /// The clock, in milliseconds since 1970.
    package var now: @Sendable () -> Int64
    package var monitor: LoopMonitor = LoopMonitor()
    /// Receives measurements for the metrics.
    package var measure: @Sendable (SchedulerMeasure) -> Void = { _ in }

    package init(identity: String, now: @escaping @Sendable () -> Int64 = { Int64(Timestamp.nowSeconds() * 1000) }) {
        self.identity = identity
        self.now = now
    }
}

/// Finds nodes for pods.
package final class SchedulerLoop: Sendable {
    private struct State {
        var core: SchedulerCore
        var random = SystemRandomNumberGenerator()
        /// The client for writes; nil unless this master leads and its caches are up to date.
        var client: (any ObjectClient)?
        /// A local counter that increases with every change of leadership. Results from an earlier value are ignored.
        var term = 0
        /// The number of decisions whose API writes are in progress.
        var writesInFlight = 0
        /// The time of the next scheduled wake-up; `Int64.max` if there is none.
        var nextWakeUp: Int64 = Int64.max
        /// The task that runs `runAsLeader`.
        var task: Task<Void, Never>?
        var waitingTimes = WaitingTimes()
    }

    private let options: SchedulerOptions
    private let pods: Informer<SchedulingPod>
    private let nodes: Informer<SchedulingNode>
    /// The labels of each namespace.
    private let namespaces: Informer<[String: String]>
    private let budgets: Informer<SchedulingBudget>
    /// The selector of each Service.
    private let services: Informer<[String: String]>
    private let storage: StorageInformers
    private let devices: DeviceInformers
    private let recorder: EventRecorder
    private let state: Mutex<State>
    /// Serializes preemption searches, so that each sees the result of the previous one.
    private let preemptionLock = AsyncSemaphore(1)

    /// `client` is used only to fill the caches. Writes use the client that is passed to `activate`.
    package init(client: any ObjectClient, options: SchedulerOptions) {
        self.options = options
        pods = Informer(client, InformerScope(.pods)) { SchedulingPod($0, options.configuration) }
        nodes = Informer(client, InformerScope(.nodes)) { SchedulingNode($0) }
        namespaces = Informer(client, InformerScope(.namespaces)) { $0.labels }
        budgets = Informer(client, InformerScope(.podDisruptionBudgets)) { SchedulingBudget($0) }
        services = Informer(client, InformerScope(.services)) { $0["spec", "selector"]?.stringMap ?? [:] }
        storage = StorageInformers(client)
        devices = DeviceInformers(client)
        let name: String = SchedulerConfiguration.defaultName
        // The latest reason why a pod waits must always show, so these events have no limit.
        recorder = EventRecorder(component: name, host: "\(name)-\(options.identity)", limits: nil, now: options.now)
        state = Mutex(State(core: SchedulerCore()))
        connect()
        storage.connect(now: Self.monotonicNow) { [weak self] in self?.updateCore($0) }
        devices.connect(now: Self.monotonicNow) { [weak self] in self?.updateCore($0) }
    }

    /// Begins to fill the caches.
    package func start() {
        nodes.start()
        namespaces.start()
        budgets.start()
        services.start()
        storage.start()
        devices.start()
        pods.start()
    }

    private var caches: [(resource: GroupVersionResource, copy: any InformerCache)] {
        let own: [(resource: GroupVersionResource, copy: any InformerCache)] = [
            (.nodes, nodes), (.namespaces, namespaces), (.podDisruptionBudgets, budgets), (.services, services),
            (.pods, pods)
        ]
        return own + storage.caches + devices.caches
    }

    /// While this master leads and cannot schedule yet, the resources of the caches that are furthest behind.
    package var awaitedResources: [GroupVersionResource] {
        guard state.withLock({ $0.task != nil && $0.client == nil }) else { return [] }
        let revisions: [UInt64] = caches.map { UInt64($0.copy.resourceVersion) ?? 0 }
        return zip(caches, revisions).filter { $1 == revisions.min() }.map(\.0.resource)
    }

    /// Returns once the caches are filled, or the loop was stopped.
    package func waitForCaches() async { for cache in caches { await cache.copy.waitForSync() } }

    /// The node that another pod like this one would get without a preemption; nil if there is none.
    package func choice(forCopyOf pod: JSON) -> String? {
        guard let pending = pendingCopy(of: pod) else { return nil }
        return state.withLock { state in
            let snapshot: Snapshot = state.core.snapshot
            let cycle: SchedulingCycle = SchedulingCycle(pending, snapshot)
            guard cycle.problem.isEmpty, case .node(let node) = Decider.findNode(cycle, snapshot, using: &state.random)
            else { return nil }
            return node
        }
    }

    /// The node that should keep the images of this pod's workload, and these images with their sizes.
    package func spare(
        for pod: JSON, isNamed: (_ node: String, _ images: [String]) -> Bool
    ) -> (node: String, images: [String: Int64])? {
        guard let pending = pendingCopy(of: pod) else { return nil }
        return state.withLock { $0.core.snapshot.spare(for: pending, of: pod, using: &$0.random, isNamed: isNamed) }
    }

    private func pendingCopy(of pod: JSON) -> SchedulingPod? {
        var copy: JSON = pod
        (copy["spec", "nodeName"], copy["status"], copy["metadata", "creationTimestamp"]) = (.none, .none, .none)
        (copy["metadata", "name"], copy["metadata", "uid"]) = (.string(pod.name + "+"), .string(pod.uid + "+"))
        let pending: SchedulingPod = SchedulingPod(copy, options.configuration)
        return pending.isPending && pending.deviceClaims.isEmpty ? pending : nil
    }

    /// Stops everything; the loop cannot be started again.
    package func stop() {
        deactivate()
        pods.stop()
        nodes.stop()
        namespaces.stop()
        budgets.stop()
        services.stop()
        storage.stop()
        devices.stop()
    }

    /// Starts scheduling in the background when this master becomes the leader. Bindings are written through `client`,
    /// whose writes are valid only in the current Raft term.
    package func activate(client: any ObjectClient) {
        let lease = LeaderLease(name: "kube-scheduler", holder: options.identity, now: options.now)
        state.withLock { state in
            state.task?.cancel()
            state.term += 1
            state.core.reset()
            state.writesInFlight = 0
            state.nextWakeUp = Int64.max
            let term = state.term
            state.task = Task { await self.runAsLeader(client, lease, term) }
        }
    }

    /// Stops scheduling and drops the assumed pods when this master loses leadership.
    package func deactivate() {
        state.withLock { state in
            state.task?.cancel()
            state.task = nil
            state.client = nil
            state.term += 1
            state.core.reset()
        }
    }

    /// Waits until the caches are up to date, enables scheduling, and renews the Lease until it is cancelled.
    private func runAsLeader(_ client: any ObjectClient, _ lease: LeaderLease, _ term: Int) async {
        await client.bringUpToDate(caches.map(\.copy))
        state.withLock { state in
            guard state.term == term else { return }
            state.client = client
            schedulePendingPods(&state)
        }
        await lease.run(client)
    }

    /// After so long, decisions release the lock, so that changes such as the deletion of a costly pod get in.
    private static let slice: Duration = .milliseconds(100)
    private static let epoch = ContinuousClock.now

    /// Monotonic milliseconds for the queue's back-offs, which must not grow when the wall clock is set back.
    private static let monotonicNow: @Sendable () -> Int64 = { Int64((ContinuousClock.now - epoch) / .milliseconds(1)) }

    /// Forwards the changes of nodes, namespaces, budgets, Services and pods to the core.
    private func connect() {
        let now = Self.monotonicNow
        nodes.onChange { [weak self] change in
            self?.updateCore { core in
                switch change {
                case .added(_, let node), .updated(_, _, let node): core.apply(node: node, now: now())
                case .deleted(let name, _): core.removeNode(name, now: now())
                }
            }
        }
        namespaces.onChange { [weak self] change in
            self?.updateCore { core in
                switch change {
                case .added(let name, let labels), .updated(let name, _, let labels):
                    core.apply(namespace: name, labels: labels, now: now())
                case .deleted(let name, _): core.apply(namespace: name, labels: nil, now: now())
                }
            }
        }
        budgets.onChange { [weak self] change in self?.updateCore { $0.apply(budget: change.key, change.value) } }
        services.onChange { [weak self] change in
            self?.updateCore { $0.apply(service: change.key, selector: change.value) }
        }
        pods.onChange { [weak self] change in
            self?.trackWaitingTime(change)
            self?.updateCore { core in
                switch change {
                case .added(_, let pod): core.apply(pod: pod, now: now())
                case .updated(let key, let old, let pod):
                    if old.uid != pod.uid { core.removePod(key, now: now()) }
                    core.apply(pod: pod, now: now())
                case .deleted(let key, _): core.removePod(key, now: now())
                }
            }
        }
    }

    /// Applies a change to the core under the lock, and then schedules the pods that are ready.
    private func updateCore(_ change: (inout SchedulerCore) -> Void) {
        state.withLock { state in
            change(&state.core)
            schedulePendingPods(&state)
        }
    }

    /// Makes decisions while pods wait and fewer than `writesMax` writes are in progress.
    private func schedulePendingPods(_ state: inout State) {
        guard let client = state.client else { return }
        let term = state.term
        let now = Self.monotonicNow()
        // The start of the current decision: each begins when the previous one ends.
        var began = ContinuousClock.now
        let sliceEnd: ContinuousClock.Instant = began + Self.slice
        while state.writesInFlight < options.writesMax,
            let attempt = state.core.next(now: now, using: &state.random, monitor: options.monitor)
        {
            state.writesInFlight += 1
            state.waitingTimes.recordAttempt(attempt.pod.uid)
            let start = began
            began = .now
            options.measure(.algorithm(began - start))
            Task { await self.execute(attempt, client, term, since: start) }

            if began >= sliceEnd { return scheduleWakeUp(at: now + 1, now, &state) }
        }
        if state.writesInFlight < options.writesMax, let deadline = state.core.deadline() {
            scheduleWakeUp(at: deadline, now, &state)
        }
    }

    /// Runs `schedulePendingPods` at `deadline`, unless an earlier wake-up is set. Both times are from `monotonicNow`.
    private func scheduleWakeUp(at deadline: Int64, _ now: Int64, _ state: inout State) {
        guard deadline < state.nextWakeUp else { return }
        state.nextWakeUp = deadline
        let term = state.term
        let wait = max(1, deadline &- now)
        Task {
            do { try await Task.sleep(for: .milliseconds(wait)) } catch { return }
            self.state.withLock { state in
                guard state.term == term, state.nextWakeUp == deadline else { return }
                state.nextWakeUp = Int64.max
                self.schedulePendingPods(&state)
            }
        }
    }

    /// Handles a pod that got no node: searches for victims if necessary, and writes the pod's condition and events.
    private func handleFailure(_ attempt: Attempt, _ client: any ObjectClient, _ term: Int) async {
        var decision: Decision? = attempt.decision
        // The pods of lower priority that lose their nomination to this pod.
        var displaced: [SchedulingPod] = []
        if attempt.needsPreemptionSearch {
            (decision, displaced) = await preemptionLock.withPermit { self.search(for: attempt.pod, term) }
        }
        if case .fail(let message)? = decision {
            return await Binding(attempt.pod, client, recorder, options.now()).reportError(message)
        }
        guard case .refuse(let message, let preemption)? = decision else { return }
        for pod in displaced { await Binding(pod, client, recorder, options.now()).withdrawNomination() }
        let binding = Binding(attempt.pod, client, recorder, options.now())
        await binding.reportUnschedulable(message, preemption)
        // The claim's devices restrict the pod to nodes that do not fit, so free them for a new choice.
        if let claim = attempt.claimToDeallocate {
            await binding.unreserve([claim], { updateCache($0, term) }, deallocate: true)
        }
    }

    /// Searches for victims without holding the scheduler's lock. Returns no decision if the pod was requeued instead.
    private func search(for pod: SchedulingPod, _ term: Int) -> (Decision?, displaced: [SchedulingPod]) {
        let search = state.withLock { state in state.term == term ? state.core.search(for: pod) : nil }
        let decision: Decision? = search.flatMap { search in options.monitor.run(pod.workItem) { search.run() } }
        guard case .refuse(_, let preemption?)? = decision else { return (decision, []) }
        let displaced = state.withLock { state in
            state.term == term ? state.core.nominate(pod, on: preemption.node) : []
        }
        return (decision, displaced)
    }

    /// Makes the API writes for a decision, and reports their outcome to the core.
    private func execute(
        _ attempt: Attempt, _ client: any ObjectClient, _ term: Int, since start: ContinuousClock.Instant
    ) async {
        let outcome: Binding.Outcome
        switch attempt.decision {
        case .bind(let node) where !attempt.volumes.isEmpty || !attempt.devices.isEmpty:
            outcome = await prepareAndBind(attempt, to: node, client, term)
        case .bind(let node): outcome = await Binding(attempt.pod, client, recorder, options.now()).bind(to: node)
        case .refuse, .fail:
            // The core has already requeued the pod, so `.done` only means that there is nothing to undo.
            await handleFailure(attempt, client, term)
            outcome = .done
        }
        recordMetrics(attempt, outcome, since: start)
        state.withLock { state in
            guard state.term == term else { return }
            state.writesInFlight -= 1
            // End the provisional hold on the pod's devices. Allocations that were written to the claims still count.
            state.core.releaseDevices(of: attempt.pod, now: Self.monotonicNow())
            state.core.release(attempt.volumes, now: Self.monotonicNow())
            switch outcome {
            case .done: break
            case .failed: state.core.bindingFailed(attempt.pod, now: Self.monotonicNow())
            case .gone: state.core.podIsGone(attempt.pod, now: Self.monotonicNow())
            }
            schedulePendingPods(&state)
        }
    }
}

extension SchedulerLoop {
    /// Records when a pod starts waiting for a node, and reports the wait when it gets one.
    private func trackWaitingTime(_ change: InformerChange<SchedulingPod>) {
        switch change {
        case .added(_, let pod):
            if pod.isPending { state.withLock { $0.waitingTimes.begin(pod.uid) } }
        case .updated(_, let old, let pod):
            let (wasPending, isPending) = (old.isPending, pod.isPending)
            let isRecreated = old.uid != pod.uid
            if isPending, !wasPending || isRecreated { state.withLock { $0.waitingTimes.begin(pod.uid) } }
            guard wasPending, !isPending || isRecreated else { return }
            let wait = state.withLock { $0.waitingTimes.end(old.uid) }
            guard !isRecreated, !pod.nodeName.isEmpty, let wait, wait.attempts > 0 else { return }
            options.measure(.scheduled(after: wait.waited, attempts: wait.attempts))
        case .deleted(_, let pod):
            if pod.isPending { state.withLock { _ = $0.waitingTimes.end(pod.uid) } }
        }
    }

    private func recordMetrics(_ attempt: Attempt, _ outcome: Binding.Outcome, since start: ContinuousClock.Instant) {
        var result = SchedulerMeasure.Result.error
        if case .refuse = attempt.decision { result = .unschedulable }
        if case .bind = attempt.decision, case .done = outcome { result = .scheduled }
        options.measure(.attempt(result, .now - start, profile: attempt.pod.schedulerName))
    }

    /// Reserves the pod's devices, binds its volumes and then binds the pod. The first two steps may take minutes, so
    /// they do not count against `writesMax`.
    private func prepareAndBind(
        _ attempt: Attempt, to node: String, _ client: any ObjectClient, _ term: Int
    ) async -> Binding.Outcome {
        state.withLock { state in
            guard state.term == term else { return }
            state.writesInFlight -= 1
            schedulePendingPods(&state)
        }
        let binding = Binding(attempt.pod, client, recorder, options.now())
        // Both steps return nil on success.
        var preBindFailure = await binding.reserve(attempt.devices) { updateCache($0, term) }
        if preBindFailure == nil, !attempt.volumes.isEmpty {
            let began = ContinuousClock.now
            preBindFailure = await binding.bindVolumes(attempt.volumes, on: node)
            options.measure(.volumes(.now - began))
        }
        state.withLock { state in if state.term == term { state.writesInFlight += 1 } }
        let outcome: Binding.Outcome
        if let preBindFailure { outcome = preBindFailure } else { outcome = await binding.bind(to: node) }
        if case .failed = outcome { await binding.unreserve(attempt.devices) { updateCache($0, term) } }
        return outcome
    }

    /// Records a claim from an API response, without waiting for the informer to report it.
    private func updateCache(_ claim: DeviceClaim, _ term: Int) {
        state.withLock { state in
            guard state.term == term else { return }
            state.core.apply(deviceClaim: claim, now: Self.monotonicNow())
            schedulePendingPods(&state)
        }
    }
}

extension InformerChange {
    /// The object after the change; nil after a deletion.
    var value: Value? {
        switch self {
        case .added(_, let value), .updated(_, _, let value): value
        case .deleted: nil
        }
    }
}
