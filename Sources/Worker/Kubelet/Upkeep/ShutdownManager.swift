// Graceful node shutdown: delays the machine's shutdown until `PodShutdown` has stopped the node's pods. It uses as
// much time as systemd-logind allows, and reports if that is less than the plan's. Without logind the worker still
// runs, and pods stop with the machine.
import API
import Health
import Logging
import NodeHost
import Pods
import Polling
import Synchronization
import System

package final class ShutdownManager: Sendable {
    /// Another package may change logind's limit at any time, so it is read again at this interval.
    private static let limitInterval: Duration = .seconds(60)
    /// The timeout for watching logind, which is meant never to expire.
    private static let watchSeconds: Int64 = 365 * 86_400

    private let plan: ShutdownPlan
    private let logind: Logind
    private let executor: PodExecutor
    private let loop: KubeletLoop
    private let logger: Logger
    /// For how many seconds logind delays a shutdown, or why it does not; nil before its first answer.
    private let delay: Mutex<Result<Int64, BusError>?> = Mutex(nil)

    package init(
        _ plan: ShutdownPlan, logind: Logind, executor: PodExecutor, loop: KubeletLoop, logger: Logger
    ) {
        self.plan = plan
        self.logind = logind
        self.executor = executor
        self.loop = loop
        self.logger = logger
    }

    /// Whether a shutdown would leave the pods their time; nil while that is not known.
    package var outcome: TrialOutcome? {
        switch delay.withLock({ $0 }) {
        case nil: nil
        case .success(plan.seconds): .passed
        case .success(let seconds):
            .failed("systemd-logind gives its pods \(seconds) s to stop at a shutdown, and not \(plan.seconds) s")
        case .failure(let error): .failed("a shutdown would not wait for its pods: \(error)")
        }
    }

    /// Runs until the task is cancelled.
    package func run() async {
        var backoff = Backoff<Duration>(from: .seconds(1), upTo: .seconds(60))
        while !Task.isCancelled {
            do {
                try await watch()
                backoff.reset()
            } catch {
                delay.withLock { $0 = .failure(BusError("\(error)")) }
                logger.warning("graceful node shutdown is unavailable", metadata: ["error": "\(error)"])
            }
            do { try await Task.sleep(for: backoff.next()) } catch { return }
        }
    }

    private func learnDelay() async throws {
        let (logind, seconds) = (logind, plan.seconds)
        let granted = try await TimedFileOperation.run("call", logind.bus) { try logind.allowDelay(seconds: seconds) }
        delay.withLock { $0 = .success(granted) }
    }

    private func keepLearningDelay() async {
        while true {
            do { try await Task.sleep(for: Self.limitInterval) } catch { return }
            do { try await learnDelay() } catch { logger.warning("logind's limit is unknown: \(error)") }
        }
    }

    /// Holds logind's inhibitor lock, and stops the pods when a shutdown begins. Runs until the watch ends.
    private func watch() async throws {
        try await learnDelay()
        let learner = Task { await keepLearningDelay() }
        defer { learner.cancel() }
        let logind = logind
        var inhibitorLock: InhibitorLock?
        let (events, continuation) = AsyncStream.makeStream(of: Logind.ShutdownEvent.self)
        let shouldStop = Flag()
        let watcher = Task {
            defer { continuation.finish() }
            try await TimedFileOperation.run("watch", logind.bus, seconds: Self.watchSeconds) {
                try logind.watch(shouldStop: { shouldStop.isSet }) { continuation.yield($0) }
            }
        }
        defer { shouldStop.set() }
        for await event in events {
            switch event {
            case .watching: break
            case .shutdown:
                recordEvent("Shutdown manager detected shutdown event")
                await stopPods()
                // Release the lock, so that the shutdown proceeds.
                inhibitorLock = nil
                continue
            case .cancellation:
                recordEvent("Shutdown manager detected shutdown cancellation")
                executor.configuration.pauseOrders.cancelShutdown()
                loop.update(isShuttingDown: false)
            }
            // Take the inhibitor lock only after the watch has started, so that no delayed shutdown goes unnoticed.
            if inhibitorLock == nil {
                inhibitorLock = try await TimedFileOperation.run("call", logind.bus) { try logind.delayShutdown() }
            }
        }
        shouldStop.set()
        try await watcher.value
    }

    private func stopPods() async {
        var seconds = plan.seconds
        if case .success(let granted) = delay.withLock({ $0 }) { seconds = granted }
        let now = Clock.steady()
        let keepsAll = executor.configuration.pauseOrders.beginShutdown(now: now)
        await PodShutdown(executor: executor, loop: loop, logger: logger)
            .stopAll(plan, by: now &+ .seconds(seconds), keepsAll: keepsAll)
    }

    private func recordEvent(_ message: String) {
        let name = executor.configuration.nodeName
        let node = ObjectReference(
            apiVersion: "", kind: "Node", namespace: "", name: name, uid: name, resourceVersion: "")
        executor.events.record(node, reason: "NodeShutdown", message: message, through: executor.client)
    }

    private final class Flag: Sendable {
        private let value = Atomic<Bool>(false)
        var isSet: Bool { value.load(ordering: .relaxed) }
        func set() { value.store(true, ordering: .relaxed) }
    }
}
