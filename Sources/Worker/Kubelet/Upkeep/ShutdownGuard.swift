// Graceful node shutdown: delays the machine's shutdown until the node's pods have terminated in priority order.
// Without systemd-logind the worker still runs, and pods stop with the machine.
import API
import Logging
import NodeHost
import Pods
import Synchronization
import System

package final class ShutdownGuard: Sendable {
    private static let retryFirst: Nanoseconds = .second
    private static let retryLast: Nanoseconds = .seconds(60)
    private static let checkInterval: Duration = .milliseconds(100)
    /// The timeout for watching logind, which is meant never to expire.
    private static let watchSeconds: Int64 = 365 * 86_400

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
        var pause = Self.retryFirst
        while !Task.isCancelled {
            do {
                try await watch()
                pause = Self.retryFirst
            } catch {
                logger.warning("pods would not end in order on a shutdown", metadata: ["error": "\(error)"])
            }
            do { try await Task.sleep(for: .nanoseconds(pause)) } catch { return }
            pause = min(pause * 2, Self.retryLast)
        }
    }

    private func watch() async throws {
        let (logind, seconds) = (logind, plan.seconds)
        try await TimedFileOperation.run("call", logind.bus) { try logind.allowDelay(seconds: seconds) }
        var delay: ShutdownDelay?
        let (events, post) = AsyncStream.makeStream(of: Logind.ShutdownEvent.self)
        let isOver = Flag()
        let watcher = Task {
            defer { post.finish() }
            try await TimedFileOperation.run("watch", logind.bus, seconds: Self.watchSeconds) {
                try logind.watch(isOver: { isOver.isSet }) { post.yield($0) }
            }
        }
        defer { isOver.set() }
        for await event in events {
            switch event {
            case .watching: break
            case .shutdown:
                tell("Shutdown manager detected shutdown event")
                loop.tell(isShuttingDown: true)
                await endPods()
                delay = nil
                continue
            case .cancellation:
                tell("Shutdown manager detected shutdown cancellation")
                loop.tell(isShuttingDown: false)
            }
            // Take the inhibitor lock only after the watch has started, so that no delayed shutdown goes unnoticed.
            if delay == nil {
                delay = try await TimedFileOperation.run("call", logind.bus) { try logind.delayShutdown() }
            }
        }
        isOver.set()
        try await watcher.value
    }

    /// Terminates the priority groups in order. When a group's time is up, the next one starts anyway.
    func endPods() async {
        for (i, group) in plan.groups.enumerated() {
            let plan = plan
            let pods = await loop.ask { pods in
                pods.active.sorted().filter { pods.life($0).map { plan.group(of: $0.spec.priority) == i } ?? false }
            }
            guard let pods, !pods.isEmpty else { continue }
            logger.notice("pods end before the shutdown", metadata: ["pods": "\(pods.count)"])
            for uid in pods { loop.evict(uid, ShutdownPlan.verdict(group)) }
            let end = Clock.steady() &+ .seconds(group.seconds)
            while Clock.steady() < end, await loop.ask({ !$0.active.isDisjoint(with: pods) }) ?? false {
                do { try await Task.sleep(for: Self.checkInterval) } catch { return }
            }
        }
    }

    private func tell(_ message: String) {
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
