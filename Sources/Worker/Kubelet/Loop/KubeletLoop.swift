// The kubelet's main loop, which alone owns the state of the node's pods. It drains a mailbox, feeds the messages to
// `NodePods`, and starts the actions that it returns. Actions run as tasks and post their results to the mailbox; the
// loop never waits for one.
import API
import CRI
import Logging
import NodeHost
import PodStorage
import Pods
import Polling
import Synchronization
import System

package final class KubeletLoop: Sendable {
    /// The mailbox's capacity: far more than pods, probes and polls can have in flight together.
    package static let mailboxMax = 1 << 16
    private static let learningTime: Nanoseconds = .seconds(10)

    enum Message: Sendable {
        case podUpdate(PodUpdate)
        /// A ConfigMap or Secret that a volume projects has changed.
        case objectChanged(ObjectName)
        /// A poll of the runtime has returned. `epochs` are the pods' change counters from before the poll, by which
        /// `NodePods` recognizes results that an action has made stale.
        case polled([String: ObservedPod], epochs: [String: UInt64])
        case pollFailed(String)
        case outcome(uid: String, PodAction, PodOutcome)
        /// A status write has ended. The status is nil if the write failed. `version` is the pod's new
        /// resourceVersion, or 0 if nothing was written.
        case statusWritten(uid: String, JSON?, version: Int64)
        /// The creation or deletion of a mirror pod has ended.
        case mirror(name: String, MirrorOutcome)
        /// The timer for the next decision has fired.
        case wake
        /// Requests a poll of the runtime.
        case pollRequested
        /// Runs a closure on the loop's state.
        case access(@Sendable (inout NodePods) -> Void)
        case evict(uid: String, PodLife.TerminationCause)
        case pressures([String], admittedClaims: Set<String>?)
        /// Whether the machine is shutting down.
        case shutdown(Bool)
        /// Changes the loop's state, and has it decide again.
        case change(@Sendable (inout NodePods) -> Void)
    }

    private let executor: PodExecutor
    private let writer: PodStatusWriter
    private let mirrors: MirrorWriter
    private let logger: Logger
    private let relistEvery: Nanoseconds
    private let mailbox: AsyncStream<Message>
    private let sender: AsyncStream<Message>.Continuation
    /// The counts for the metrics, which the loop keeps up to date.
    private let counters = Mutex(KubeletCounters())
    /// The time of the last successful poll of the runtime.
    private let lastPollTime = Mutex<Nanoseconds?>(nil)
    private let lastOccupancy = Mutex<Occupancy?>(nil)

    private let createdAt: Nanoseconds = Clock.steady()
    private let shutdownFlag = Atomic<Bool>(false)
    private let onHostPorts: @Sendable ([HostPort]) -> Void
    private let onNetworkedPods: @Sendable ([NetworkedPod]) -> Void
    private let onPodAddresses: @Sendable (Set<IPAddress>) -> Void

    package init(
        executor: PodExecutor, relistEvery: Nanoseconds, logger: Logger,
        onHostPorts: @escaping @Sendable ([HostPort]) -> Void = { _ in },
        onNetworkedPods: @escaping @Sendable ([NetworkedPod]) -> Void = { _ in },
        onPodAddresses: @escaping @Sendable (Set<IPAddress>) -> Void = { _ in }
    ) {
        (self.executor, self.onPodAddresses) = (executor, onPodAddresses)
        (self.onHostPorts, self.onNetworkedPods) = (onHostPorts, onNetworkedPods)
        self.logger = logger
        self.relistEvery = relistEvery
        writer = PodStatusWriter(client: executor.client)
        mirrors = MirrorWriter(client: executor.client, nodeName: executor.configuration.nodeName, logger: logger)
        (mailbox, sender) = AsyncStream.makeStream(of: Message.self, bufferingPolicy: .bufferingOldest(Self.mailboxMax))
    }

    /// The time of the last successful poll of the runtime; nil before the first.
    package var polledAt: Nanoseconds? { lastPollTime.withLock { $0 } }

    /// nil until the running pods are known.
    var occupancy: Occupancy? { lastOccupancy.withLock { $0 } }

    package var counts: KubeletCounters { counters.withLock { $0 } }

    package func submit(_ podUpdate: PodUpdate) { sender.yield(.podUpdate(podUpdate)) }
    /// Polls the runtime now instead of at the next second.
    package func requestPoll() { sender.yield(.pollRequested) }
    /// Evicts a pod, for example because it exceeds its limits or the node is short of a resource.
    package func evict(_ uid: String, _ verdict: PodLife.TerminationCause) { sender.yield(.evict(uid: uid, verdict)) }
    /// Sets the node's pressure conditions, under which new pods are rejected.
    package func update(pressures: [String], admittedClaims: Set<String>? = nil) {
        sender.yield(.pressures(pressures, admittedClaims: admittedClaims))
    }

    /// Sets whether the machine is shutting down. While it is, new pods wait.
    package func update(isShuttingDown: Bool) {
        shutdownFlag.store(isShuttingDown, ordering: .relaxed)
        sender.yield(.shutdown(isShuttingDown))
    }
    /// Whether the machine is shutting down.
    package var isShuttingDown: Bool { shutdownFlag.load(ordering: .relaxed) }

    func change(_ body: @escaping @Sendable (inout NodePods) -> Void) { sender.yield(.change(body)) }

    /// Returns whether the running pods are known. A kubelet that has just started gets some seconds to learn all pods.
    func awaitPods() async -> Bool {
        while Clock.steady() &- createdAt < Self.learningTime {
            guard await query({ $0.isSynced }) == false || polledAt == nil else { break }
            await sender.pause()
        }
        guard polledAt != nil else { return false }
        return await query { $0.areRunningPodsKnown } == true
    }

    /// Runs `body` on the loop's state between two messages. Returns nil if the loop has ended.
    package func query<Value: Sendable>(_ body: @escaping @Sendable (borrowing NodePods) -> Value) async -> Value? {
        await mutate { body($0) }
    }

    /// Runs `body` on the loop's state between two messages, and returns its result, or nil if the loop has ended. If
    /// the mailbox is full, it waits.
    func mutate<Value: Sendable>(_ body: @escaping @Sendable (inout NodePods) -> Value) async -> Value? {
        while true {
            let (value, isFull): (Value?, Bool) = await withCheckedContinuation { continuation in
                switch sender.yield(.access { continuation.resume(returning: (body(&$0), false)) }) {
                case .enqueued: return
                case .dropped: continuation.resume(returning: (nil, true))
                default: continuation.resume(returning: (nil, false))
                }
            }
            guard isFull else { return value }
            await sender.pause()
        }
    }

    /// The loop's own state between messages.
    private struct State {
        /// The state machines of all pods. They decide on actions and do no I/O.
        var pods: NodePods
        /// The running container starts, by `uid/name`, so that they can be cancelled.
        var starts: [String: Task<Void, Never>] = [:]
        var timer: Task<Void, Never>?
        /// The time at which `timer` fires; `.max` if no timer is set.
        var timerAt: Nanoseconds = .max
        /// Whether a poll of the runtime is in progress. `pollAgain` requests another poll right after it.
        var isPolling = false
        var pollAgain = false
        /// When the last poll began. The loop's own `polledAt` is when the last successful one ended.
        var polledAt: Nanoseconds = 0
        /// The host ports that were last reported; nil before the first report.
        var hostPorts: [HostPort]?
        var networkedPods: [NetworkedPod]?
        /// The totals of `pods`, as of the last `updateTotals`.
        var totals: Totals = Totals()
        /// Whether the totals are to be reported. After each poll they are, so that a failed report is repeated.
        var isReportDue = true
        /// The Burstable pods' total CPU requests as last passed to the executor; nil forces an update.
        var burstableMilliCPU: Int64?

        mutating func updateTotals() {
            guard totals.version != pods.totalsVersion else { return }
            totals = Totals(
                version: pods.totalsVersion, active: pods.active, claimHolders: pods.claimHolders,
                burstableMilliCPU: pods.burstableMilliCPU, addresses: pods.addresses, hostPorts: pods.hostPorts,
                networked: pods.networked, occupancy: pods.occupancy)
            isReportDue = true
        }
    }

    /// The values of `NodePods` with the same names. Each takes time for every pod, and few messages change them.
    private struct Totals {
        var version: UInt64?
        var active: Set<String> = []
        var claimHolders: Set<String> = []
        var burstableMilliCPU: Int64 = 0
        var addresses: Set<IPAddress> = []
        var hostPorts: [HostPort] = []
        var networked: [NetworkedPod] = []
        var occupancy: Occupancy = .empty
    }

    /// Runs until the task is cancelled. The pods keep running after that.
    package func run() async {
        var state = State(
            pods: NodePods(
                hostIPs: executor.configuration.nodeIPs, room: executor.room, allocations: restoreSavedState(),
                awaiting: executor.configuration.manifestSources,
                restartDelayMax: executor.configuration.limits.restartDelayMax))
        executor.objects.onChange { [sender] in sender.yield(.objectChanged($0)) }
        let ticker = Task { [sender, relistEvery] in
            await Periodic(every: .nanoseconds(relistEvery)).run { sender.yield(.pollRequested) }
        }
        defer {
            ticker.cancel()
            executor.objects.watchOnly([])
            executor.bundles.stop()
            executor.certificates.stop()
            state.timer?.cancel()
            for task in state.starts.values { task.cancel() }
        }
        for await message in mailbox {
            // Cancellation closes the mailbox. Queries that are already in it are answered, because their callers wait.
            if !Task.isCancelled {
                handle(message, &state)
            } else if case .access(let body) = message {
                body(&state.pods)
            }
        }
    }

    /// Restores the state that a previous kubelet process saved, and returns the pods' allocations. If one kind of
    /// state cannot be read, the others are still restored.
    private func restoreSavedState() -> [String: PodAllocation] {
        @discardableResult func restore<Value>(_ what: String, _ read: () throws -> Value) -> Value? {
            do { return try read() } catch {
                logger.warning("failed to restore \(what) of the previous kubelet", metadata: ["error": "\(error)"])
                return nil
            }
        }
        let pods = restore("pods") { try executor.records.uids() } ?? []
        executor.users.restore(pods)
        restore("devices") { try executor.devices.restore(pods) }
        restore("claims") { try executor.claims.restore() }
        restore("exclusive CPUs") { try executor.topology.cpus?.restore() }
        restore("NUMA nodes") { try executor.topology.memory?.restore() }
        return restore("resource allocations") { try executor.records.read() } ?? [:]
    }

    package func stop() { sender.finish() }

    private func handle(_ message: Message, _ state: inout State) {
        let now = Clock.steady()
        state.pods.wallClockOffset = Clock.now() &- now
        switch message {
        case .podUpdate(let podUpdate): handle(podUpdate, now, &state)
        case .objectChanged(let object): state.pods.changed(object)
        case .outcome(let uid, let action, let outcome): handle(uid, action, outcome, now, &state)
        case .statusWritten(let uid, let written, let version):
            state.pods.statusWritten(uid, written, version: version, now: now)
        case .polled(let seen, let epochs): handlePoll(seen, epochs, now, &state)
        case .pollFailed(let reason):
            state.isPolling = false
            logger.debug("failed to list the runtime's pods", metadata: ["error": "\(reason)"])
        case .pollRequested: return startPoll(now, &state)
        case .wake: state.timerAt = .max
        case .mirror(let name, let outcome): state.pods.mirrorWritten(name, outcome, now: now)
        case .access(let body): return body(&state.pods)
        case .evict(let uid, let verdict): state.pods.evict(uid, verdict)
        case .pressures(let types, let claims): (state.pods.pressures, state.pods.admittedClaims) = (types, claims)
        case .shutdown(let isShuttingDown): state.pods.setShuttingDown(isShuttingDown)
        case .change(let body): body(&state.pods)
        }
        decide(now, &state)
    }

    private func handle(_ podUpdate: PodUpdate, _ now: Nanoseconds, _ state: inout State) {
        switch podUpdate {
        case .all(let pods):
            for pod in pods { executor.steps.recordArrival(pod) }
            state.pods.sync(pods, now: now)
        case .changed(let pod):
            executor.steps.recordArrival(pod)
            state.pods.upsert(pod, now: now)
        case .gone(let uid): state.pods.remove(uid: uid)
        case .manifests(let pods, let source): state.pods.setStaticPods(pods, from: source, now: now)
        }
        executor.objects.watchOnly(state.pods.projectedObjects)
    }

    private func handle(
        _ uid: String, _ action: PodAction, _ outcome: PodOutcome, _ now: Nanoseconds, _ state: inout State
    ) {
        if case .startContainer(let name, _, _) = action { state.starts["\(uid)/\(name)"] = nil }
        // Applying the outcome returns the actions that record its events.
        let events: [PodAction] = state.pods.finished(uid, outcome, now: now)
        guard !events.isEmpty, let context = state.pods.contextOfEvents(uid, now: now) else { return }
        for event in events { start(event, context, &state) }
    }

    private func handlePoll(
        _ seen: [String: ObservedPod], _ epochs: [String: UInt64], _ now: Nanoseconds, _ state: inout State
    ) {
        state.isPolling = false
        state.isReportDue = true
        lastPollTime.withLock { $0 = now }
        let driver = executor.cgroupDriver.known?.driver
        if driver != state.pods.groupDriver {
            state.pods.use(driver)
            state.burstableMilliCPU = nil
        }
        state.pods.observe(seen, epochs: epochs, now: now)
        counters.withLock { $0.count(seen) }
        if state.pollAgain {
            state.pollAgain = false
            startPoll(now, &state)
        }
    }

    /// Starts a poll of the runtime (a PLEG relist in Kubernetes), or queues one if a poll is in progress.
    private func startPoll(_ now: Nanoseconds, _ state: inout State) {
        if state.isPolling {
            state.pollAgain = true
            return
        }
        state.isPolling = true
        state.polledAt = now
        let epochs = state.pods.epochs
        Task { [executor, sender] in
            do throws(RuntimeError) {
                await sender.deliver(.polled(try await executor.poll(), epochs: epochs))
            } catch {
                await sender.deliver(.pollFailed(error.rpcDescription))
            }
        }
    }

    /// Lets `NodePods` decide, and starts the resulting actions and API writes.
    private func decide(_ now: Nanoseconds, _ state: inout State) {
        let decision = state.pods.decide(now: now)
        state.updateTotals()
        // Nothing is reported until all running pods are known, so that a restarted kubelet keeps their rules.
        let mustReport = state.isReportDue && polledAt != nil && state.pods.areRunningPodsKnown
        // This comes before the statuses, from which masters learn the addresses.
        if mustReport { onPodAddresses(state.totals.addresses) }
        for (context, action) in decision.actions {
            if case .startContainer = action { counters.withLock { $0.startedContainers += 1 } }
            start(action, context, &state)
        }
        for (pod, known, status) in decision.statuses { writeStatus(pod, known, status) }
        for (name, step) in decision.mirrors {
            Task { [mirrors, sender] in await sender.deliver(.mirror(name: name, await mirrors.perform(step))) }
        }
        if !decision.forgotten.isEmpty { executor.dropUnusedObjects(state.pods) }
        if mustReport { reportTotals(&state) }
        updateCPUShares(&state)
        // Free the resources of ended pods, but only once all pods are known.
        if state.pods.isSynced && executor.devices.hasAllocations {
            executor.devices.releaseAll(except: state.totals.active)
        }
        if state.pods.isSynced { executor.topology.releaseAll(except: state.totals.active) }
        if state.pods.isSynced && executor.claims.hasClaims {
            executor.claims.releaseAll(except: state.totals.claimHolders)
        }
        if let wakeAt = decision.wakeAt, wakeAt < state.timerAt { setTimer(wakeAt, now, &state) }
    }

    /// Reports the occupancy, and the host ports and networked pods if they have changed.
    private func reportTotals(_ state: inout State) {
        let totals = state.totals
        state.isReportDue = false
        lastOccupancy.withLock { $0 = totals.occupancy }
        if exchange(&state.hostPorts, with: totals.hostPorts) != totals.hostPorts { onHostPorts(totals.hostPorts) }
        if exchange(&state.networkedPods, with: totals.networked) != totals.networked {
            onNetworkedPods(totals.networked)
        }
    }

    private func updateCPUShares(_ state: inout State) {
        let burstable = state.totals.burstableMilliCPU
        guard burstable != state.burstableMilliCPU, state.pods.areRunningPodsKnown else { return }
        state.burstableMilliCPU = burstable
        Task { [executor] in await executor.updateCPUShares(burstable: burstable) }
    }

    private func setTimer(_ wakeAt: Nanoseconds, _ now: Nanoseconds, _ state: inout State) {
        state.timer?.cancel()
        state.timerAt = wakeAt
        guard wakeAt != .max else { return }
        let oneMillisecond: Nanoseconds = 1_000_000
        let delay = max(oneMillisecond, wakeAt &- now)
        state.timer = Task { [sender] in
            do { try await Task.sleep(for: .nanoseconds(delay)) } catch { return }
            await sender.deliver(.wake)
        }
    }

    private func start(_ action: PodAction, _ context: PodContext, _ state: inout State) {
        let uid = context.spec.uid
        if case .cancelStart(let name) = action {
            state.starts["\(uid)/\(name)"]?.cancel()
            return
        }
        let task = Task { [executor, sender] in
            let outcome = await executor.run(action, context)
            if outcome != .none { await sender.deliver(.outcome(uid: uid, action, outcome)) }
        }
        if case .startContainer(let name, _, _) = action { state.starts["\(uid)/\(name)"] = task }
    }

    /// Writes `status` in the background. `known` is the status that the API has now.
    private func writeStatus(_ pod: JSON, _ known: JSON, _ status: JSON) {
        Task { [self, steps = executor.steps] in
            let startTime = StepStartTime()
            do throws(StatusError) {
                let version = try await writer.write(pod, known: known, status)
                self.counters.withLock { $0.countTerminations(from: known, to: status) }
                await sender.deliver(.statusWritten(uid: pod.uid, status, version: version))
                steps.recordStatus(status, pod, startTime)
            } catch {
                // Treat the write as done, because the pod no longer exists. The watch will report its deletion.
                if error.isNotFound { return await sender.deliver(.statusWritten(uid: pod.uid, status, version: 0)) }
                logger.log(
                    level: error.refusesContent ? .warning : .debug, "failed to write a pod's status",
                    metadata: ["pod": "\(pod.namespace)/\(pod.name)", "error": "\(error)"])
                await sender.deliver(.statusWritten(uid: pod.uid, nil, version: 0))
            }
        }
    }
}

extension AsyncStream.Continuation where Element: Sendable {
    /// Enqueues the element, waiting while the buffer is full. The loop relies on getting the result of every task.
    fileprivate func deliver(_ element: Element) async {
        while case .dropped = yield(element) { await pause() }
    }

    /// Sleeps for 10 ms, even in a cancelled task.
    fileprivate func pause() async {
        _ = await Task.detached { try await Task.sleep(for: .milliseconds(10)) }.result
    }
}
