// Encodes the store's results as etcd v3 protobuf responses. Every response has a header with cluster ID, member ID,
// revision and term. The field numbers are those of etcd's `rpc.proto` and `kv.proto`.
import KVCore
import KVReplica
import Protobuf
import Raft

/// The header of every response.
struct EtcdHeader {
    var cluster: UInt64
    var member: UInt64
    var revision: Revision
    var term: Term

    func write(_ writer: inout ProtobufWriter, field: UInt32 = 1) {
        writer.message(field) { header in
            header.uint64(1, cluster)
            header.uint64(2, member)
            header.int64(3, revision.rawValue)
            header.uint64(4, term.rawValue)
        }
    }
}

extension ProtobufWriter {
    /// A response with a header and a body.
    static func response(_ header: EtcdHeader, _ body: (inout ProtobufWriter) -> Void = { _ in }) -> [UInt8] {
        var writer = ProtobufWriter()
        header.write(&writer)
        body(&writer)
        return writer.bytes
    }

    /// Writes a record as a nested `KeyValue` message.
    mutating func record(_ field: UInt32, _ record: KeyValue) { message(field) { $0.fields(of: record) } }

    /// Writes the fields of a `KeyValue` into the current message.
    mutating func fields(of record: KeyValue) {
        byteArray(1, record.key.bytes)
        int64(2, record.createRevision.rawValue)
        int64(3, record.modRevision.rawValue)
        int64(4, record.version)
        byteArray(5, record.value)
        int64(6, record.lease.rawValue)
    }

    /// Writes an `Event`: 1 type (0 put, 1 delete), 2 the record, 3 the previous record.
    mutating func event(_ field: UInt32, _ event: KVEvent, withPrevious: Bool) {
        message(field) { element in
            element.int(1, event.kind == .delete ? 1 : 0)
            element.record(2, event.current)
            if withPrevious, let previous = event.previous { element.record(3, previous) }
        }
    }

    /// Writes the body of a `RangeResponse`.
    mutating func range(_ result: RangeResult) {
        for item in result.items { record(2, item) }
        bool(3, result.more)
        int64(4, result.count)
    }

    /// Writes the body of a `TxnResponse`.
    mutating func txn(_ result: TxnResult) {
        var headers = OpHeaderWriter(result)
        txnFields(result, &headers)
    }

    private mutating func txnFields(_ result: TxnResult, _ headers: inout OpHeaderWriter) {
        bool(2, result.succeeded)
        for element in result.results { message(3) { $0.op(element, &headers) } }
    }

    /// Writes a `ResponseOp`, which is one of: 1 range, 2 put, 3 delete, 4 nested transaction.
    private mutating func op(_ result: OpResult, _ headers: inout OpHeaderWriter) {
        headers.advance(result)
        switch result {
        case .range(let range):
            message(1) {
                headers.write(&$0)
                $0.range(range)
            }
        case .put(let previous):
            message(2) {
                headers.write(&$0)
                if let previous { $0.record(2, previous) }
            }
        case .delete(let count, let previous):
            message(3) { writer in
                headers.write(&writer)
                writer.int64(2, count)
                for record in previous { writer.record(3, record) }
            }
        case .txn(let nested):
            message(4) {
                // An empty header.
                $0.message(1) { _ in }
                $0.txnFields(nested, &headers)
            }
        }
    }
}

/// Tracks the revision in the headers of a transaction's individual responses. As in etcd, these headers contain only a
/// revision: the old one before the transaction's first change, and the new one from that change on. The header of a
/// nested transaction is empty.
private struct OpHeaderWriter {
    private var revision: Revision
    private let revisionAfter: Revision

    init(_ result: TxnResult) {
        revisionAfter = result.revision
        revision = result.hasChanges ? Revision(result.revision.rawValue - 1) : result.revision
    }

    /// Call it for each operation in order, before its header is written.
    mutating func advance(_ result: OpResult) { if result.isChange { revision = revisionAfter } }

    func write(_ writer: inout ProtobufWriter) { writer.message(1) { $0.int64(3, revision.rawValue) } }
}

extension TxnResult {
    fileprivate var hasChanges: Bool {
        results.contains { result in
            if case .txn(let nested) = result { return nested.hasChanges }
            return result.isChange
        }
    }
}

extension OpResult {
    /// Whether the operation itself changed a key. A nested transaction does not: its operations count one by one.
    fileprivate var isChange: Bool {
        switch self {
        case .put: true
        case .delete(let count, _): count > 0
        case .range, .txn: false
        }
    }
}
