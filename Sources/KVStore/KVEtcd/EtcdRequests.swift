// Decodes etcd v3 requests from protobuf into the store's types. Unknown fields are skipped. Invalid requests are
// refused here, before they reach the Raft log. Error messages match etcd's, because clients match them.
import KVCore
import NetGRPC
import Protobuf

/// A key and etcd's `range_end`. An empty end selects only the key; a single zero byte selects all keys from the key
/// on.
struct EtcdRange {
    var key: [UInt8] = []
    var end: [UInt8] = []

    /// The selected keys. A single zero byte as the key stands for the first possible key.
    func range() throws(GRPCStatus) -> KeyRange {
        guard !key.isEmpty else { throw EtcdStatus.emptyKey }
        if end.isEmpty { return KeyRange(Key(key)) }
        let lower = key == [0] ? Key([]) : Key(key)
        return KeyRange(lower: lower, upper: end == [0] ? nil : Key(end))
    }
}

/// Decoders for requests. The field numbers are those of etcd's `rpc.proto`.
package enum EtcdRequests {
    /// Nested transactions deeper than this are refused.
    static let depthMax = 8

    /// Runs a decoder, and converts its error to the status that gRPC gives for a malformed request.
    static func decoding<T>(_ body: () throws(ProtobufError) -> T) throws(GRPCStatus) -> T {
        do throws(ProtobufError) { return try body() } catch {
            throw EtcdStatus.malformed(error)
        }
    }

    /// Decodes a `RangeRequest`. Its integer fields are: 3 limit, 4 revision, 5 sort order, 6 sort target,
    /// 7 serializable, 8 keys only, 9 count only, 10 and 11 min and max mod revision, 12 and 13 min and max create
    /// revision.
    package static func range(
        _ reader: ProtobufReader
    ) throws(GRPCStatus) -> (request: RangeRequest, isSerializable: Bool) {
        var reader = reader
        var range = EtcdRange()
        var integers: [UInt32: Int64] = [:]
        try decoding { () throws(ProtobufError) in
            while try reader.next() {
                switch reader.field {
                case 1: range.key = try reader.byteArray()
                case 2: range.end = try reader.byteArray()
                case 3...13: integers[reader.field] = try reader.int64()
                default: continue
                }
            }
        }
        var request = RangeRequest(try range.range(), limit: integers[3] ?? 0)
        if let revision = integers[4], revision > 0 { request.revision = Revision(revision) }
        guard let order = RangeRequest.SortOrder(rawValue: UInt8(clamping: integers[5] ?? 0)),
            let target = RangeRequest.SortTarget(rawValue: UInt8(clamping: integers[6] ?? 0))
        else { throw EtcdStatus.invalidSort }
        request.sortOrder = order
        request.sortTarget = target
        request.keysOnly = (integers[8] ?? 0) != 0
        request.countOnly = (integers[9] ?? 0) != 0
        request.modRevisions = revisionBounds(integers[10], integers[11])
        request.createRevisions = revisionBounds(integers[12], integers[13])
        let isSerializable = (integers[7] ?? 0) != 0
        return (request, isSerializable)
    }

    /// The revisions that a filter accepts. A bound of 0 means no limit; returns nil if there is neither bound.
    private static func revisionBounds(_ lower: Int64?, _ upper: Int64?) -> ClosedRange<Int64>? {
        let low = lower ?? 0
        let high = upper ?? 0
        guard low != 0 || high != 0 else { return nil }
        let effectiveHigh = high == 0 ? Int64.max : high
        // If the bounds are inverted, returns a range that matches nothing, since no revision is negative.
        return low <= effectiveHigh ? low...effectiveHigh : -1 ... -1
    }

    /// Decodes a `PutRequest`. `keepsValue` and `keepsLease` are etcd's `ignore_value` and `ignore_lease`.
    package static func put(_ reader: ProtobufReader) throws(GRPCStatus) -> PutRequest {
        var reader = reader
        var request = PutRequest(key: Key([]), value: [])
        try decoding { () throws(ProtobufError) in
            while try reader.next() {
                switch reader.field {
                case 1: request.key = Key(try reader.byteArray())
                case 2: request.value = try reader.byteArray()
                case 3: request.lease = LeaseID(rawValue: try reader.int64())
                case 4: request.returnPrevious = try reader.bool()
                case 5: request.keepsValue = try reader.bool()
                case 6: request.keepsLease = try reader.bool()
                default: continue
                }
            }
        }
        if request.key.bytes.isEmpty { throw EtcdStatus.emptyKey }
        if request.keepsValue, !request.value.isEmpty { throw EtcdStatus.valueProvided }
        if request.keepsLease, request.lease != .none { throw EtcdStatus.leaseProvided }
        return request
    }

    package static func delete(_ reader: ProtobufReader) throws(GRPCStatus) -> (range: KeyRange, returnPrevious: Bool) {
        var reader = reader
        var range = EtcdRange()
        var returnPrevious = false
        try decoding { () throws(ProtobufError) in
            while try reader.next() {
                switch reader.field {
                case 1: range.key = try reader.byteArray()
                case 2: range.end = try reader.byteArray()
                case 3: returnPrevious = try reader.bool()
                default: continue
                }
            }
        }
        return (try range.range(), returnPrevious)
    }

    /// Decodes a `TxnRequest`, whose repeated fields are: 1 compare, 2 success, 3 failure.
    package static func txn(
        _ reader: ProtobufReader, depth: Int = 0, operationsMax: Int
    ) throws(GRPCStatus) -> Txn {
        guard depth < depthMax else { throw EtcdStatus.tooManyOperations }
        var reader = reader
        var parts: [(field: UInt32, body: ProtobufReader)] = []
        try decoding { () throws(ProtobufError) in
            while try reader.next() {
                if (1...3).contains(reader.field) { parts.append((reader.field, try reader.message())) }
            }
        }
        let counts = (1...3).map { field in parts.count { $0.field == field } }
        let longestList = counts.max() ?? 0
        guard longestList <= operationsMax else { throw EtcdStatus.tooManyOperations }
        // As in etcd, the limit of a nested transaction is this one's limit minus its longest list.
        let nestedLimit = operationsMax - longestList
        var txn = Txn(success: [])
        for part in parts {
            switch part.field {
            case 1: txn.compares.append(try compare(part.body))
            case 2: txn.success.append(try op(part.body, depth: depth, nestedLimit))
            default: txn.failure.append(try op(part.body, depth: depth, nestedLimit))
            }
        }
        return txn
    }

    /// Decodes a `RequestOp`, which is one of: 1 range, 2 put, 3 delete, 4 nested transaction.
    private static func op(_ reader: ProtobufReader, depth: Int, _ nestedLimit: Int) throws(GRPCStatus) -> Op {
        var reader = reader
        var found: (field: UInt32, body: ProtobufReader)?
        try decoding { () throws(ProtobufError) in
            while try reader.next() {
                if (1...4).contains(reader.field) { found = (reader.field, try reader.message()) }
            }
        }
        // etcd gives this error for an empty operation too.
        guard let found else { throw EtcdStatus.keyNotFound }
        switch found.field {
        case 1: return .range(try range(found.body).request)
        case 2: return .put(try put(found.body))
        case 3:
            let (range, returnPrevious) = try delete(found.body)
            return .delete(range, returnPrevious: returnPrevious)
        default: return .txn(try txn(found.body, depth: depth + 1, operationsMax: nestedLimit))
        }
    }

    /// Decodes a `Compare`. Field 1 is the relation. Field 2 selects the target, whose operand is in fields 4 to 8.
    private static func compare(_ reader: ProtobufReader) throws(GRPCStatus) -> Compare {
        var reader = reader
        var range = EtcdRange()
        var integers: [UInt32: Int64] = [:]
        var value: [UInt8] = []
        try decoding { () throws(ProtobufError) in
            while try reader.next() {
                switch reader.field {
                case 3: range.key = try reader.byteArray()
                case 7: value = try reader.byteArray()
                case 64: range.end = try reader.byteArray()
                case 1, 2, 4, 5, 6, 8: integers[reader.field] = try reader.int64()
                default: continue
                }
            }
        }
        guard let relation = Compare.Relation(rawValue: UInt8(clamping: integers[1] ?? 0)) else {
            throw EtcdStatus.badCompare
        }
        let target: Compare.Target
        switch integers[2] ?? 0 {
        case 0: target = .version(integers[4] ?? 0)
        case 1: target = .createRevision(Revision(integers[5] ?? 0))
        case 2: target = .modRevision(Revision(integers[6] ?? 0))
        case 3: target = .value(value)
        case 4: target = .lease(LeaseID(rawValue: integers[8] ?? 0))
        default: throw EtcdStatus.badCompare
        }
        return Compare(range: try range.range(), relation, target)
    }

    /// Strings of a repeated field.
    package static func strings(_ field: UInt32, _ bytes: [UInt8]) throws(GRPCStatus) -> [String] {
        var reader = ProtobufReader(bytes)
        var found: [String] = []
        try decoding { () throws(ProtobufError) in
            while try reader.next() {
                if reader.field == field, reader.wireType == .bytes { found.append(try reader.string()) }
            }
        }
        return found
    }

    /// The bytes of a field or an embedded message; nil if it is absent.
    package static func message(_ field: UInt32, _ bytes: [UInt8]) throws(GRPCStatus) -> [UInt8]? {
        var reader = ProtobufReader(bytes)
        var found: [UInt8]?
        try decoding { () throws(ProtobufError) in
            while try reader.next() {
                if reader.field == field, reader.wireType == .bytes { found = try reader.byteArray() }
            }
        }
        return found
    }

    /// The bytes of a field; empty if it is absent.
    static func bytes(_ field: UInt32, _ bytes: [UInt8]) throws(GRPCStatus) -> [UInt8] {
        try message(field, bytes) ?? []
    }

    /// The integer and Boolean fields of a message, by field number. A field with the value 0 is usually absent.
    package static func integerFields(_ bytes: [UInt8]) throws(GRPCStatus) -> [UInt32: Int64] {
        var reader = ProtobufReader(bytes)
        var integers: [UInt32: Int64] = [:]
        try decoding { () throws(ProtobufError) in
            while try reader.next() {
                if reader.wireType == .varint { integers[reader.field] = try reader.int64() }
            }
        }
        return integers
    }
}
