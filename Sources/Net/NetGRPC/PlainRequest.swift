// Non-gRPC requests on a gRPC port, such as `GET /health` or a JSON call, and the interface for responding to them.
// They arrive over HTTP/2 from this module's server, or over HTTP/1.1 from another server. These types hold no channel.
import NIOCore
import NetPKI

/// A request with its whole body.
package struct PlainRequest: Sendable {
    package var method: String
    /// Path and query as received.
    package var target: String
    /// The `Origin` header, by which a browser names the site whose page makes the request; nil if there is none.
    package var origin: String?
    /// The header `Authorization`.
    package var authorization: String?
    package var body: [UInt8]
    package var clientCertificate: ClientCertificate?
    package var response: any PlainResponse

    package init(
        method: String, target: String, origin: String? = nil, authorization: String? = nil, body: [UInt8] = [],
        clientCertificate: ClientCertificate? = nil, response: any PlainResponse
    ) {
        self.method = method
        self.target = target
        self.origin = origin
        self.authorization = authorization
        self.body = body
        self.clientCertificate = clientCertificate
        self.response = response
    }

    /// Sends the response. Call it once, from any thread.
    package func answer(_ answer: PlainAnswer) { response.send(answer) }
}

/// A whole answer to a `PlainRequest`.
package struct PlainAnswer: Sendable {
    package var status: Int
    package var contentType: String
    package var body: [UInt8]

    package init(status: Int, contentType: String = "text/plain; charset=utf-8", body: [UInt8]) {
        self.status = status
        self.contentType = contentType
        self.body = body
    }

    package init(status: Int, contentType: String = "text/plain; charset=utf-8", body: String) {
        self.init(status: status, contentType: contentType, body: Array(body.utf8))
    }
}

/// Answers one `PlainRequest`: at once with `send`, or in pieces with `begin`, `write` and `end`. Everything but `send`
/// is to be called on `eventLoop`.
package protocol PlainResponse: Sendable {
    var eventLoop: any EventLoop { get }
    /// Sends the response. May be called from any thread.
    func send(_ answer: PlainAnswer)
    func begin(status: Int, contentType: String)
    func write(_ bytes: [UInt8])
    func end()
    /// False while the client is not reading the data that was sent to it.
    var isWritable: Bool { get }
    /// Calls `callback` once on the event loop, as soon as the answer is writable or the client is gone.
    func onWritable(_ callback: @escaping @Sendable () -> Void)
    /// Calls `callback` exactly once on the event loop: when the answer is complete or the client is gone.
    func onClose(_ callback: @escaping @Sendable () -> Void)
}
