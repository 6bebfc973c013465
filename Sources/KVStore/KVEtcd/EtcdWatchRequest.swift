// Decodes the messages that a client sends on an etcd Watch stream. No I/O.
import KVCore
import NetGRPC
import Protobuf

/// One message of a Watch stream.
package enum EtcdWatchRequest {
    case create(Create)
    /// Cancels the watch with this ID.
    case cancel(Int64)
    case progress

    /// A requested watch.
    package struct Create: Sendable {
        var range = KeyRange.all
        /// The first revision to deliver; 0 for new changes only.
        var startRevision: Int64 = 0
        var wantsProgress = false
        var wantsPrevious = false
        var wantsFragments = false
        var noPut = false
        var noDelete = false
        /// The ID that the client chose; 0 lets the server choose.
        var id: Int64 = 0
        /// The client filters out no kind of change.
        var wantsAll: Bool { !noPut && !noDelete }
        /// Whether the range cannot contain any key.
        var isEmpty: Bool { range.upper.map { !(range.lower < $0) } ?? false }
    }

    /// Decodes a watch request; nil if the message contains no known request.
    package init?(_ message: [UInt8]) throws(GRPCStatus) {
        var reader = ProtobufReader(message)
        var request: (field: UInt32, body: ProtobufReader)?
        try EtcdRequests.decoding { () throws(ProtobufError) in
            while try reader.next() {
                if (1...3).contains(reader.field) { request = (reader.field, try reader.message()) }
            }
        }
        guard let request else { return nil }
        switch request.field {
        case 1: self = .create(try Create(request.body))
        case 2: self = .cancel(try EtcdWatchRequest.watchID(ofCancel: request.body))
        default: self = .progress
        }
    }

    private static func watchID(ofCancel body: ProtobufReader) throws(GRPCStatus) -> Int64 {
        var reader = body
        var id: Int64 = 0
        try EtcdRequests.decoding { () throws(ProtobufError) in
            while try reader.next() {
                if reader.field == 1 { id = try reader.int64() }
            }
        }
        return id
    }
}

extension EtcdWatchRequest.Create {
    /// Decodes a `WatchCreateRequest`.
    init(_ body: ProtobufReader) throws(GRPCStatus) {
        var reader = body
        var keys = EtcdRange()
        var filters: [Int64] = []
        var create = EtcdWatchRequest.Create()
        try EtcdRequests.decoding { () throws(ProtobufError) in
            while try reader.next() {
                switch reader.field {
                case 1: keys.key = try reader.byteArray()
                case 2: keys.end = try reader.byteArray()
                case 3: create.startRevision = try reader.int64()
                case 4: create.wantsProgress = try reader.bool()
                case 5: try reader.packedInts { filters.append($0) }
                case 6: create.wantsPrevious = try reader.bool()
                case 7: create.id = try reader.int64()
                case 8: create.wantsFragments = try reader.bool()
                default: continue
                }
            }
        }
        // The values of etcd's `FilterType`: 0 is NOPUT, 1 is NODELETE.
        create.noPut = filters.contains(0)
        create.noDelete = filters.contains(1)
        // As in etcd, an empty key means the first possible one.
        if keys.key.isEmpty { keys.key = [0] }
        create.range = try keys.range()
        self = create
    }
}
