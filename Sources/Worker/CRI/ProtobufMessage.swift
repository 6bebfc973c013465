// The protocol for decoding the protobuf messages of container runtimes and device plugins. A message implements one
// method, `read`, which stores the fields that it knows.
import Protobuf

/// A message that is read field by field; unknown fields are skipped.
package protocol ProtobufMessage {
    init()
    /// Decodes the reader's current field and stores its value.
    mutating func read(_ reader: inout ProtobufReader) throws(ProtobufError)
}

extension ProtobufMessage {
    package init(proto bytes: ArraySlice<UInt8>) throws(ProtobufError) {
        self.init()
        var reader = ProtobufReader(bytes)
        while try reader.next() { try read(&reader) }
    }
    package init(proto bytes: [UInt8]) throws(ProtobufError) { try self.init(proto: bytes[...]) }
}

extension [String: String] {
    /// Decodes the reader's current field as an entry of a `map<string, string>`, and adds it.
    package mutating func readEntry(_ reader: inout ProtobufReader) throws(ProtobufError) {
        let entry = try reader.stringPair()
        self[entry.key] = entry.value
    }
}

extension ProtobufWriter {
    /// Writes a wrapper such as `Int64Value`. Nil omits the message, while 0 writes it.
    mutating func wrapped(_ number: UInt32, _ value: Int64?) {
        guard let value else { return }
        message(number) { $0.int64(1, value) }
    }
}
