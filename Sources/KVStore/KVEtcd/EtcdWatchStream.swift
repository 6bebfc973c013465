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

/// The field numbers of etcd's `WatchResponse`.
private enum ResponseField {
    static let watchID: UInt32 = 2
    static let created: UInt32 = 3
    static let canceled: UInt32 = 4
    static let compactRevision: UInt32 = 5
    static let cancelReason: UInt32 = 6
    /// Set if more fragments of the same revision follow.
    static let fragment: UInt32 = 7
    static let events: UInt32 = 11
}

final class EtcdWatchStream: Sendable {
    /// The watch ID of a response that belongs to no single watch.
    private static let noWatchID: Int64 = -1
    /// The stream ends when this many bytes wait for the client.
    static let backlogBytesMax = 32 << 20
    static let watchesMax = 10_000
    private static let progressRetryDelay = TimeAmount.seconds(1)

    /// Identifies one watch of a stream uniquely; the watch's ID may be reused after its end.
    private struct WatchHandle: Sendable {
        var id: Int64
        var serial: UInt64
    }
    private struct Watch {
        var serial: UInt64
        /// The replica's ID for the watch, which differs from the client's; nil until it is registered.
        var replicaID: WatchID?
        /// Whether the watch has caught up with the current revision.
        var isSynced = false
        /// The version of the users and roles that last permitted a delivery.
        var authVersion: UInt64?
    }
    private struct State {
        var watches: [Int64: Watch] = [:]
        var nextID: Int64 = 0
        var lastSerial: UInt64 = 0
        var isClosed = false
        /// Whether a progress request is still unanswered. The response must wait until all watches are synced.
        var isProgressPending = false
        /// Whether a retry of the progress request is scheduled, because its read barrier failed.
        var isProgressRetryScheduled = false
        /// Whether the pending progress response can be sent now.
        var canSendProgress: Bool { isProgressPending && watches.values.allSatisfy(\.isSynced) }

        private mutating func allocateID() -> Int64 {
            while watches[nextID] != nil { nextID += 1 }
            defer { nextID += 1 }
            return nextID
        }

        /// Adds a watch under the requested ID, or under a free one if that is 0.
        mutating func addWatch(_ requestedID: Int64) -> Result<WatchHandle, Refusal> {
            guard watches[requestedID] == nil || requestedID == 0 else {
                return .failure(Refusal(reason: EtcdStatus.duplicateWatch))
            }
            guard watches.count < EtcdWatchStream.watchesMax else {
                return .failure(Refusal(reason: EtcdStatus.fullStream))
            }
            let id = requestedID != 0 ? requestedID : allocateID()
            lastSerial += 1
            watches[id] = Watch(serial: lastSerial)
            return .success(WatchHandle(id: id, serial: lastSerial))
        }

        func isOpen(_ handle: WatchHandle) -> Bool { watches[handle.id]?.serial == handle.serial }
    }
    /// The reason why a watch cannot be added, as the client gets it in `cancel_reason`.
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
        for watch in open.values { if let id = watch.replicaID { service.replica.cancel(id) } }
    }

    private func receive(_ message: [UInt8]) throws(GRPCStatus) {
        switch try EtcdWatchRequest(message) {
        case .create(let request): authorizeAndCreate(request)
        case .cancel(let id): cancel(id)
        case .progress: handleProgressRequest()
        case nil: return
        }
    }
}

// MARK: Requests

extension EtcdWatchStream {
    /// Creates the watch if the client may read its range. Later requests wait while a refusal is checked again, so
    /// that the answers keep their order.
    private func authorizeAndCreate(_ request: EtcdWatchRequest.Create) {
        // As in etcd, this refusal comes before the check of permissions.
        guard request.startRevision >= 0 else { return refuse(EtcdStatus.compacted.message) }
        guard let record = service.replica.auth, record.isEnforced else { return create(request) }
        let requirement = AuthRequirement(reads: [request.range])
        let ignoresAge = wasPermitted.load(ordering: .relaxed)
        guard service.permissionError(call, requirement, record, ignoresAge: ignoresAge) != nil else {
            wasPermitted.store(true, ordering: .relaxed)
            return create(request)
        }
        call.pauseReading()
        service.replica.barrier { [self] result in
            call.eventLoop.execute { [self] in
                if case .failure(let error) = result { return call.finish(EtcdStatus.status(error)) }
                if let refused = service.permissionError(
                    call, requirement, service.replica.auth, ignoresAge: ignoresAge)
                {
                    refuse(EtcdStatus.watchReason(refused))
                } else {
                    wasPermitted.store(true, ordering: .relaxed)
                    create(request)
                }
                call.onWritable { [call] in call.resumeReading() }
            }
        }
    }

