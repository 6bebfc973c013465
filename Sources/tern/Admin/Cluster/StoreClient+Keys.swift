// Reads and writes Tern's own keys of the store, which lie outside the API and have JSON as their values.
import API
import Protobuf

extension StoreClient {
    /// A key's value, and the cluster's ID.
    func read(_ key: String) async throws -> (value: JSON?, cluster: String) {
        let response = try await call("KV/Range") { $0.field(1, string: key) }
        return (try Self.values(in: response).first, "\(try Self.header(response).cluster)")
    }

    /// The values of all keys below a `prefix` that ends in a slash.
    func readAll(below prefix: String) async throws -> [JSON] {
        try Self.values(in: try await call("KV/Range") { Self.selectKeys(below: prefix, &$0) })
    }

    func removeAll(below prefix: String) async throws {
        try await call("KV/DeleteRange") { Self.selectKeys(below: prefix, &$0) }
    }

    /// Without a value, the key is deleted.
    func write(_ key: String, _ value: JSON?) async throws {
        try await call(value == .none ? "KV/DeleteRange" : "KV/Put") { request in
            request.field(1, string: key)
            if let value { request.field(2, bytes: value.serialized()) }
        }
    }

    /// Writes only while each key of `seen` has that value, or still has none. Returns whether it has written.
    func write(_ key: String, _ value: JSON?, ifUnchanged seen: [String: JSON?]) async throws -> Bool {
        // A TxnRequest has comparisons in field 1: of the value (target 3, field 7), or by default of the version.
        var request: ProtobufWriter = ProtobufWriter()
        for (seenKey, seenValue) in seen {
            request.message(1) { comparison in
                comparison.field(3, string: seenKey)
                guard let seenValue else { return comparison.field(4, varint: 0) }
                comparison.field(2, varint: 3)
                comparison.field(7, bytes: seenValue.serialized())
            }
        }
        // Its operations are in field 2, each with a put in 2 or a deletion in 3.
        request.message(2) { operation in
            operation.message(value == .none ? 3 : 2) { change in
                change.field(1, string: key)
                if let value { change.field(2, bytes: value.serialized()) }
            }
        }
        var response = try await call("KV/Txn") { $0 = request }
        while try response.next() { if response.field == 2 { return try response.uint64() != 0 } }
        return false
    }

    /// The range ends at the byte after the slash.
    private static func selectKeys(below prefix: String, _ request: inout ProtobufWriter) {
        request.field(1, string: prefix)
        request.field(2, string: "\(prefix.dropLast())0")
    }

    /// A RangeResponse has its keys in field 2, each with its value in field 5.
    private static func values(in response: ProtobufReader) throws -> [JSON] {
        var (response, values): (ProtobufReader, [JSON]) = (response, [])
        while try response.next() {
            guard response.field == 2 else { continue }
            var fields = try response.message()
            while try fields.next() { if fields.field == 5 { values.append(try JSON.parse(try fields.byteArray())) } }
        }
        return values
    }
}
