// One etcd Watch call, which multiplexes any number of watches over one stream. Events arrive on the replica's thread,
// one revision at a time, and are encoded and queued for the socket. If the client is too slow or the state is
// replaced, the whole stream ends with `unavailable`. Clients then resume each watch from its last revision, so no
// event is lost.
import KVCore
import KVReplica
import NIOCore
import NetGRPC
import Protobuf
import Raft
import Synchronization

final class EtcdWatchStream: Sendable {
    static let backlogBytesMax = 32 << 20
    static let watchesMax = 10_000
    private static let progressPause = TimeAmount.seconds(1)

    /// Identifies one watch of a stream uniquely; the watch's ID may be reused after its end.
    private struct Ticket: Sendable {
        var id: Int64
        var serial: UInt64
    }
    private struct Watch {
        var serial: UInt64
        var id: WatchID?
        /// Whether the watch has caught up with the current revision.
        var isSynced = false
        /// The version of the users and roles that last permitted a delivery.
        var auth: UInt64?
    }
    private struct State {
        var watches: [Int64: Watch] = [:]
        var nextID: Int64 = 0
        var lastSerial: UInt64 = 0
        var isClosed = false
        /// Whether a progress request is still unanswered. The response must wait until all watches are synced.
        var owesProgress = false
        /// Whether a retry of the progress request is scheduled, because its read barrier failed.
        var asksAgain = false
        /// Whether the pending progress response can be sent now.
        var canPay: Bool { owesProgress && watches.values.allSatisfy(\.isSynced) }

        private mutating func freeID() -> Int64 {
            while watches[nextID] != nil { nextID += 1 }
            defer { nextID += 1 }
            return nextID
        }

        mutating func begin(_ requestedID: Int64) -> Result<Ticket, Refusal> {
            guard watches[requestedID] == nil || requestedID == 0 else {
                return .failure(Refusal(reason: EtcdStatus.duplicateWatch))
            }
            guard watches.count < EtcdWatchStream.watchesMax else {
                return .failure(Refusal(reason: EtcdStatus.fullStream))
            }
            let id = requestedID != 0 ? requestedID : freeID()
            lastSerial += 1
            watches[id] = Watch(serial: lastSerial)
            return .success(Ticket(id: id, serial: lastSerial))
        }

        func isOpen(_ ticket: Ticket) -> Bool { watches[ticket.id]?.serial == ticket.serial }
    }
    private struct Refusal: Error { var reason: String }
    private let service: EtcdService
    private let call: GRPCServerCall
    private let state = Mutex(State())
    /// Whether the stream's token was accepted once. Its age is ignored afterwards, because clients keep a stream for
    /// days.
    private let wasPermitted = Atomic<Bool>(false)

    init(_ service: EtcdService, _ call: GRPCServerCall) {
        self.service = service
        self.call = call
    }

    func begin() {
        call.onClose { [self] in close() }
        // A client that has sent its last request still gets the answers.
        call.onMessageWhileWritable { [self] message in
            do throws(GRPCStatus) { try receive(message) } catch { call.finish(error) }
        }
    }

    private func close() {
        let open = state.withLock { state in
            state.isClosed = true
            defer { state.watches = [:] }
            return state.watches
        }
        for watch in open.values { if let id = watch.id { service.replica.cancel(id) } }
    }

    private func receive(_ message: [UInt8]) throws(GRPCStatus) {
        switch try EtcdWatchRequest(message) {
        case .create(let creation): admit(creation)
        case .cancel(let id): cancel(id)
        case .progress: progress()
        case nil: return
        }
    }
}

// MARK: Requests

extension EtcdWatchStream {
    /// Creates the watch if the client may read its range. Later requests wait while a refusal is checked again, so
    /// that the answers keep their order.
    private func admit(_ creation: EtcdWatchRequest.Create) {
        guard let record = service.replica.auth, record.isEnforced else { return create(creation) }
        let need = AuthNeed(reads: [creation.range])
        let ignoresAge = wasPermitted.load(ordering: .relaxed)
        guard service.refusal(call, need, record, ignoresAge: ignoresAge) != nil else {
            wasPermitted.store(true, ordering: .relaxed)
            return create(creation)
        }
        call.pauseReading()
        service.replica.barrier { [self] result in
            call.eventLoop.execute { [self] in
                if case .failure(let error) = result { return call.finish(EtcdStatus.status(error)) }
                if let refused = service.refusal(call, need, service.replica.auth, ignoresAge: ignoresAge) {
                    refuse(EtcdStatus.watchReason(refused))
                } else {
                    wasPermitted.store(true, ordering: .relaxed)
                    create(creation)
                }
                call.onWritable { [call] in call.resumeReading() }
            }
        }
    }