    private func create(_ request: EtcdWatchRequest.Create) {
        guard !request.isEmpty else { return refuse(EtcdStatus.emptyWatch) }
        let handle: WatchHandle
        switch state.withLock({ $0.addWatch(request.id) }) {
        case .success(let added): handle = added
        case .failure(let refusal): return refuse(refusal.reason)
        }
        // A watch for new changes begins exactly after the revision in the answer to its creation.
        let currentRevision = service.replica.view().revision
        call.send(
            ProtobufWriter.response(service.header(currentRevision)) {
                $0.int64(ResponseField.watchID, handle.id)
                $0.bool(ResponseField.created, true)
            })
        let after = request.startRevision > 0 ? Revision(request.startRevision - 1) : currentRevision
        let watch = service.replica.watch(request.range, after: after, isWritable: { [call] in call.isWritable }) {
            [self] in deliver($0, handle, request)
        }
        let isStillNeeded = state.withLock { state in
            guard !state.isClosed, state.isOpen(handle) else { return false }
            state.watches[handle.id]?.replicaID = watch
            return true
        }
        if !isStillNeeded { return service.replica.cancel(watch) }
        // A watch from a future revision has no deliveries at first: it is synced once the replica has registered it.
        if request.startRevision > currentRevision.rawValue {
            service.replica.afterInputs { [self] in markSynced(handle) }
        }
    }

    /// Rejects a create request. As in etcd, the response is marked both created and canceled.
    private func refuse(_ reason: String) {
        call.send(
            ProtobufWriter.response(service.header()) { writer in
                writer.int64(ResponseField.watchID, Self.noWatchID)
                writer.bool(ResponseField.created, true)
                writer.bool(ResponseField.canceled, true)
                writer.string(ResponseField.cancelReason, reason)
            })
    }

    private func cancel(_ id: Int64) {
        guard let watch = state.withLock({ $0.watches.removeValue(forKey: id) }) else { return }
        if let id = watch.replicaID { service.replica.cancel(id) }
        call.send(
            ProtobufWriter.response(service.header()) {
                $0.int64(ResponseField.watchID, id)
                $0.bool(ResponseField.canceled, true)
            })
        sendProgressIfReady()
    }

    private func handleProgressRequest() {
        state.withLock { $0.isProgressPending = true }
        sendProgressAfterBarrier()
    }

    /// Sends the progress response from the callback of a read barrier. That callback runs on the replica's thread,
    /// where all events up to the view's revision have been delivered. On another thread, the view could be ahead of
    /// the events.
    private func sendProgressAfterBarrier() {
        service.replica.barrier { [self] result in
            guard case .success = result else { return scheduleProgressRetry() }
            let isDue = state.withLock { state in
                guard state.canSendProgress else { return false }
                state.isProgressPending = false
                return true
            }
            guard isDue else { return }
            let revision = service.replica.view().revision
            call.send(
                ProtobufWriter.response(service.header(revision)) { $0.int64(ResponseField.watchID, Self.noWatchID) })
        }
    }

    private func scheduleProgressRetry() {
        let isFirst = state.withLock { state in
            defer { state.isProgressRetryScheduled = true }
            return !state.isProgressRetryScheduled && !state.isClosed
        }
        guard isFirst else { return }
        call.eventLoop.scheduleTask(in: Self.progressRetryDelay) { [self] in
            let isStillNeeded = state.withLock { state in
                state.isProgressRetryScheduled = false
                return state.isProgressPending && !state.isClosed
            }
            if isStillNeeded { sendProgressAfterBarrier() }
        }
    }

    /// Sends a deferred progress response, if it is now possible. Call it when a watch has caught up or ended.
    private func sendProgressIfReady() { if state.withLock({ $0.canSendProgress }) { sendProgressAfterBarrier() } }
}

// MARK: Deliveries

extension EtcdWatchStream {
    /// Handles one notification of the replica for one watch. Runs on the replica's thread.
    private func deliver(_ delivery: WatchDelivery, _ handle: WatchHandle, _ request: EtcdWatchRequest.Create) {
        switch delivery {
        case .events(let revision, let all):
            let events = request.wantsAll ? all : all.filter { $0.kind == .put ? !request.noPut : !request.noDelete }
            guard !events.isEmpty else { return }
            guard isStillPermitted(handle, request) else { return call.finish(EtcdStatus.permissionEnded) }
            guard call.pendingBytes < Self.backlogBytesMax else { return call.finish(EtcdStatus.slowWatcher) }
            send(events, revision, handle, request)
        case .progress(let revision):
            markSynced(handle)
            guard request.wantsProgress else { return }
            let message = ProtobufWriter.response(service.header(revision)) {
                $0.int64(ResponseField.watchID, handle.id)
            }
            whileOpen(handle) { call.send(message) }
        case .compacted(let revision): endWatch(handle, EtcdStatus.compacted.message, compacted: revision)
        // The member as a whole has reached its limit of watches.
        case .tooMany: endWatch(handle, EtcdStatus.fullMember)
        // A snapshot has replaced the member's state.
        case .reset: call.finish(EtcdStatus.stateReplaced)
        case .ended(.overloaded): endWatch(handle, EtcdStatus.tooManyRequests.message)
        case .ended(.stopped): call.finish(EtcdStatus.stopped)
        case .ended(.unreadable): call.finish(EtcdStatus.unreadablePast)
        }
    }

