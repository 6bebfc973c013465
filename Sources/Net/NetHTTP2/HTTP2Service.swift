// The interfaces between an HTTP/2 connection and the protocol that runs on it: plain HTTP or gRPC. All calls happen on
// the connection's event loop.
import NIOCore
import NIOHPACK

/// The limits of one server connection.
package struct HTTP2ServerSettings {
    package var streamsMax: Int
    /// The bytes of one request body that a client may send before the handler reads them.
    package var streamWindowBytes: Int
    /// The same limit for all request bodies of the connection together.
    package var connectionWindowBytes: Int
    package var headerBytesMax: Int
    /// The limit on control frames (PING, SETTINGS, ...) in 30 seconds.
    package var controlFramesMax: Int
    /// Response bodies are passed to the socket in batches of about this size.
    package var batchBytes: Int
    /// Counts the bytes of the connection, frame headers included.
    package var onTraffic: ((_ received: Int, _ sent: Int) -> Void)?

    package init(
        streamsMax: Int, streamWindowBytes: Int, connectionWindowBytes: Int, headerBytesMax: Int, controlFramesMax: Int,
        batchBytes: Int
    ) {
        self.streamsMax = streamsMax
        self.streamWindowBytes = streamWindowBytes
        self.connectionWindowBytes = connectionWindowBytes
        self.headerBytesMax = headerBytesMax
        self.controlFramesMax = controlFramesMax
        self.batchBytes = batchBytes
    }
}

/// A change of a connection as a whole.
package enum HTTP2Event {
    /// The connection was added to its channel. This is the first event.
    case began(HTTP2Connection, ChannelHandlerContext)
    /// The client has sent its preface and its settings.
    case handshakeCompleted
    /// The last open stream has closed, and the socket has taken all output.
    case idle
    case pingAnswered
    /// The client broke the protocol, and the connection is being closed.
    case failed(HTTP2ConnectionError)
    /// A user event of the channel's pipeline.
    case user(Any)
    /// The connection was removed from its channel. This is the last event.
    case ended
}

/// Serves the requests of one connection.
package protocol HTTP2Service: AnyObject {
    func handle(_ event: HTTP2Event)
    /// Starts a request. It must set `stream.handler` before it sends anything, or reset the stream.
    func open(_ stream: HTTP2Stream, _ fields: HPACKHeaders)
}

/// Receives the request body of one stream.
package protocol HTTP2StreamHandler: AnyObject {
    func received(_ bytes: ByteBuffer)
    /// Called once, when the request is complete, unless the stream closes earlier.
    func inputEnded()
    /// While this is false, the client's window is not refilled. `HTTP2Stream.resumeInput` refills it later.
    var wantsInput: Bool { get }
    /// Called when `HTTP2Stream.waitingBytes` has become smaller. It must not write to any stream.
    func sentWaitingBytes()
    /// Called exactly once, when the stream has ended for any reason.
    func closed()
}

/// The producer of a response body. It learns when its bytes no longer take memory in the connection.
package protocol HTTP2Sender: AnyObject {
    /// The socket has taken this many more bytes, or they were dropped because the stream has ended.
    func accepted(_ bytes: Int)
}
