// Checks every ten seconds whether pods or the node exceed their limits, and tells the kubelet's loop which pods to
// evict. On a full disk, dead containers and unused images are removed first.
import API
import CRI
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
    private let publishedPressures = Mutex<[String]?>(nil)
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
    var pressures: [String]? { publishedPressures.withLock { $0 } }

    /// Runs until the task is cancelled.
    func run() async {
        while !Task.isCancelled {
            await check()
            do { try await Beat.sleep(atMost: Self.checkInterval) } catch { return }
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
            let usage = try await stats.collect()
            isBlind.store(false, ordering: .relaxed)
            var decision = eviction.withLock { $0.decide(usage, mayFreeImages: true, now: Clock.steady()) }
            if let shortage = decision.shortage {
                recordWarning("EvictionThresholdMet", "Attempting to reclaim \(shortage)")
                if decision.shouldRemoveImages, await !reclaimDisk() {
                    decision = eviction.withLock { $0.decide(usage, mayFreeImages: false, now: Clock.steady()) }
                }
            }
            publish(decision.pressures)
            for victim in decision.victims { evict(victim) }
        } catch {
            guard !isBlind.exchange(true, ordering: .relaxed) else { return }
            logger.warning("no pod is evicted while the usage is unknown", metadata: ["error": "\(error)"])
        }
    }

    private func publish(_ pressures: [String]) {
        let hasChanged = publishedPressures.withLock { publishedPressures in
            defer { publishedPressures = pressures }
            return publishedPressures != pressures
        }
        if hasChanged { loop.update(pressures: pressures) }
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
