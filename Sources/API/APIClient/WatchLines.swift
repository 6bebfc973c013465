// Decodes the body of a watch response, which has one JSON object per line. The socket is read only when the consumer
// asks for an event (backpressure). Lines have a size limit, an ERROR event is thrown as a Status, and a lost
// connection ends the stream.
import API
import NIOCore
import NetHTTP
import Synchronization

/// Splits a watch response into lines and decodes them. Only one task may read from it.
final class WatchLines: Sendable {
    static let lineBytesMax = 16 << 20

    private let body: HTTPBodyStream
    /// Bytes that were received but not decoded yet.
    private let pending = Mutex(ByteBuffer())

    init(_ body: HTTPBodyStream) { self.body = body }

    /// The next event; nil at the end.
    func next() async throws -> WatchEvent? {
        while true {
            if let line = takeLine() {
                if let event = try Self.parseEvent(line) { return event }
                continue
            }
            guard pending.withLock({ $0.readableBytes }) < Self.lineBytesMax else {
                throw Status.internalError("a watch event is larger than \(Self.lineBytesMax) bytes")
            }
            let chunk: ByteBuffer?
            // A lost connection is a normal end, after which the consumer starts a new watch.
            do { chunk = try await body.next() } catch { return nil }
            guard var chunk else { return nil }
            pending.withLock { _ = $0.writeBuffer(&chunk) }
        }
    }

    /// Removes the first line from `pending` and returns it without its newline; nil if no line is complete.
    private func takeLine() -> [UInt8]? {
        pending.withLock { buffer in
            guard let end = buffer.readableBytesView.firstIndex(of: UInt8(ascii: "\n")) else { return nil }
            let line = buffer.readBytes(length: end - buffer.readerIndex) ?? []
            buffer.moveReaderIndex(forwardBy: 1)
            buffer.discardReadBytes()
            return line
        }
    }

    /// Parses one line of a watch; nil for an empty line or an unknown event type.
    static func parseEvent(_ line: [UInt8]) throws -> WatchEvent? {
        if line.allSatisfy({ $0 == UInt8(ascii: " ") || $0 == UInt8(ascii: "\r") }) { return nil }
        let json: JSON
        do { json = try JSON.parse(line) } catch {
            throw Status.internalError("a watch event is not valid JSON: \(error.message)")
        }
        let object = json["object"] ?? .null
        switch json["type"]?.string {
        case "ADDED": return .added(object)
        case "MODIFIED": return .modified(object)
        case "DELETED": return .deleted(object)
        case "BOOKMARK": return .bookmark(resourceVersion: object.resourceVersion)
        case "ERROR": throw StatusError(status: object)
        default: return nil
        }
    }
}
