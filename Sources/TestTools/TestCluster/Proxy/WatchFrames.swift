// Cuts the bytes of a watch at the ends of its events, so that the proxy never ends a watch inside one. No I/O.
import API
import NIOCore

package struct WatchFrames: Sendable {
    package enum Encoding: Sendable {
        /// Each event is a line.
        case json
        /// Each event follows its length in four bytes.
        case protobuf
    }

    let encoding: Encoding
    private var rest: ByteBuffer = ByteBuffer()

    package init(_ encoding: Encoding) { self.encoding = encoding }

    /// Returns the events that `chunk` completes.
    package mutating func take(_ chunk: ByteBuffer) -> ByteBuffer? {
        rest.writeImmutableBuffer(chunk)
        defer { rest.discardReadBytes() }
        let length = wholeBytes
        return length == 0 ? nil : rest.readSlice(length: length)
    }

    private var wholeBytes: Int {
        if encoding == .json { return rest.readableBytesView.lastIndex(of: UInt8(ascii: "\n")).map { $0 + 1 } ?? 0 }
        var end = 0
        while let length = rest.getInteger(at: end, as: UInt32.self), end + 4 + Int(length) <= rest.writerIndex {
            end += 4 + Int(length)
        }
        return end
    }

    /// The event with which a server ends a watch whose revision is compacted.
    static func expiry(_ encoding: Encoding) throws -> ByteBuffer {
        let status = Status.expired("tern test: too old resource version").status
        if encoding == .json { return ByteBuffer(string: (["type": "ERROR", "object": status] as JSON).text + "\n") }
        let event = field(1, Array("ERROR".utf8)) + field(2, field(1, try SchemaTable.standard.encodeProtobuf(status)))
        var frame = ByteBuffer(integer: UInt32(event.count))
        frame.writeBytes(event)
        return frame
    }

    /// Fields of bytes differ from an envelope's body only in their first byte, the tag.
    private static func field(_ number: UInt8, _ bytes: [UInt8]) -> [UInt8] {
        [number << 3 | 2] + Array(ProtobufEnvelope.bodyHead(bytes: bytes.count).dropFirst()) + bytes
    }
}
