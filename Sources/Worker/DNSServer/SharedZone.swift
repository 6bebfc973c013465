// Shares the DNS zone between the API watches that update it and the event loop that answers queries. Until the watches
// have delivered their initial lists, a missing name may still appear, so queries wait.
import NetDNS
import Synchronization

package final class SharedZone: Sendable {
    /// The limit on the questions that wait at once.
    static let waitingMax = 1000

    private struct State {
        var zone: Zone
        var turn = 0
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
    func answer(_ question: DNSQuestion) -> ZoneAnswer? {
        state.withLock { state in
            guard state.isComplete || !state.zone.concerns(question) else { return nil }
            state.turn = (state.turn + 1) & 0xffff
            return state.zone.answer(question, rotateBy: state.turn)
        }
    }

    /// Calls `resume` exactly once: with true when the zone has synced, or with false if too many queries are waiting.
    /// Returns a function that cancels the wait, in which case `resume` gets false.
    func wait(_ resume: @escaping @Sendable (Bool) -> Void) -> @Sendable () -> Void {
        enum Place { case now(Bool), at(Int) }
        let place: Place = state.withLock { state in
            if state.isComplete { return .now(true) }
            guard state.waiting.count < Self.waitingMax else { return .now(false) }
            state.turn += 1
            state.waiting[state.turn] = resume
            return .at(state.turn)
        }
        switch place {
        case .now(let isComplete):
            resume(isComplete)
            return {}
        case .at(let number):
            return { [self] in state.withLock { $0.waiting.removeValue(forKey: number) }?(false) }
        }
    }

    /// Sets the record of a Service, or removes it if `service` is nil.
    package func apply(_ service: ServiceRecord?, serviceKey key: String) {
        state.withLock { $0.zone.set(service, key: key) }
    }

    package func apply(old: SliceRecord?, new: SliceRecord?, sliceKey key: String) {
        state.withLock { $0.zone.set(slice: new, instead: old, key: key) }
    }
}
