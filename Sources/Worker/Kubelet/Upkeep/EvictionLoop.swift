// Checks every ten seconds whether pods or the node exceed their limits, and tells the kubelet's loop which pods to
// evict. On a full disk, dead containers and unused images are removed first, and the volumes are measured again. After
// each check it reports the claims on the Node.
import API
import CRI
import Health
import Logging
import NodeHost
import PodStorage
import Pods
import Polling
import Synchronization
import System

final class EvictionLoop: Sendable {
    private static let checkInterval: Duration = .seconds(10)

    private let executor: PodExecutor
    private let loop: KubeletLoop
    private let stats: StatsCollector
    private let housekeeping: Housekeeping
    private let logger: Logger
    private let eviction: Mutex<Eviction>
    private let published: Mutex<(pressures: [String], admittedClaims: Set<String>?)?> = Mutex(nil)
    /// Whether the last measurement has failed, so that a series of failures is logged once.
    private let isBlind = Atomic(false)

    init(
        executor: PodExecutor, loop: KubeletLoop, stats: StatsCollector, housekeeping: Housekeeping, logger: Logger
    ) {
        self.executor = executor
        self.loop = loop
        self.stats = stats
        self.housekeeping = housekeeping
        self.logger = logger
        eviction = Mutex(Eviction(executor.configuration.evictionThresholds))
    }

    /// The node's pressure conditions that are currently true, such as `MemoryPressure`; nil before the first
    /// measurement.
    var pressures: [String]? { published.withLock { $0?.pressures } }

    /// Runs until the task is cancelled.
    func run() async {
        let (checks, signal) = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
        // A task of its own, because evictions must not wait for the API.
        async let reporter: Void = reportClaims(after: checks)
        await Periodic(every: Self.checkInterval).run {
            await check()
            signal.yield()
        }
        await reporter
    }

    private func reportClaims(after checks: AsyncStream<Void>) async {
        var hasRecalled: Bool = false
        for await _ in checks {
            guard let node = executor.knownNode, let decided = published.withLock({ $0 }) else { continue }
            if !exchange(&hasRecalled, with: true) { stats.meter.recall(OverSizeClaim.listed(in: node)) }
            let (known, unknown) = stats.meter.claims
            let report = ClaimReport(known: known, unknown: unknown, admitted: decided.admittedClaims ?? [])
            guard let patch = report.patch(for: node) else { continue }
            do throws(StatusError) {
                let name: String = executor.configuration.nodeName
                executor.cache(
                    node: try await executor.client.patch(
                        .nodes, namespace: nil, name: name, subresource: "status", type: .merge, patch))
            } catch {
                // The full disk may be the store's, and then only this line names the claims.
                let over: [String] = known.filter { $0.finding(wasThreat: true) != nil }.map(\.key)
                logger.warning("failed to report the claims above their size: \(over)", metadata: ["error": "\(error)"])
            }
        }
    }

    /// Removes the containers of ended pods, with their files and logs. Returns whether it removed any.
    private func removeContainers(ofPods isChosen: @escaping @Sendable (JSON) -> Bool) async -> Bool {
        let lives: [PodLife]? = await loop.query { pods in
            pods.uids.compactMap { pods.life($0) }.filter { isChosen($0.apiPod) }
        }
        var hasRemovedAny: Bool = false
        for life in lives ?? [] {
            for container in life.removableContainers {
                // Asking first tells a removal from a container that was gone already.
                guard await executor.observeContainer(container.id, "") != nil else { continue }
                let outcome: PodOutcome = await executor.removeContainer(container.name, container.id, life.spec)
                executor.pace.withLock { $0.noteChange(now: Clock.steady()) }
                if case .containerRemoved = outcome { hasRemovedAny = true }
            }
        }
        return hasRemovedAny
    }

    /// Frees disk space that no running pod needs. Returns whether there was any.
    private func reclaimDisk() async -> Bool {
        let hasRemovedContainers: Bool = await removeContainers { _ in true }
        if await housekeeping.removeUnusedImages() || hasRemovedContainers { return true }
        return await executor.volumes.local.freeKeptVolumes()
    }

    private func check() async {
        _ = await removeContainers { $0["status", "reason"] == "Evicted" }
        do throws(RuntimeError) {
            let usage = try await stats.collectAgain()
            isBlind.store(false, ordering: .relaxed)
            var decision = eviction.withLock { $0.decide(usage, mayFreeImages: true, now: Clock.steady()) }
            stats.meter.hurry(on: decision.shortDevices)
            if let shortage = decision.shortage {
                recordWarning("EvictionThresholdMet", "Attempting to reclaim \(shortage)")
                if decision.shouldRemoveImages, await !reclaimDisk() {
                    let fresh = try await stats.collectAgain()
                    decision = eviction.withLock { $0.decide(fresh, mayFreeImages: false, now: Clock.steady()) }
                }
            }
            publish(decision)
            for victim in decision.victims { evict(victim) }
        } catch {
            guard !isBlind.exchange(true, ordering: .relaxed) else { return }
            logger.warning("no pod is evicted while the usage is unknown", metadata: ["error": "\(error)"])
        }
    }

    private func publish(_ decision: Eviction.Decision) {
        let old = published.withLock { exchange(&$0, with: (decision.pressures, decision.admittedClaims)) }
        guard old?.pressures != decision.pressures || old?.admittedClaims != decision.admittedClaims else { return }
        loop.update(pressures: decision.pressures, admittedClaims: decision.admittedClaims)
    }

    private func evict(_ victim: Eviction.Victim) {
        logger.notice(
            "evicting a pod",
            metadata: ["pod": "\(victim.pod.fullName)", "reason": "\(victim.verdict.message)"])
        executor.operationMetrics.recordEviction(victim.signal)
        loop.evict(victim.pod.uid, victim.verdict)
    }

    private func recordWarning(_ reason: String, _ message: String) {
        let name = executor.configuration.nodeName
        let node = ObjectReference(
            apiVersion: "", kind: "Node", namespace: "", name: name, uid: name, resourceVersion: "")
        executor.events.record(node, warning: true, reason: reason, message: message, through: executor.client)
    }
}