    private func create(_ creation: EtcdWatchRequest.Create) {
        guard !creation.isEmpty else { return refuse(EtcdStatus.emptyWatch) }
        let ticket: Ticket
        switch state.withLock({ $0.begin(creation.id) }) {
        case .success(let begun): ticket = begun
        case .failure(let refusal): return refuse(refusal.reason)
        }
        // A watch for new changes begins exactly after the revision in the answer to its creation.
        let present = service.replica.view().revision
        call.send(
            ProtobufWriter.response(service.header(present)) {
                $0.int64(2, ticket.id); $0.bool(3, true)
            })
        let after = creation.start > 0 ? Revision(creation.start - 1) : present
        let watch = service.replica.watch(creation.range, after: after, isWritable: { [call] in call.isWritable }) {
            [self] in deliver($0, ticket, creation)
        }
        let isWanted = state.withLock { state in
            guard !state.isClosed, state.isOpen(ticket) else { return false }
            state.watches[ticket.id]?.id = watch
            return true
        }
        if !isWanted { return service.replica.cancel(watch) }
        // A watch from a future revision has no deliveries at first: it is synced once the replica has registered it.
        if creation.start > present.rawValue { service.replica.afterInputs { [self] in synced(ticket) } }
    }

    private func refuse(_ reason: String) {
        call.send(
            ProtobufWriter.response(service.header()) { writer in
                writer.int64(2, -1)
                writer.bool(3, true)
                writer.bool(4, true)
                writer.string(6, reason)
            })
    }

    private func cancel(_ id: Int64) {
        guard let watch = state.withLock({ $0.watches.removeValue(forKey: id) }) else { return }
        if let id = watch.id { service.replica.cancel(id) }
        call.send(
            ProtobufWriter.response(service.header()) {
                $0.int64(2, id); $0.bool(4, true)
            })
        payLater()
    }

    private func progress() {
        state.withLock { $0.owesProgress = true }
        askProgress()
    }

    /// Sends the progress response from the callback of a read barrier. That callback runs on the replica's thread,
    /// where all events up to the view's revision have been delivered. On another thread, the view could be ahead of
    /// the events.
    private func askProgress() {
        service.replica.barrier { [self] result in
            guard case .success = result else { return askAgain() }
            let isDue = state.withLock { state in
                guard state.canPay else { return false }
                state.owesProgress = false
                return true
            }
            guard isDue else { return }
            let revision = service.replica.view().revision
            call.send(ProtobufWriter.response(service.header(revision)) { $0.int64(2, -1) })
        }
    }

    private func askAgain() {
        let isFirst = state.withLock { state in
            defer { state.asksAgain = true }
            return !state.asksAgain && !state.isClosed
        }
        guard isFirst else { return }
        call.eventLoop.scheduleTask(in: Self.progressPause) { [self] in
            let isWanted = state.withLock { state in
                state.asksAgain = false
                return state.owesProgress && !state.isClosed
            }
            if isWanted { askProgress() }
        }
    }

    /// Sends a deferred progress response, if it is now possible. Call it when a watch has caught up or ended.
    private func payLater() { if state.withLock({ $0.canPay }) { askProgress() } }
}

// MARK: Deliveries

