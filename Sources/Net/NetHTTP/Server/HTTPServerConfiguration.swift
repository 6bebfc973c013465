// All settings and limits of an HTTP server. The caller passes them in; this module reads no flags, files or
// environment variables.
import NIOCore
import NetPKI

/// An error that the server answers by itself (malformed request, body too large, timeout).
package struct HTTPServerError: Sendable {
    package var status: Int
    /// One sentence for the client.
    package var message: String

    package init(status: Int, message: String) {
        self.status = status
        self.message = message
    }
}

/// A complete response: status, headers and the whole body.
package struct HTTPServerResponse: Sendable {
    package var status: Int
    package var headers: [(String, String)]
    package var body: ByteBuffer
    /// Whether the request was refused and certainly not executed. If the server is closing the connection, it then
    /// asks the client to retry on a new connection: with REFUSED_STREAM in HTTP/2, with `retry-after` in HTTP/1.1.
    package var isUnexecuted = false

    package init(status: Int, headers: [(String, String)], body: ByteBuffer) {
        self.status = status
        self.headers = headers
        self.body = body
    }
}

/// Settings of an `HTTPServer`.
package struct HTTPServerConfiguration: Sendable {
    package var host: String
    /// The port to listen on. With 0 the kernel chooses a free port, which `start` returns.
    package var port: Int
    /// The TLS settings; nil serves plain HTTP/1.1.
    package var tls: ServerTLS?
    /// The limit on one request body, unless the service streams it.
    package var requestBytesMax = 3 << 20
    /// The limit on the size of all headers of one request together.
    package var headerBytesMax = 1 << 20
    /// The limit on the number of headers of one HTTP/1.1 request.
    package var headerFieldsMax = 256
    /// A connection without a request for this long is closed.
    package var idleTimeout: TimeAmount = .minutes(5)
    /// The time limit for the TLS handshake, for the first request, and for each request head. After it, the connection
    /// is closed.
    package var headerTimeout: TimeAmount = .seconds(30)
    /// A request body that is not complete after this is answered with 408 and closed.
    package var bodyTimeout: TimeAmount = .seconds(60)
    /// The limit on the total size of request bodies in memory; a request that would exceed it gets 429. Each client
    /// gets a fair share.
    package var bodyBytesMax = 64 << 20
    /// A separate limit for the bodies that arrive before `HTTPService.admit` has identified their client.
    package var unadmittedBodyBytesMax = 4 << 20
    /// A client that reads nothing of its response for this long is disconnected, unless the response is paced.
    package var writeTimeout: TimeAmount = .seconds(60)
    /// The limit on the concurrent HTTP/2 streams of one connection.
    package var streamsMax = 1000
    /// The limit on the connections from one remote host. Local processes together have the same limit, and all remote
    /// hosts together twice that.
    package var connectionsMax = 10_000
    /// The limit on the HTTP/2 control frames (PING, SETTINGS, ...) of one connection in 30 seconds. Go clients send
    /// many.
    package var controlFramesMax = 100_000
    /// The number of unsent bytes above which `HTTPResponseWriter.isWritable` is false.
    package var writeHighWatermarkBytes = 64 << 10
    /// The limit on the bytes of a rejected body that are read and dropped, so that the client gets to read the error
    /// response.
    package var discardBytesMax = 64 << 20
    /// The chance that a request over HTTP/2 makes the server ask its client to reconnect.
    package var goAwayChance: Double = 0
    /// If set, it lists the connections that have left HTTP.
    package var upgraded: UpgradedConnections?
    /// The clock for checking the expiry of client certificates, in seconds since 1970.
    package var clock: @Sendable () -> Int64 = { wallClockSeconds() }
    /// Makes the response to requests that never reach the service (400, 408, 413, 429, 431).
    package var errorResponder: @Sendable (HTTPServerError) -> HTTPServerResponse = { error in
        HTTPServerResponse(
            status: error.status, headers: [("content-type", "text/plain; charset=utf-8")],
            body: ByteBuffer(string: error.message + "\n"))
    }

    package init(host: String, port: Int, tls: ServerTLS? = nil) {
        self.host = host
        self.port = port
        self.tls = tls
    }
}
