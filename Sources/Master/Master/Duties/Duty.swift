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
    /// The same, which also reaches the objects of aggregated servers.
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
    /// This master takes requests, and may lead later: fills caches.
    func prepare()
    /// This master leads. An earlier term has ended.
    func begin(_ term: LeaderTerm)
    /// This master no longer leads.
    func end()
    /// The master stops.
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

    /// Returns at once.
    package func begin(_ term: LeaderTerm) { for lane in lanes { lane.terms.yield(term) } }

    /// Returns at once.
    package func end() { for lane in lanes { lane.terms.yield(nil) } }

    /// Ends them permanently.
    package func close() async {
        for lane in lanes { lane.terms.finish() }
        for lane in lanes {
            await lane.task.value
            await lane.duty.close()
        }
    }
}

/// The task of a duty: a new one replaces it.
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
