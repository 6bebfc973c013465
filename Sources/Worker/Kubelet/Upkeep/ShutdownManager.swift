// Graceful node shutdown: delays the machine's shutdown until the node's pods have terminated in priority order.
// Without systemd-logind the worker still runs, and pods stop with the machine.
import API
import Logging
import NodeHost
import Pods
import Synchronization
import System

package final class ShutdownManager: Sendable {
    private static let initialRetryDelay: Nanoseconds = .second
    private static let maxRetryDelay: Nanoseconds = .seconds(60)
    private static let checkInterval: Duration = .milliseconds(100)
    /// The timeout for watching logind, which is meant never to expire.
    private static let watchSeconds: Int64 = 365 * 86_400

    /// The groups of pods by priority, and the time that each group gets to stop.
    private let plan: ShutdownPlan
    private let logind: Logind
    private let executor: PodExecutor
    private let loop: KubeletLoop
    private let logger: Logger

    package init(
        _ plan: ShutdownPlan, logind: Logind, executor: PodExecutor, loop: KubeletLoop, logger: Logger
    ) {
        self.plan = plan
        self.logind = logind
        self.executor = executor
        self.loop = loop
        self.logger = logger
    }

    /// Runs until the task is cancelled.
    package func run() async {
        var retryDelay = Self.initialRetryDelay
        while !Task.isCancelled {
            do {
                try await watch()
                retryDelay = Self.initialRetryDelay
            } catch {
                logger.warning("graceful node shutdown is unavailable", metadata: ["error": "\(error)"])
            }
            do { try await Task.sleep(for: .nanoseconds(retryDelay)) } catch { return }
            retryDelay = min(retryDelay * 2, Self.maxRetryDelay)
        }
    }

    /// Holds logind's inhibitor lock, and terminates the pods when a shutdown begins. Runs until the watch ends.
    private func watch() async throws {
        let (logind, seconds) = (logind, plan.seconds)
        try await TimedFileOperation.run("call", logind.bus) { try logind.allowDelay(seconds: seconds) }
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
                loop.update(isShuttingDown: true)
                await terminatePods()
                // Release the lock, so that the shutdown proceeds.
                inhibitorLock = nil
                continue
            case .cancellation:
                recordEvent("Shutdown manager detected shutdown cancellation")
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

    /// Terminates the priority groups in order. When a group's time is up, the next one starts anyway.
    func terminatePods() async {
        for (i, group) in plan.groups.enumerated() {
            let plan = plan
            let pods = await loop.query { pods in
                pods.active.sorted().filter { pods.life($0).map { plan.group(of: $0.spec.priority) == i } ?? false }
            }
            guard let pods, !pods.isEmpty else { continue }
            logger.notice("terminating pods before the shutdown", metadata: ["pods": "\(pods.count)"])
            for uid in pods { loop.evict(uid, ShutdownPlan.terminationCause(group)) }
            let deadline = Clock.steady() &+ .seconds(group.seconds)
            while Clock.steady() < deadline, await holdVolumes(pods) {
                do { try await Task.sleep(for: Self.checkInterval) } catch { return }
            }
        }
    }

    /// Whether one of the pods still runs or has volumes, which no other node could attach after the shutdown.
    private func holdVolumes(_ uids: [String]) async -> Bool {
        await loop.query { pods in uids.contains { pods.life($0)?.holdsVolumes == true } } ?? false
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
