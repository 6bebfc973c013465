// The response operations that a service queues from any thread, and the protocol of the handlers that execute them on
// the event loop.
import NIOCore

enum ResponseOperation: Sendable {
    case complete(HTTPServerResponse)
    case head(status: Int, headers: [(String, String)], isPaced: Bool)
    case data(ByteBuffer)
    case end
    /// Aborts the response.
    case reset
    /// Sends the head, and passes the connection to the closure as a raw byte stream.
    case upgrade(status: Int, headers: [(String, String)], @Sendable (RawConnection) -> Void)

    /// The status code that the operation sends; nil if it sends no head.
    var status: Int? {
        switch self {
        case .complete(let response): response.status
        case .head(let status, _, _), .upgrade(let status, _, _): status
        case .data, .end, .reset: nil
        }
    }

    /// The number of body bytes that the operation sends.
    var bodyBytes: Int {
        switch self {
        case .complete(let response): response.body.readableBytes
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
