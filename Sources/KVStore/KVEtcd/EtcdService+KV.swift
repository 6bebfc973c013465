// etcd's KV service: Range, Put, DeleteRange, Txn and Compact. Small reads run on the call's own event loop and not on
// the replica's. Large ones run on separate threads, so that they do not delay other clients either.
import KVCore
import KVReplica
import NIOCore
import NetGRPC
import Protobuf
import Raft

extension EtcdService {
    /// The approximate size of one `RangeStream` message.
    static let chunkBytes = 512 << 10

    /// Serves `Range`. A linearizable read first waits for a read barrier, which completes when this member has applied
    /// every change that was committed before the call.
    func range(_ call: GRPCServerCall, _ message: [UInt8]) throws(GRPCStatus) {
        let (request, isSerializable) = try EtcdRequests.range(ProtobufReader(message))
        if isSerializable { return replyToRange(call, request) }
        replica.barrier { [self] result in
            switch result {
            case .success: call.eventLoop.execute { [self] in replyToRange(call, request) }
            case .failure(let error): call.finish(EtcdStatus.status(error))
            }
        }
    }

    private func replyToRange(_ call: GRPCServerCall, _ request: RangeRequest) {
        withView(call, at: request.revision, request.range) { [self] view in
            // The header of a read of the past has the store's current revision, which nil selects.
            let revision = request.revision == nil ? view.revision : nil
            let respond: @Sendable (RangeResult) -> Void = { [self] result in
                call.reply(ProtobufWriter.response(header(revision)) { $0.range(result) })
            }
            // An upper bound on the records to visit. `ReadPool.run` runs small work at once, and the rest on a thread.
            let visits = view.visits(request)
            guard visits <= ReadPool.inlineRecordsMax else {
                return ReadPool.run(call, visiting: visits) { respond(view.range(request)) }
            }
            // A few records may have many bytes: they are found quickly, but encoding them takes long.
            let result = view.range(request)
            ReadPool.run(call, visiting: result.weight) { respond(result) }
        }
    }

    /// Calls `body` with the current view of the store, or with the view at `revision`. A view that had to be fetched
    /// is passed on the call's event loop. Ends the call instead if the view is unavailable or the caller may not read
    /// `range`.
    func withView(
        _ call: GRPCServerCall, at revision: Revision?, _ range: KeyRange, _ body: @escaping @Sendable (KVView) -> Void
    ) {
        guard !replica.isQuarantined else { return call.finish(EtcdStatus.corrupt) }
        let currentView = replica.view()
        guard let revision else {
            return whenPermitted(call, AuthRequirement(reads: [range]), currentView.auth) { body(currentView) }
        }
        whenPermitted(call, AuthRequirement(reads: [range]), currentView.auth) { [self] in
            withPastView(call, at: revision, range) { [self] view in
                // Checks again, because a snapshot may have replaced the state, and so the permissions, meanwhile.
                whenPermitted(call, AuthRequirement(reads: [range]), replica.auth) { body(view) }
            }
        }
    }

    private func withPastView(
        _ call: GRPCServerCall, at revision: Revision, _ range: KeyRange, _ body: @escaping @Sendable (KVView) -> Void
    ) {
        // Always runs on the read pool, because building a past view means undoing all later changes.
        ReadPool.run(call, visiting: .max) { [self] in
            replica.view(at: revision, range) { result in
                switch result {
                case .success(let view): call.eventLoop.execute { body(view) }
                case .failure(.refused(let error)): call.finish(EtcdStatus.status(error))
                case .failure(.unavailable): call.finish(EtcdStatus.timeout)
                }
            }
        }
    }

    /// Streams a range response in pieces, all from one view. Each piece has keys; the last one also has the other
    /// fields.
    func rangeStream(_ call: GRPCServerCall, _ message: [UInt8]) throws(GRPCStatus) {
        let (request, isSerializable) = try EtcdRequests.range(ProtobufReader(message))
        let begin: @Sendable () -> Void = { [self] in
            withView(call, at: request.revision, request.range) { [self] view in
                let revision = request.revision == nil ? view.revision : nil
                let pieces = RangePieces(request, in: view, bytesMax: Self.chunkBytes)
                stream(call, pieces, header(revision), isFirst: true)
            }
        }
        if isSerializable { return begin() }
        replica.barrier { result in
            switch result {
            case .success: call.eventLoop.execute(begin)
            case .failure(let error): call.finish(EtcdStatus.status(error))
            }
        }
    }

