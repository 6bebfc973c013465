// Delivers audit events to one backend in batches. `AuditQueue` decides when a batch is due; this type runs the timer
// and calls the backend, a closure that takes a batch and signals completion.
import API
import Logging
import NIOCore
import Synchronization

/// One event on its way to one backend.
struct AuditEntry: Sendable {
    /// The event; nil for a placeholder that only holds a waiting request's position in the queue.
    let record: AuditRecord?
    /// Called once, with whether the backend has stored the event.
    let done: (@Sendable (Bool) -> Void)?
}

final class AuditSender: Sendable {
    /// Delivers a batch. A backend must call each entry's `done`, and then `finished`.
    typealias Backend = @Sendable ([AuditEntry], _ finished: @escaping @Sendable () -> Void) -> Void

    private struct State {
        var queue: AuditQueue<AuditEntry>
        var idleCallbacks: [@Sendable () -> Void] = []
    }

    let mode: AuditDelivery.Mode
    /// How long a stopping master waits for this backend; nil to wait until it is done.
    private let shutdownTimeout: TimeAmount?
    private let state: Mutex<State>
    private let eventLoop: any EventLoop
    private let backend: Backend

    init(
        _ delivery: AuditDelivery, deliveriesMax: Int, shutdownTimeout: TimeAmount? = nil, eventLoop: any EventLoop,
        backend: @escaping Backend
    ) {
        mode = delivery.mode
        self.shutdownTimeout = shutdownTimeout
        state = Mutex(State(queue: AuditQueue(delivery, deliveriesMax: deliveriesMax)))
        self.eventLoop = eventLoop
        self.backend = backend
    }

    private static var now: Double { Double(NIODeadline.now().uptimeNanoseconds) / 1e9 }

    /// Queues an event. Returns false if the buffer is full and the event is lost.
    func add(_ record: AuditRecord, _ done: (@Sendable (Bool) -> Void)?) -> Bool {
        let isQueued = state.withLock {
            $0.queue.add(AuditEntry(record: record, done: done), bytes: record.bytes, now: Self.now)
        }
        if isQueued { sendDueBatches() }
        return isQueued
    }

    /// Calls `then` as soon as the queue has room.
    func waitForRoom(_ then: @escaping @Sendable (Bool) -> Void) {
        let mustWait = state.withLock { state in
            state.queue.isFull && state.queue.add(AuditEntry(record: nil, done: then), bytes: 0, now: Self.now)
        }
        if mustWait { sendDueBatches() } else { then(true) }
    }

    private func sendDueBatches() {
        while true {
            switch state.withLock({ $0.queue.next(now: Self.now) }) {
            case .idle: return
            case .wait(let seconds):
                // One extra microsecond, so that rounding cannot make the timer fire too early.
                eventLoop.scheduleTask(in: .nanoseconds(Int64(seconds * 1e9) + 1000)) { self.sendDueBatches() }
                return
            case .deliver(let batch): backend(batch) { self.batchFinished() }
            }
        }
    }

    private func batchFinished() {
        let callbacks = state.withLock { state -> [@Sendable () -> Void] in
            state.queue.delivered()
            guard state.queue.isIdle else { return [] }
            defer { state.idleCallbacks = [] }
            return state.idleCallbacks
        }
        for done in callbacks { done() }
        sendDueBatches()
    }

    /// Calls `then` once the backend has every earlier event, or the time limit has passed. Later batches are sent
    /// without delay.
    func flush(_ then: @escaping @Sendable () -> Void) {
        let completion = AuditResultCollector(1) { _ in then() }
        let isIdle = state.withLock { state -> Bool in
            state.queue.end()
            if !state.queue.isIdle { state.idleCallbacks.append { completion.add(true) } }
            return state.queue.isIdle
        }
        if isIdle { return completion.add(true) }
        if let shutdownTimeout { eventLoop.scheduleTask(in: shutdownTimeout) { completion.add(false) } }
        sendDueBatches()
    }
}

/// Collects `count` results, then calls `then` once with whether all succeeded.
final class AuditResultCollector: Sendable {
    private struct State {
        var pendingCount: Int
        var succeeded = true
    }

    private let state: Mutex<State>
    private let then: @Sendable (Bool) -> Void

    init(_ count: Int, _ then: @escaping @Sendable (Bool) -> Void) {
        state = Mutex(State(pendingCount: count))
        self.then = then
    }

    func add(_ succeeded: Bool) {
        let outcome = state.withLock { state -> Bool? in
            state.pendingCount -= 1
            state.succeeded = state.succeeded && succeeded
            return state.pendingCount == 0 ? state.succeeded : nil
        }
        if let outcome { then(outcome) }
    }
}
