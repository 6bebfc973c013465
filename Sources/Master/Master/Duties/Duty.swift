// A duty is work that only the leading master does, such as running the controllers. This file starts and stops duties
// as Raft leadership changes. The store ignores writes from an ended term, so a duty that stops late does no harm.
import API
import Raft
import Synchronization

/// A term in which this master leads.
package struct LeaderTerm: Sendable {
    package let number: Term
    /// A client whose writes carry the term as a fence.
    package let client: any ObjectClient
    /// Like `client`, but it also reaches the resources of aggregated API servers.
    package let wideClient: any ObjectClient

    package init(_ number: Term, client: any ObjectClient, wideClient: any ObjectClient) {
        self.number = number
        self.client = client
        self.wideClient = wideClient
    }
}

/// All duties, in the order in which they start. A new case does not compile until `DutyParts.make` handles it.
package enum DutyName: String, CaseIterable, Sendable {
    case controllers, scheduler, remoteAPIs, bootstrap, components, encryption
}

/// Work that only the leading master does.
package protocol Duty: Sendable {
    /// The duty's entry in the list of all duties. A duty without one would never start.
    static var duty: DutyName { get }
    /// Called when this master starts serving, before it may become the leader. A duty can fill its caches here.
    func prepare()
    /// Called when this master becomes the leader. `end` has already been called for any earlier term.
    func begin(_ term: LeaderTerm)
    /// Called when this master loses leadership.
    func end()
    /// Called when the master shuts down.
    func close() async
}

extension Duty {
    package func prepare() {}
    package func close() async {}
}

/// All duties of one master. Each one handles leadership changes in order, in its own task, so a stuck duty blocks
/// neither the others nor the replica.
package final class Duties: Sendable {
    private struct Lane {
        let duty: any Duty
        /// Delivers the latest leadership state, dropping older ones. Nil means that this master does not lead.
        let terms: AsyncStream<LeaderTerm?>.Continuation
        let task: Task<Void, Never>

        init(_ duty: any Duty) {
            self.duty = duty
            let (news, terms) = AsyncStream.makeStream(of: LeaderTerm?.self, bufferingPolicy: .bufferingNewest(1))
            self.terms = terms
            task = Task(name: "duty \(type(of: duty).duty)") {
                var leads = false
                for await term in news {
                    // This also ends the previous term if its end was never reported separately.
                    if leads { duty.end() }
                    if let term { duty.begin(term) }
                    leads = term != nil
                }
                if leads { duty.end() }
            }
        }
    }
    private let lanes: [Lane]

    package init(_ duties: [any Duty]) { lanes = duties.map { Lane($0) } }

    package func prepare() { for lane in lanes { lane.duty.prepare() } }

    /// Tells all duties that this master leads, without waiting for them.
    package func begin(_ term: LeaderTerm) { for lane in lanes { lane.terms.yield(term) } }

    /// Tells all duties that this master no longer leads, without waiting for them.
    package func end() { for lane in lanes { lane.terms.yield(nil) } }

    /// Stops all duties permanently and waits for them.
    package func close() async {
        for lane in lanes { lane.terms.finish() }
        for lane in lanes {
            await lane.task.value
            await lane.duty.close()
        }
    }
}

/// Holds the running task of a duty. Starting a new task cancels the previous one.
final class DutyTask: Sendable {
    private let task = Mutex<Task<Void, Never>?>(nil)

    func begin(_ work: @escaping @Sendable () async -> Void) {
        task.withLock { task in
            task?.cancel()
            task = Task { await work() }
        }
    }

    func end() { task.withLock { $0.take() }?.cancel() }
}