    /// Streams with backpressure: the next chunk is built when the previous one has been sent. Only the first chunk
    /// may be refused because the read pool is full. `pieces` is a cursor over the part of the range that is not sent.
    private func stream(_ call: GRPCServerCall, _ pieces: RangePieces, _ header: EtcdHeader, isFirst: Bool = false) {
        guard !call.isClosed else { return }
        guard call.isWritable else { return call.onWritable { [self] in stream(call, pieces, header) } }
        ReadPool.run(call, visiting: pieces.visits, mustRun: !isFirst) { [self] in
            var rest = pieces
            let piece = rest.take()
            let message = piece.items.isEmpty && !piece.isLast ? nil : ProtobufWriter.piece(piece, header)
            call.eventLoop.execute { [self, rest] in
                if let message { call.send(message) }
                if piece.isLast { call.finish() } else { stream(call, rest, header) }
            }
        }
    }

    func put(_ call: GRPCServerCall, _ message: [UInt8]) throws(GRPCStatus) {
        try checkRequestSize(message)
        let request = try EtcdRequests.put(ProtobufReader(message))
        try propose(call, Txn(success: [.put(request)])) { writer, result in
            if case .put(let previous?)? = result.results.first { writer.record(2, previous) }
        }
    }

    func delete(_ call: GRPCServerCall, _ message: [UInt8]) throws(GRPCStatus) {
        try checkRequestSize(message)
        let (range, returnPrevious) = try EtcdRequests.delete(ProtobufReader(message))
        try propose(call, Txn(success: [.delete(range, returnPrevious: returnPrevious)])) { writer, result in
            guard case .delete(let count, let previous)? = result.results.first else { return }
            writer.int64(2, count)
            for record in previous { writer.record(3, record) }
        }
    }

    func txn(_ call: GRPCServerCall, _ message: [UInt8]) throws(GRPCStatus) {
        try checkRequestSize(message)
        let txn = try EtcdRequests.txn(
            ProtobufReader(message), operationsMax: configuration.operationsMax)
        if txn.onlyReadsCurrentRevision { return read(call, txn) }
        try propose(call, txn) { writer, result in writer.txn(result) }
    }

    /// Serves a read-only transaction from the local state after a read barrier, without a Raft log entry.
    private func read(_ call: GRPCServerCall, _ txn: Txn) {
        replica.barrier { [self] result in
            if case .failure(let error) = result { return call.finish(EtcdStatus.status(error)) }
            call.eventLoop.execute { [self] in
                let view = replica.view()
                whenPermitted(call, AuthRequirement(txn), view.auth) { [self] in read(call, txn, in: view) }
            }
        }
    }

    private func read(_ call: GRPCServerCall, _ txn: Txn, in view: KVView) {
        do throws(Refusal) {
            let read = try ReadTxn(txn, in: view)
            let respond: @Sendable (TxnResult) -> Void = { [self] result in
                call.reply(ProtobufWriter.response(header(view.revision)) { $0.txn(result) })
            }
            guard read.visited <= ReadPool.inlineRecordsMax else {
                return ReadPool.run(call, visiting: read.visited) { respond(read.run()) }
            }
            let result = read.run()
            ReadPool.run(call, visiting: result.weight) { respond(result) }
        } catch { call.finish(EtcdStatus.status(error)) }
    }

    private func checkRequestSize(_ message: [UInt8]) throws(GRPCStatus) {
        guard message.count <= configuration.requestBytesMax else { throw EtcdStatus.tooLarge }
    }

    private typealias ResponseEncoder = @Sendable (inout ProtobufWriter, TxnResult) -> Void