    /// Checks the watch again if users or roles have changed since its last delivery.
    private func isStillPermitted(_ handle: WatchHandle, _ request: EtcdWatchRequest.Create) -> Bool {
        guard service.users != nil, let record = service.replica.auth, record.isEnforced else { return true }
        guard state.withLock({ $0.isOpen(handle) && $0.watches[handle.id]?.authVersion != record.version }) else {
            return true
        }
        guard service.permissionError(call, AuthRequirement(reads: [request.range]), record, ignoresAge: true) == nil
        else {
            return false
        }
        whileOpen(handle) { state in state.watches[handle.id]?.authVersion = record.version }
        return true
    }

    /// Cancels one watch from the server's side; the stream stays open.
    private func endWatch(_ handle: WatchHandle, _ reason: String, compacted: Revision = .zero) {
        let message = ProtobufWriter.response(service.header()) { writer in
            writer.int64(ResponseField.watchID, handle.id)
            writer.bool(ResponseField.canceled, true)
            writer.int64(ResponseField.compactRevision, compacted.rawValue)
            writer.string(ResponseField.cancelReason, reason)
        }
        whileOpen(handle) { state in
            state.watches.removeValue(forKey: handle.id)
            call.send(message)
        }
        sendProgressIfReady()
    }

    /// Runs `body` under the lock if the watch is still open, so that no event of a watch follows its `canceled`
    /// response. Call it on the replica's thread: messages sent from there are only queued, so no callback of the call
    /// runs under the lock.
    private func whileOpen(_ handle: WatchHandle, _ body: (inout State) -> Void) {
        state.withLock { if $0.isOpen(handle) { body(&$0) } }
    }

    private func whileOpen(_ handle: WatchHandle, _ body: () -> Void) {
        whileOpen(handle) { (_: inout State) in body() }
    }

    private func markSynced(_ handle: WatchHandle) {
        let canSendProgress = state.withLock { state in
            guard state.isOpen(handle), state.watches[handle.id]?.isSynced == false else { return false }
            state.watches[handle.id]?.isSynced = true
            return state.canSendProgress
        }
        if canSendProgress { sendProgressAfterBarrier() }
    }

    /// Sends one response, or several fragments if it is large and the client wants that. All watches with the same
    /// events share the bytes.
    private func send(
        _ events: [KVEvent], _ revision: Revision, _ handle: WatchHandle, _ request: EtcdWatchRequest.Create
    ) {
        let bytes = service.encodedEvents.response(events, withPrevious: request.wantsPrevious) {
            service.header(revision)
        }
        guard request.wantsFragments, bytes.count > fragmentBytesMax else {
            // Sends the shared bytes without a copy, followed by the ID of this watch as one more field.
            return whileOpen(handle) { call.send(bytes, field: Int(ResponseField.watchID), handle.id) }
        }
        let parts: [[UInt8]] = service.encodedEvents.fragments(events, withPrevious: request.wantsPrevious) {
            fragments(of: events, service.header(revision), request)
        }
        for part in parts { whileOpen(handle) { call.send(part, field: Int(ResponseField.watchID), handle.id) } }
    }

    private func fragments(of events: [KVEvent], _ header: EtcdHeader, _ request: EtcdWatchRequest.Create) -> [[UInt8]]
    {
        var (parts, start): ([[UInt8]], Int) = ([], 0)
        while start < events.count {
            let end = fragmentEnd(of: events, from: start, request)
            parts.append(
                ProtobufWriter.response(header) { writer in
                    writer.bool(ResponseField.fragment, end < events.count)
                    for event in events[start..<end] {
                        writer.event(ResponseField.events, event, withPrevious: request.wantsPrevious)
                    }
                })
            start = end
        }
        return parts
    }

    private var fragmentBytesMax: Int { service.configuration.requestBytesMax }

    /// The end index of the fragment that begins at `start`. A fragment has at least one event.
    private func fragmentEnd(of events: [KVEvent], from start: Int, _ request: EtcdWatchRequest.Create) -> Int {
        var end = start
        var bytes = 0
        while end < events.count {
            bytes += events[end].current.bytes
            if request.wantsPrevious { bytes += events[end].previous?.bytes ?? 0 }
            if end > start, bytes > fragmentBytesMax { break }
            end += 1
        }
        return end
    }
}
