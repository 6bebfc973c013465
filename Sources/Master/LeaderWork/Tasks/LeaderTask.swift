// A leader task is work that only the leading master does, such as running the controllers. This file starts and stops
// these tasks as Raft leadership changes. The store ignores writes from an ended term, so a task that stops late does
// no harm.
import API
import NIOPosix
import Raft
import Synchronization

/// A term in which this master leads.
package struct LeaderTerm: Sendable {
    package let number: Term
    /// A client whose writes carry the term as a fence: the store refuses them once that term has ended.
    package let client: any ObjectClient
    /// Like `client`, but it also reaches the resources of aggregated API servers.
    package let aggregatedClient: any ObjectClient

    package init(_ number: Term, client: any ObjectClient, aggregatedClient: any ObjectClient) {
        self.number = number
        self.client = client
        self.aggregatedClient = aggregatedClient
    }
}

/// All leader tasks, in starting order. A new case does not compile until `LeaderTaskFactory.make` handles it.
package enum LeaderTaskName: String, CaseIterable, Sendable {
    case controllers, scheduler, remoteAPIs, bootstrap, components, encryption, handover, strikes, offsite
    case identityLeases
    case history
}

/// Work that only the leading master does.
package protocol LeaderTask: Sendable {
    /// The task's entry in the list of all leader tasks. A task without one would never start.
    static var taskName: LeaderTaskName { get }
    /// Called when this master starts serving, before it may become the leader. A task can fill its caches here.
    func prepare()
    /// Called when this master becomes the leader. `end` has already been called for any earlier term.
    func begin(_ term: LeaderTerm)
    /// Called when this master loses leadership.
    func end()
    /// Called when the master shuts down.
    func close() async
}

extension LeaderTask {
    package func prepare() {}
    package func close() async {}
}

/// All leader tasks of one master. Each handles leadership changes in order, in its own `Task`, so a stuck one blocks
/// neither the others nor the replica.
package final class LeaderTasks: Sendable {
    /// Passes the leadership changes to one leader task.
    private struct Runner {
        let leaderTask: any LeaderTask
        /// Delivers the latest leadership state, dropping older ones. Nil means that this master does not lead.
        let terms: AsyncStream<LeaderTerm?>.Continuation
        let task: Task<Void, Never>

        init(_ leaderTask: any LeaderTask) {
            self.leaderTask = leaderTask
            let (updates, terms) = AsyncStream.makeStream(of: LeaderTerm?.self, bufferingPolicy: .bufferingNewest(1))
            self.terms = terms
            task = Task(name: "leader task \(type(of: leaderTask).taskName)") {
                var isLeading = false
                for await term in updates {
                    // This also ends the previous term if its end was never reported separately.
                    if isLeading { leaderTask.end() }
                    if let term { leaderTask.begin(term) }
                    isLeading = term != nil
                }
                if isLeading { leaderTask.end() }
            }
        }
    }
    private let runners: [Runner]

    package init(_ leaderTasks: [any LeaderTask]) { runners = leaderTasks.map { Runner($0) } }

    package func prepare() { for runner in runners { runner.leaderTask.prepare() } }

    /// Tells all tasks that this master leads, without waiting for them.
    package func begin(_ term: LeaderTerm) { for runner in runners { runner.terms.yield(term) } }

    /// Tells all tasks that this master no longer leads, without waiting for them.
    package func end() { for runner in runners { runner.terms.yield(nil) } }

    /// Stops all tasks permanently and waits for them.
    package func close() async {
        for runner in runners { runner.terms.finish() }
        for runner in runners {
            await runner.task.value
            await runner.leaderTask.close()
        }
    }
}

/// Holds the running `Task` of a leader task. Starting a new one cancels the previous one.
package final class RestartableTask: Sendable {
    private let task = Mutex<Task<Void, Never>?>(nil)

    package init() {}

    package func begin(_ work: @escaping @Sendable () async -> Void) {
        task.withLock { task in
            task?.cancel()
            task = Task { await work() }
        }
    }

    package func end() { task.withLock { $0.take() }?.cancel() }
}

/// Runs work that may block for long on a new thread, because no shared thread has that time to spare.
package func onOwnThread<Value: Sendable>(_ work: @escaping @Sendable () throws -> Value) async throws -> Value {
    let thread: NIOThreadPool = NIOThreadPool(numberOfThreads: 1)
    thread.start()
    defer { thread.shutdownGracefully { _ in } }
    return try await thread.runIfActive(work)
}