    /// Proposes a write and replies with its result, which `body` encodes. While authentication is disabled, this needs
    /// no task and no permission check.
    private func propose(_ call: GRPCServerCall, _ txn: Txn, _ body: @escaping ResponseEncoder) throws(GRPCStatus) {
        try checkReadOnlyPrefix(txn)
        guard users == nil || enforcedAuthVersion == nil else { return proposeIfPermitted(call, txn, body) }
        // Without a fence, the write is not tied to one leader's term. It is refused with `authChanged` if
        // authentication was enabled meanwhile.
        replica.propose(txn, fence: nil) { [self] result in
            switch result {
            case .success(let result): reply(call, result, body)
            case .failure(.refused(.authChanged)): proposeIfPermitted(call, txn, body)
            case .failure(let error): call.finish(EtcdStatus.status(error))
            }
        }
    }

    private func proposeIfPermitted(_ call: GRPCServerCall, _ txn: Txn, _ body: @escaping ResponseEncoder) {
        Task { [self] in
            do throws(GRPCStatus) { reply(call, try await transact(txn, for: call), body) } catch { call.finish(error) }
        }
    }

    /// Replies to a write. It has already been applied, so the reply is sent even if the read pool is full.
    private func reply(_ call: GRPCServerCall, _ result: TxnResult, _ body: @escaping ResponseEncoder) {
        ReadPool.run(call, visiting: result.weight, mustRun: true) { [self] in
            call.reply(ProtobufWriter.response(header(result.revision)) { body(&$0, result) })
        }
    }

    /// Throws if the transaction may write a key under `readOnlyPrefix`.
    func checkReadOnlyPrefix(_ txn: Txn) throws(GRPCStatus) {
        guard let prefix = configuration.readOnlyPrefix else { return }
        let readOnlyRange = KeyRange.prefix(prefix)
        if txn.writes.contains(where: { $0.overlaps(readOnlyRange) }) { throw EtcdStatus.readOnly }
    }

    func compact(_ call: GRPCServerCall, _ message: [UInt8]) throws(GRPCStatus) {
        let revision = Revision(try EtcdRequests.integerFields(message)[1] ?? 0)
        replyAsync(call) { [self] () async throws(GRPCStatus) in
            try await mappingErrors { () async throws(ProposeError) in try await replica.compact(to: revision) }
            return ProtobufWriter.response(header())
        }
    }
}

extension ProtobufWriter {
    /// Encodes a `RangeStreamResponse`, whose field 1 is a partial `RangeResponse`.
    fileprivate static func piece(_ piece: RangePieces.Piece, _ header: EtcdHeader) -> [UInt8] {
        var writer = ProtobufWriter()
        writer.message(1) { inner in
            if piece.isLast { header.write(&inner) }
            for item in piece.items { inner.record(2, item) }
            if piece.isLast {
                inner.bool(3, piece.more)
                inner.int64(4, piece.count)
            }
        }
        return writer.bytes
    }
}

extension RangeResult {
    /// The cost of encoding it, counted in records.
    fileprivate var weight: Int { ReadPool.weight(items) }
}

extension TxnResult {
    /// The cost of encoding it, counted in records.
    fileprivate var weight: Int {
        results.reduce(0) { sum, result in
            switch result {
            case .range(let range): sum + range.weight
            case .delete(_, let previous): sum + ReadPool.weight(previous)
            case .put(let previous): sum + ReadPool.weight(previous.map { [$0] } ?? [])
            case .txn(let nested): sum + nested.weight
            }
        }
    }
}

extension Txn {
    /// The ranges that any branch may write.
    var writes: [KeyRange] {
        (success + failure).flatMap { op in
            switch op {
            case .put(let request): [KeyRange(request.key)]
            case .delete(let range, _): [range]
            case .txn(let nested): nested.writes
            case .range: [KeyRange]()
            }
        }
    }
}

extension KeyRange {
    func overlaps(_ other: KeyRange) -> Bool {
        let startsBeforeOtherEnds = other.upper.map { lower < $0 } ?? true
        let endsAfterOtherStarts = upper.map { other.lower < $0 } ?? true
        return startsBeforeOtherEnds && endsAfterOtherStarts
    }
}
