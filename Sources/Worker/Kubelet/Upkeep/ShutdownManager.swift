// Graceful node shutdown: delays the machine's shutdown until the node's pods have terminated in priority order.
// Each pod leaves its Services before it is stopped, and a replica first waits for its replacement.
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
    /// An order to switch the cluster off is void after this time.
    private static let clusterOffSeconds: Int64 = 600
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
                let keepsPods = isClusterOff
                // A pod that is not known to run would be held back as a new one.
                if await !loop.awaitPods() {
                    logger.warning("the node's pods are not all known, so some may end abruptly")
                }
                if !keepsPods { loop.update(isShuttingDown: true) }
                await terminatePods(keepsPods: keepsPods)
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

    private var isClusterOff: Bool {
        do throws(FileError) {
            let orderedAt = Int64(try Files.text(ShutdownPlan.clusterOffFile)) ?? 0
            return Clock.steady() &- orderedAt < .seconds(Self.clusterOffSeconds)
        } catch {
            if !error.isMissing { logger.warning("the pods end as at any shutdown, because of this error: \(error)") }
            return false
        }
    }

    /// Terminates the priority groups in order. When a group's time is up, the next one starts anyway.
    private func terminatePods(keepsPods: Bool) async {
        // The node is NotReady from now on, so replicas of later groups would be evicted before their turn.
        let later = await loop.query { [plan] pods in
            pods.started.compactMap { pods.life($0) }.filter {
                plan.group(of: $0.spec.priority) > 0 && Replacement.applies(to: $0.apiPod) && Self.isListedAsReady($0)
            }.map(\.apiPod)
        }
        for pod in keepsPods ? [] : later ?? [] {
            Task { await askForReplacement(of: pod, by: Clock.steady() &+ .seconds(plan.seconds)) }
        }
        for (i, group) in plan.groups.enumerated() {
            let plan = plan
            let pods = await loop.query { pods in
                pods.started.filter { pods.life($0).map { plan.group(of: $0.spec.priority) == i } ?? false }
            }
            guard let pods, !pods.isEmpty else { continue }
            logger.notice("terminating pods before the shutdown", metadata: ["pods": "\(pods.count)"])
            let deadline = Clock.steady() &+ .seconds(group.seconds)
            await withTaskGroup(of: Void.self) { tasks in
                for uid in pods {
                    tasks.addTask { [self] in
                        if keepsPods {
                            loop.change { $0.pause(uid, graceSeconds: group.seconds) }
                        } else {
                            await leaveServices(uid, by: deadline &- .seconds(group.seconds) / 2)
                            let secondsLeft = (deadline &- Clock.steady() &+ .second / 2) / .second
                            loop.evict(uid, ShutdownPlan.terminationCause(seconds: max(0, secondsLeft)))
                        }
                        await wait(for: uid, until: deadline, while: \.delaysShutdown)
                    }
                }
            }
        }
    }

    /// Returns when the pod gets no more new connections, or at the deadline.
    private func leaveServices(_ uid: String, by deadline: Nanoseconds) async {
        guard let life = await loop.query({ $0.life(uid) }) ?? nil, !life.isEnding else { return }
        // A pod that is not ready yet must not join a Service while it ends.
        guard Self.isListedAsReady(life) else { return loop.change { $0.withdraw(uid) } }
        if Replacement.applies(to: life.apiPod), await askForReplacement(of: life.apiPod, by: deadline) {
            await wait(for: uid, until: deadline &- 2 * ShutdownPlan.spreadTime) {
                Replacement(of: $0.apiPod) != .ready
            }
        }
        loop.change { $0.withdraw(uid) }
        await wait(for: uid, until: deadline &- ShutdownPlan.spreadTime, while: Self.isListedAsReady)
        let spread = min(deadline, Clock.steady() &+ ShutdownPlan.spreadTime)
        await wait(for: uid, until: spread) { _ in true }
    }

    @Sendable private static func isListedAsReady(_ life: PodLife) -> Bool {
        life.apiPod["status", "conditions"]?.elements.contains { $0["type"] == "Ready" && $0["status"] == "True" }
            == true
    }

    /// Returns whether the masters have the request.
    private func askForReplacement(of pod: JSON, by deadline: Nanoseconds) async -> Bool {
        let request = Task { [client = executor.client] in try await client.askForReplacement(of: pod) }
        let timer = Task {
            try await Task.sleep(for: .nanoseconds(max(0, deadline &- Clock.steady()) / 2))
            request.cancel()
        }
        defer { timer.cancel() }
        guard case .failure(let error) = await request.result else { return true }
        logger.warning("\(pod.namespace)/\(pod.name) ends without waiting for a replacement: \(error)")
        return false
    }

    private func wait(
        for uid: String, until deadline: Nanoseconds, while holds: @escaping @Sendable (PodLife) -> Bool
    ) async {
        while Clock.steady() < deadline, await loop.query({ $0.life(uid).map(holds) ?? false }) == true {
            do { try await Task.sleep(for: Self.checkInterval) } catch { return }
        }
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
