// Writes a protobuf message field by field. The caller gives the field numbers of the message's definition. No I/O.

/// Builds one message. Methods that are named after a type leave out default values (0, false, empty), as proto3 does.
/// Methods named `field` write every value: Kubernetes' messages contain default values too.
package struct ProtobufWriter: Sendable {
    package private(set) var bytes: [UInt8] = []

    package init() {}

    /// Reserves memory for `capacity` bytes.
    package init(capacity: Int) { bytes.reserveCapacity(capacity) }

    package mutating func field(_ number: UInt32, varint value: UInt64) {
        tag(number, .varint)
        varint(value)
    }

    package mutating func field(_ number: UInt32, double value: Double) { field(number, fixed64: value.bitPattern) }

    package mutating func field(_ number: UInt32, fixed64 value: UInt64) {
        tag(number, .fixed64)
        for shift in stride(from: UInt64(0), to: 64, by: 8) {
            bytes.append(UInt8(truncatingIfNeeded: value >> shift))
        }
    }

    package mutating func field(_ number: UInt32, bytes value: [UInt8]) { payload(number, value) }
    package mutating func field(_ number: UInt32, string value: String) { payload(number, value.utf8) }

    private mutating func payload(_ number: UInt32, _ value: some Collection<UInt8>) {
        tag(number, .bytes)
        varint(UInt64(value.count))
        bytes.append(contentsOf: value)
    }

    private mutating func tag(_ number: UInt32, _ type: ProtobufReader.WireType) {
        varint((UInt64(number) << 3) | UInt64(type.rawValue))
    }

    private mutating func varint(_ value: UInt64) { Varint.write(value) { bytes.append($0) } }
}

// Methods that omit default values, as proto3 does.
extension ProtobufWriter {
    package mutating func uint64(_ number: UInt32, _ value: UInt64) {
        if value != 0 { field(number, varint: value) }
    }

    package mutating func int64(_ number: UInt32, _ value: Int64) { uint64(number, UInt64(bitPattern: value)) }
    package mutating func int32(_ number: UInt32, _ value: Int32) { int64(number, Int64(value)) }
    package mutating func int(_ number: UInt32, _ value: Int) { int64(number, Int64(value)) }
    package mutating func bool(_ number: UInt32, _ value: Bool) { uint64(number, value ? 1 : 0) }

    /// Writes an integer in zigzag encoding, which keeps small negative numbers short.
    package mutating func sint64(_ number: UInt32, _ value: Int64) {
        uint64(number, UInt64(bitPattern: value << 1) ^ UInt64(bitPattern: value >> 63))
    }

    package mutating func double(_ number: UInt32, _ value: Double) {
        if value != 0 { field(number, double: value) }
    }

    package mutating func string(_ number: UInt32, _ value: String) {
        if !value.isEmpty { payload(number, value.utf8) }
    }

    package mutating func byteArray(_ number: UInt32, _ value: [UInt8]) {
        if !value.isEmpty { payload(number, value) }
    }

    /// Writes a bytes field, unless it is empty. `value` need be valid only during the call.
    package mutating func byteArray(_ number: UInt32, _ value: UnsafeRawBufferPointer) {
        if !value.isEmpty { payload(number, value) }
    }

    /// A repeated string field; empty elements are written.
    package mutating func strings(_ number: UInt32, _ values: [String]) {
        for value in values { payload(number, value.utf8) }
    }

    /// A nested message; written even when it is empty, because its presence has a meaning.
    package mutating func message(_ number: UInt32, _ build: (inout ProtobufWriter) -> Void) {
        var inner = ProtobufWriter()
        build(&inner)
        payload(number, inner.bytes)
    }

    /// A `map<string, string>`, ordered by key.
    package mutating func stringMap(_ number: UInt32, _ map: [String: String]) {
        for (key, value) in map.sorted(by: { $0.key < $1.key }) {
            message(number) { entry in
                entry.string(1, key)
                entry.string(2, value)
            }
        }
    }

    /// A repeated integer field, packed.
    package mutating func packed(_ number: UInt32, _ values: [Int64]) {
        guard !values.isEmpty else { return }
        var inner = ProtobufWriter()
        for value in values { inner.varint(UInt64(bitPattern: value)) }
        payload(number, inner.bytes)
    }
}
