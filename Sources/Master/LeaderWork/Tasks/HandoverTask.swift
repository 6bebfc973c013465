// Passes leadership on if this master is elected before it has filled its caches. With 150,000 pods that takes many
// seconds after a start. The scheduler and the controllers would wait meanwhile, although another master is ready.
import Logging
import Synchronization

/// Whether this master's scheduler and controllers have filled their caches. Once true, it stays true.
package final class CacheStatus: Sendable {
    private let filled = Atomic<Bool>(false)
    private let findWaits: Mutex<Waits> = Mutex(Waits())

    private struct Waits {
        var find: @Sendable () -> [String: Set<String>] = { [:] }
    }

    package init() {}

    /// The names of the loops that wait for a cache, by its resource.
    package var waits: [String: Set<String>] { findWaits.withLock { $0 }.find() }
    package func follow(waits: @escaping @Sendable () -> [String: Set<String>]) {
        findWaits.withLock { $0.find = waits }
    }

    package var isFilled: Bool { filled.load(ordering: .acquiring) }
    package func markFilled() { filled.store(true, ordering: .releasing) }
}

package final class HandoverTask: LeaderTask {
    package static let taskName = LeaderTaskName.handover

    /// The task's access to this master and the others.
    package struct Cluster: Sendable {
        /// Returns once this master's caches are filled.
        package var waitForCaches: @Sendable () async -> Void
        /// The names of the voters that follow this master and have filled their caches.
        var findSuccessors: @Sendable () async -> [String]
        var transfer: @Sendable (String) async throws -> Void

        package init(
            waitForCaches: @escaping @Sendable () async -> Void,
            findSuccessors: @escaping @Sendable () async -> [String],
            transfer: @escaping @Sendable (String) async throws -> Void
        ) {
            (self.waitForCaches, self.findSuccessors, self.transfer) = (waitForCaches, findSuccessors, transfer)
        }
    }

    private let status: CacheStatus
    private let cluster: Cluster
    private let pause: Duration
    private let logger: Logger
    private let task = RestartableTask()
    /// The transfers to each master. They are limited: each holds up writes, and a master in trouble may pass
    /// leadership back.
    private let attempts = Mutex<[String: Int]>([:])
    private static let attemptsMax = 3

    private struct TransferTimeout: Error, CustomStringConvertible {
        let description = "the other master did not take over in time"
    }

    /// `pause` precedes each attempt, and limits its duration. A small cluster fills its caches within the first one,
    /// and keeps its leader.
    package init(_ status: CacheStatus, _ cluster: Cluster, pause: Duration = .seconds(1), logger: Logger) {
        (self.status, self.cluster, self.pause, self.logger) = (status, cluster, pause, logger)
    }

    package func prepare() {
        Task { [status, cluster] in
            await cluster.waitForCaches()
            status.markFilled()
        }
    }

    package func begin(_ term: LeaderTerm) { task.begin { await self.run() } }
    package func end() { task.end() }

    private func run() async {
        while !status.isFilled {
            do { try await Task.sleep(for: pause) } catch { return }
            guard !status.isFilled else { return }
            let names = await cluster.findSuccessors()
            guard !status.isFilled, !Task.isCancelled else { return }
            guard let name = chooseSuccessor(among: names) else { continue }
            logger.info("handing leadership to a master whose caches are filled", metadata: ["name": "\(name)"])
            await transfer(to: name)
        }
    }

    /// Returns the master that was tried least often, and counts the attempt.
    private func chooseSuccessor(among names: [String]) -> String? {
        attempts.withLock { attempts in
            let counts = names.map { (name: $0, count: attempts[$0] ?? 0) }
            guard let least = counts.min(by: { $0.count < $1.count }), least.count < Self.attemptsMax else {
                return nil
            }
            attempts[least.name] = least.count + 1
            return least.name
        }
    }

    private func transfer(to name: String) async {
        do {
            try await withThrowingTaskGroup { group in
                group.addTask { try await self.cluster.transfer(name) }
                group.addTask {
                    try await Task.sleep(for: self.pause)
                    throw TransferTimeout()
                }
                try await group.next()
                group.cancelAll()
            }
        } catch {
            // A successful transfer ends the term, and so cancels this task.
            if !Task.isCancelled { logger.warning("leadership was not handed over: \(error)") }
        }
    }
}
