// The two kinds whose fields had other numbers in `v1beta1`. Their protobuf is rewritten before it is decoded as `v1`.
// No I/O.
import API

enum OldFields {
    /// The field numbers that lead from an Ingress to its default backend, and to the backends of its rules.
    private static let backendPaths: [[UInt32]] = [[2, 1], [2, 3, 2, 1, 1, 2]]

    /// The body of an object of `v1beta1`, with the numbers of `v1`.
    static func renumbered(_ body: [UInt8], kind: String) throws -> [UInt8] {
        switch kind {
        case "Ingress": try backendPaths.reduce(body) { try rewritten($0, at: $1[...], by: backend) }
        case "EndpointSlice": try rewritten(body, at: [2], by: endpoint)
        default: body
        }
    }

    /// Replaces each message to which the field numbers of `path` lead.
    private static func rewritten(
        _ message: [UInt8], at path: ArraySlice<UInt32>, by change: ([UInt8]) throws -> [UInt8]
    ) throws -> [UInt8] {
        guard let step = path.first else { return try change(message) }
        var (reader, writer): (ProtobufReader, ProtobufWriter) = (ProtobufReader(message), ProtobufWriter())
        while try reader.next() {
            let (number, value): (UInt32, [UInt8]) = (reader.field, try reader.byteArray())
            writer.field(number, bytes: number == step ? try rewritten(value, at: path.dropFirst(), by: change) : value)
        }
        return writer.bytes
    }

    /// The hints had the number that the zone has now.
    private static func endpoint(_ old: [UInt8]) throws -> [UInt8] {
        var (reader, writer): (ProtobufReader, ProtobufWriter) = (ProtobufReader(old), ProtobufWriter())
        while try reader.next() { writer.field(reader.field == 7 ? 8 : reader.field, bytes: try reader.byteArray()) }
        return writer.bytes
    }

    /// A Service's name and port were the fields 1 and 2. Field 4 now has both, and the port's name and number apart.
    private static func backend(_ old: [UInt8]) throws -> [UInt8] {
        var (reader, writer): (ProtobufReader, ProtobufWriter) = (ProtobufReader(old), ProtobufWriter())
        var (name, port): (String, ProtobufWriter) = ("", ProtobufWriter())
        while try reader.next() {
            switch reader.field {
            case 1: name = try reader.string()
            case 2:
                var choice: ProtobufReader = try reader.message()
                while try choice.next() {
                    if choice.field == 2 { port.int32(2, try choice.int32()) }
                    if choice.field == 3 { port.string(1, try choice.string()) }
                }
            default: writer.field(reader.field, bytes: try reader.byteArray())
            }
        }
        guard !name.isEmpty || !port.bytes.isEmpty else { return writer.bytes }
        writer.message(4) { service in
            service.string(1, name)
            service.field(2, bytes: port.bytes)
        }
        return writer.bytes
    }
}
