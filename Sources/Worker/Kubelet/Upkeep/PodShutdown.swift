// Stops the node's pods stage by stage, for a shutdown or on the order that precedes one. Each pod leaves its Services
// before it is stopped. A pod that stays on the node is paused; any other ends, and a replica first waits for its
// replacement.
import API
import Health
import Logging
import NodeHost
import PodStorage
import Pods
import System

package struct PodShutdown: Sendable {
    private static let checkInterval: Duration = .milliseconds(100)
    /// The API gets this long to tell whether a pod's claims tie it to the node.
    private static let questionTime: Nanoseconds = .seconds(2)
    /// On an order, the pods of a stage get this long to leave their Services, and `releaseTime` after their grace
    /// period.
    private static let leavingTime: Nanoseconds = .seconds(10)
    private static let releaseTime: Nanoseconds = .seconds(30)

    private let executor: PodExecutor
    private let loop: KubeletLoop
    private let logger: Logger

    package init(executor: PodExecutor, loop: KubeletLoop, logger: Logger) {
        (self.executor, self.loop, self.logger) = (executor, loop, logger)
    }

    /// Carries out the orders until the task is cancelled. Each pod gets its whole grace period.
    package func obey(_ orders: PauseOrders) async {
        for await _ in orders.arrivals where orders.wanted(now: Clock.steady()) != nil {
            await begin()
            await withTaskGroup(of: Void.self) { tasks in
                tasks.addTask { await pauseStages(orders) }
                await wait(until: .max) { orders.wanted(now: Clock.steady()) != nil }
                tasks.cancelAll()
            }
            orders.endPause {
                logger.notice("no shutdown has followed the order to stop the pods, so they start again")
                loop.update(isShuttingDown: false)
            }
        }
    }

    /// Stops all pods by `end`. When a stage's time is up, the next one starts anyway.
    package func stopAll(_ plan: ShutdownPlan, by end: Nanoseconds, keepsAll: Bool) async {
        await begin()
        let first = await stages()
        let leaving = keepsAll ? [] : await leavingPods(among: first.values.flatMap(\.self))
        // The node is NotReady from now on, so replicas of later stages would be evicted before their turn.
        for life in first.filter({ $0.key != first.keys.min() }).values.joined()
        where leaving.contains(life.spec.uid) && Replacement.applies(to: life.apiPod) && Self.isListedAsReady(life) {
            Task { await askForReplacement(of: life.apiPod, by: end) }
        }
        for stage in ShutdownStage.allCases {
            let all = await stages()
            guard let pods = all[stage] else { continue }
            let now = Clock.steady()
            let time = plan.time(for: stage, before: Set(all.keys.filter { $0 > stage }), left: end &- now)
            let deadline = now &+ time
            await stop(pods, leaving: leaving, servingUntil: deadline &- time / 2, deadline: deadline)
            // A container that is killed at the deadline leaves its volumes after it.
            await awaitRelease(of: pods, stage, until: stage < .others ? deadline &+ (end &- deadline) / 4 : deadline)
        }
    }

    private func begin() async {
        // A pod that is not known to run would be held back as a new one.
        if await !loop.awaitPods() { logger.warning("the node's pods are not all known, so some may end abruptly") }
        loop.update(isShuttingDown: true)
    }

    private func pauseStages(_ orders: PauseOrders) async {
        for stage in ShutdownStage.allCases {
            await wait(until: .max) { orders.wanted(now: Clock.steady()).map { $0 >= stage } != true }
            if Task.isCancelled { return }
            if let pods = await stages()[stage] {
                orders.report(awaited: pods.map { "\($0.spec.namespace)/\($0.spec.name)" })
                await stop(pods, leaving: [], servingUntil: Clock.steady() &+ Self.leavingTime, deadline: nil)
                let grace: Nanoseconds = .seconds(pods.map(\.spec.graceSeconds).max() ?? 0)
                await awaitRelease(of: pods, stage, until: Clock.steady() &+ grace &+ Self.releaseTime)
            }
            if !Task.isCancelled { orders.report(finished: stage) }
        }
    }

    /// The pods that run or have volumes.
    private func stages() async -> [ShutdownStage: [PodLife]] {
        Dictionary(grouping: await loop.query { $0.started } ?? []) { life in
            ShutdownStage(
                life.pod, isCritical: life.spec.isCritical,
                hasServedVolumes: !executor.servedVolumes(of: life.spec.uid).isEmpty)
        }
    }

    /// The UIDs of the pods that are known to have no `PodAnchor`.
    private func leavingPods(among pods: [PodLife]) async -> Set<String> {
        let node: JSON = ["metadata": ["name": .string(executor.configuration.nodeName)]]
        return await withTaskGroup(of: String?.self) { tasks in
            for life in pods {
                tasks.addTask {
                    do {
                        let anchor = try await Self.within(Self.questionTime) {
                            try await PodAnchor.of(life.apiPod, on: node, executor.client)
                        }
                        return anchor == nil ? life.spec.uid : nil
                    } catch {
                        logger.warning("\(life.spec.fullName) stays on the node, as its claims are unknown: \(error)")
                        return nil
                    }
                }
            }
            return await tasks.reduce(into: []) { if let uid = $1 { $0.insert(uid) } }
        }
    }

    /// Ends the `leaving` pods, and pauses the others. Their grace periods end at the `deadline` at the latest.
    private func stop(
        _ pods: [PodLife], leaving: Set<String>, servingUntil: Nanoseconds, deadline: Nanoseconds?
    ) async {
        logger.notice("stopping pods before the shutdown", metadata: ["pods": "\(pods.count)"])
        await withTaskGroup(of: Void.self) { tasks in
            for uid in pods.map(\.spec.uid) {
                tasks.addTask {
                    await leaveServices(uid, awaitsReplacement: leaving.contains(uid), by: servingUntil)
                    if Task.isCancelled { return }
                    let seconds = deadline.map { max(0, ($0 &- Clock.steady() &+ .second / 2) / .second) } ?? .max
                    if leaving.contains(uid) {
                        loop.evict(uid, ShutdownPlan.terminationCause(seconds: seconds))
                    } else {
                        loop.change { $0.pause(uid, graceSeconds: seconds) }
                    }
                }
            }
        }
    }

    private func awaitRelease(of pods: [PodLife], _ stage: ShutdownStage, until deadline: Nanoseconds) async {
        for life in pods { await wait(for: life.spec.uid, until: deadline, while: \.holdsVolumes) }
        guard stage < .others else { return }
        await wait(until: deadline) { executor.driverVolumes.awaitsUnstaging }
        if Clock.steady() >= deadline {
            logger.warning("the shutdown goes on, although not all volumes were released in time")
        }
    }

    /// Returns when the pod gets no more new connections, or at the deadline.
    private func leaveServices(_ uid: String, awaitsReplacement: Bool, by deadline: Nanoseconds) async {
        guard let life = await loop.query({ $0.life(uid) }) ?? nil, !life.isEnding else { return }
        // A pod that is not ready yet must not join a Service while it ends.
        guard Self.isListedAsReady(life) else { return loop.change { $0.withdraw(uid) } }
        if awaitsReplacement, Replacement.applies(to: life.apiPod),
            await askForReplacement(of: life.apiPod, by: deadline)
        {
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
        do {
            try await Self.within(max(0, deadline &- Clock.steady()) / 2) {
                try await executor.client.askForReplacement(of: pod)
            }
            return true
        } catch {
            logger.warning("\(pod.namespace)/\(pod.name) ends without waiting for a replacement: \(error)")
            return false
        }
    }

    /// Cancels a request to the API after `time`.
    private static func within<Value: Sendable>(
        _ time: Nanoseconds, _ request: @escaping @Sendable () async throws -> Value
    ) async throws -> Value {
        let task = Task(operation: request)
        let timer = Task {
            try await Task.sleep(for: .nanoseconds(time))
            task.cancel()
        }
        defer { timer.cancel() }
        return try await task.value
    }

    private func wait(
        for uid: String, until deadline: Nanoseconds, while holds: @escaping @Sendable (PodLife) -> Bool
    ) async {
        await wait(until: deadline) { await loop.query { $0.life(uid).map(holds) ?? false } == true }
    }

    private func wait(until deadline: Nanoseconds, while holds: () async -> Bool) async {
        while Clock.steady() < deadline, await holds() {
            do { try await Task.sleep(for: Self.checkInterval) } catch { return }
        }
    }
}
