// Checks every ten seconds whether pods or the node exceed their limits, and tells the kubelet's loop which pods to
// evict. On a full disk, unused images are removed first.
import API
import CRI
import Logging
import NodeHost
import Pods
import Synchronization
import System

final class EvictionLoop: Sendable {
    private static let checkInterval: Duration = .seconds(10)

    private let executor: PodExecutor
    private let loop: KubeletLoop
    private let stats: StatsCollector
    private let housekeeping: Housekeeping
    private let logger: Logger
    private let core: Mutex<Eviction>
    private let shown = Mutex<[String]>([])

    init(
        executor: PodExecutor, loop: KubeletLoop, stats: StatsCollector, housekeeping: Housekeeping, logger: Logger
    ) {
        self.executor = executor
        self.loop = loop
        self.stats = stats
        self.housekeeping = housekeeping
        self.logger = logger
        core = Mutex(Eviction(executor.configuration.evictionThresholds))
    }

    /// The node's pressure conditions that are currently true, such as `MemoryPressure`.
    var pressures: [String] { shown.withLock { $0 } }

    /// Runs until the task is cancelled.
    func run() async {
        while !Task.isCancelled {
            await look()
            do { try await Task.sleep(for: Self.checkInterval) } catch { return }
        }
    }

    private func look() async {
        do throws(RuntimeError) {
            let found = try await stats.collect()
            var decision = core.withLock { $0.decide(found, mayFreeImages: true, now: Clock.steady()) }
            if let shortage = decision.shortage {
                tell("EvictionThresholdMet", "Attempting to reclaim \(shortage)")
                if decision.wantsFewerImages, await !housekeeping.removeUnusedImages() {
                    decision = core.withLock { $0.decide(found, mayFreeImages: false, now: Clock.steady()) }
                }
            }
            show(decision.pressures)
            for victim in decision.victims { evict(victim) }
        } catch {
            logger.debug("failed to get container statistics", metadata: ["error": "\(error)"])
        }
    }

    private func show(_ pressures: [String]) {
        let hasChanged = shown.withLock { shown in
            defer { shown = pressures }
            return shown != pressures
        }
        if hasChanged { loop.tell(pressures: pressures) }
    }

    private func evict(_ victim: Eviction.Victim) {
        logger.notice(
            "a pod is evicted",
            metadata: ["pod": "\(victim.pod.fullName)", "reason": "\(victim.verdict.message)"])
        executor.times.evicted(victim.signal)
        loop.evict(victim.pod.uid, victim.verdict)
    }

    private func tell(_ reason: String, _ message: String) {
        let name = executor.configuration.nodeName
        let node = ObjectReference(
            apiVersion: "", kind: "Node", namespace: "", name: name, uid: name, resourceVersion: "")
        executor.events.record(node, warning: true, reason: reason, message: message, through: executor.client)
    }
}