extension EtcdWatchStream {
    private func deliver(_ delivery: WatchDelivery, _ ticket: Ticket, _ creation: EtcdWatchRequest.Create) {
        switch delivery {
        case .events(let revision, let all):
            let events = creation.wantsAll ? all : all.filter { $0.kind == .put ? !creation.noPut : !creation.noDelete }
            guard !events.isEmpty else { return }
            guard isStillPermitted(ticket, creation) else { return call.finish(EtcdStatus.permissionEnded) }
            guard call.pendingBytes < Self.backlogBytesMax else { return call.finish(EtcdStatus.slowWatcher) }
            send(events, revision, ticket, creation)
        case .progress(let revision):
            synced(ticket)
            guard creation.wantsProgress else { return }
            let message = ProtobufWriter.response(service.header(revision)) { $0.int64(2, ticket.id) }
            whileOpen(ticket) { call.send(message) }
        case .compacted(let revision): end(ticket, EtcdStatus.compacted.message, compacted: revision)
        case .tooMany: end(ticket, EtcdStatus.fullMember)
        case .reset: call.finish(EtcdStatus.stateReplaced)
        case .ended(.overloaded): end(ticket, EtcdStatus.tooManyRequests.message)
        case .ended(.stopped): call.finish(EtcdStatus.stopped)
        case .ended(.unreadable): call.finish(EtcdStatus.unreadablePast)
        }
    }

    /// Checks the watch again if users or roles have changed since its last delivery.
    private func isStillPermitted(_ ticket: Ticket, _ creation: EtcdWatchRequest.Create) -> Bool {
        guard service.users != nil, let record = service.replica.auth, record.isEnforced else { return true }
        guard state.withLock({ $0.isOpen(ticket) && $0.watches[ticket.id]?.auth != record.version }) else {
            return true
        }
        guard service.refusal(call, AuthNeed(reads: [creation.range]), record, ignoresAge: true) == nil else {
            return false
        }
        whileOpen(ticket) { state in state.watches[ticket.id]?.auth = record.version }
        return true
    }

    private func end(_ ticket: Ticket, _ reason: String, compacted: Revision = .zero) {
        let message = ProtobufWriter.response(service.header()) { writer in
            writer.int64(2, ticket.id)
            writer.bool(4, true)
            writer.int64(5, compacted.rawValue)
            writer.string(6, reason)
        }
        whileOpen(ticket) { state in
            state.watches.removeValue(forKey: ticket.id)
            call.send(message)
        }
        payLater()
    }

    /// Runs `body` under the lock if the watch is still open, so that no event of a watch follows its `canceled`
    /// response. Call it on the replica's thread: messages sent from there are only queued, so no callback of the call
    /// runs under the lock.
    private func whileOpen(_ ticket: Ticket, _ body: (inout State) -> Void) {
        state.withLock { if $0.isOpen(ticket) { body(&$0) } }
    }

    private func whileOpen(_ ticket: Ticket, _ body: () -> Void) { whileOpen(ticket) { (_: inout State) in body() } }

    private func synced(_ ticket: Ticket) {
        let canPay = state.withLock { state in
            guard state.isOpen(ticket), state.watches[ticket.id]?.isSynced == false else { return false }
            state.watches[ticket.id]?.isSynced = true
            return state.canPay
        }
        if canPay { askProgress() }
    }

    /// Sends one response, whose bytes are shared by all watches with the same events; or several fragments, if it is
    /// large and the client wants that.
    private func send(_ events: [KVEvent], _ revision: Revision, _ ticket: Ticket, _ creation: EtcdWatchRequest.Create)
    {
        let bytes = service.eventBytes.response(events, withPrevious: creation.wantsPrevious) {
            service.header(revision)
        }
        guard creation.wantsFragments, bytes.count > fragmentBytesMax else {
            return whileOpen(ticket) { call.send(bytes, field: 2, ticket.id) }
        }
        let header = service.header(revision)
        var start = 0
        while start < events.count {
            let end = fragment(of: events, from: start, creation)
            let part = ProtobufWriter.response(header) { writer in
                writer.int64(2, ticket.id)
                writer.bool(7, end < events.count)
                for event in events[start..<end] { writer.event(11, event, withPrevious: creation.wantsPrevious) }
            }
            whileOpen(ticket) { call.send(part) }
            start = end
        }
    }

    private var fragmentBytesMax: Int { service.configuration.requestBytesMax }

    private func fragment(of events: [KVEvent], from start: Int, _ creation: EtcdWatchRequest.Create) -> Int {
        var end = start
        var bytes = 0
        while end < events.count {
            bytes += events[end].current.bytes + (creation.wantsPrevious ? events[end].previous?.bytes ?? 0 : 0)
            if end > start, bytes > fragmentBytesMax { break }
            end += 1
        }
        return end
    }
}
