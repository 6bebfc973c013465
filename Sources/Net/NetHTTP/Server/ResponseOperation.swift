// The response operations that a service queues from any thread, and the protocol of the handlers that execute them on
// the event loop.
import NIOCore

enum ResponseOperation: Sendable {
    case whole(HTTPAnswer)
    case head(status: Int, headers: [(String, String)])
    case data(ByteBuffer)
    case end
    case reset
    case upgrade(status: Int, headers: [(String, String)], @Sendable (RawConnection) -> Void)

    /// The status in the head that this sends.
    var status: Int? {
        switch self {
        case .whole(let answer): answer.status
        case .head(let status, _), .upgrade(let status, _, _): status
        case .data, .end, .reset: nil
        }
    }

    /// Bytes that the client has to read.
    var bytes: Int {
        switch self {
        case .whole(let answer): answer.body.readableBytes
        case .data(let bytes): bytes.readableBytes
        default: 0
        }
    }
}

/// A protocol handler (HTTP/1.1 connection or HTTP/2 stream). Called on its event loop only.
protocol ResponseSink: AnyObject {
    /// Carries out one operation of `writer`; ignores it when the writer is not the current one.
    func perform(_ operation: ResponseOperation, of writer: HTTPResponseWriter)
    /// Flushes the pending writes.
    func flushNow()
    /// Flushes at the end of this event-loop tick.
    func flushSoon()
}
