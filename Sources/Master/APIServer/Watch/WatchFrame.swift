// Encodes a watch event in protobuf: a 4-byte big-endian length, then a `meta.v1.WatchEvent` whose object has its own
// envelope. No I/O.
import API
import NIOCore
import Objects

package enum WatchFrame {
    static let contentType = "application/vnd.kubernetes.protobuf;stream=watch"
    static let lengthBytes: Int = 4

    /// Whether a watch of this form is sent as protobuf; Tables have no such form.
    static func isUsed(_ representation: Representation, _ resource: ResourceSchema, _ schema: SchemaTable) -> Bool {
        guard representation.encoding == .protobuf else { return false }
        switch representation.form {
        case .object: return schema.hasProtobuf(resource.kind)
        case .metadata, .metadataList: return true
        case .table: return false
        }
    }

    /// Encodes an event as a frame. An object that does not match its schema becomes an ERROR event instead.
    package static func bytes(_ type: String, _ object: JSON, _ schema: SchemaTable) -> ByteBuffer {
        do { return frame(type, try schema.encodeProtobuf(object)) } catch {
            return frame("ERROR", encoded(Status.internalError(error.message).status, schema))
        }
    }

    /// An event with an object that is encoded already.
    package static func bytes(_ type: String, envelope: ByteBuffer) -> ByteBuffer {
        envelope.withUnsafeReadableBytes { frame(type, $0) }
    }

    private static func encoded(_ status: JSON, _ schema: SchemaTable) -> [UInt8] {
        do { return try schema.encodeProtobuf(status) } catch { return [] }
    }

    private static func frame(_ type: String, _ object: [UInt8]) -> ByteBuffer {
        object.withUnsafeBytes { frame(type, $0) }
    }

    private static func frame(_ type: String, _ object: UnsafeRawBufferPointer) -> ByteBuffer {
        // `RawExtension.raw` is field 1; `WatchEvent` has `type` in field 1 and `object` in field 2.
        var raw = ProtobufWriter(capacity: object.count + 16)
        raw.byteArray(1, object)
        var event = ProtobufWriter(capacity: object.count + 48)
        event.field(1, string: type)
        event.field(2, bytes: raw.bytes)
        var buffer = ByteBuffer()
        buffer.reserveCapacity(lengthBytes + event.bytes.count)
        buffer.writeInteger(UInt32(event.bytes.count))
        buffer.writeBytes(event.bytes)
        return buffer
    }
}
