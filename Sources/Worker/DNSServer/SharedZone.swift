// Shares the DNS zone between the API watches that update it and the event loop that answers queries. Until the watches
// have delivered their initial lists, a missing name may still appear, so queries wait.
import NetDNS
import Synchronization

package final class SharedZone: Sendable {
    /// The limit on the questions that wait at once.
    static let waitingMax = 1000

    private struct State {
        var zone: Zone
        /// A counter that rotates the records of answers, and also provides the keys of `waiting`.
        var counter = 0
        var isComplete: Bool
        var waiting: [Int: @Sendable (Bool) -> Void] = [:]
    }
    private let state: Mutex<State>

    /// With `isComplete`, the zone has all records from the start.
    package init(_ zone: Zone, isComplete: Bool = false) { state = Mutex(State(zone: zone, isComplete: isComplete)) }

    /// Marks the zone as synced, once the watches have delivered their initial lists, and resumes the waiting queries.
    package func markComplete() {
        let waiting = state.withLock { state in
            state.isComplete = true
            defer { state.waiting = [:] }
            return state.waiting.sorted { $0.key < $1.key }.map(\.value)
        }
        for resume in waiting { resume(true) }
    }

    /// The number of waiting questions.
    package var waitingCount: Int { state.withLock { $0.waiting.count } }

    /// The answer to a question; nil if it concerns the zone and the watches have not synced yet.
    func answer(_ question: DNSQuestion, bytesMax: Int) -> ZoneAnswer? {
        state.withLock { state in
            guard state.isComplete || !state.zone.dependsOnRecords(question) else { return nil }
            state.counter = (state.counter + 1) & 0xffff
            return state.zone.answer(question, rotateBy: state.counter, bytesMax: bytesMax)
        }
    }

    /// Calls `resume` exactly once: with true when the zone has synced, or with false if too many queries are waiting.
    /// Returns a function that cancels the wait, in which case `resume` gets false.
    func wait(_ resume: @escaping @Sendable (Bool) -> Void) -> @Sendable () -> Void {
        enum WaitOutcome { case immediate(Bool), queued(Int) }
        let outcome: WaitOutcome = state.withLock { state in
            if state.isComplete { return .immediate(true) }
            guard state.waiting.count < Self.waitingMax else { return .immediate(false) }
            state.counter += 1
            state.waiting[state.counter] = resume
            return .queued(state.counter)
        }
        switch outcome {
        case .immediate(let isComplete):
            resume(isComplete)
            return {}
        case .queued(let key):
            return { [self] in
                let waiter = state.withLock { $0.waiting.removeValue(forKey: key) }
                waiter?(false)
            }
        }
    }

    /// Sets the record of a Service, or removes it if `service` is nil.
    package func apply(_ service: ServiceRecord?, serviceKey key: String) {
        state.withLock { $0.zone.set(service, key: key) }
    }

    /// Replaces the record of an EndpointSlice. `old` is nil for a new slice, and `new` for a deleted one.
    package func apply(old: SliceRecord?, new: SliceRecord?, sliceKey key: String) {
        state.withLock { $0.zone.set(slice: new, replacing: old, key: key) }
    }
}
