// An HTTP request as a service receives it, parsed and decoded. The type is the same for HTTP/1.1 and HTTP/2, so
// services know nothing of channels. It never carries an unverified client certificate.
import NIOCore
import NIOHTTP1
import NetPKI

/// A received request with its whole body.
package struct HTTPRequest: Sendable {
    /// `GET`, `POST`, ...
    package var method: String
    /// Raw path and query as received (for CONNECT: `host:port`).
    package var target: String
    /// Percent-decoded path.
    package var path: String
    /// Decoded query parameters in order.
    package var query: [(name: String, value: String)]
    package var headers: HTTPHeaders
    /// The body, of at most `HTTPServerConfiguration.requestBytesMax` bytes.
    package var body: ByteBuffer
    /// The body while it arrives, for a service that asked for it (`HTTPService.streamsBody`); `body` is empty then.
    package var bodyStream: HTTPBodyStream?
    /// The major HTTP version: 1 or 2.
    package var version: Int
    package var remoteAddress: String
    /// The verified leaf certificate; nil if the client presented none or it was refused.
    package var clientCertificate: ClientCertificate?
    /// Why the client's certificate was refused, if it was. The service should then answer 401.
    package var clientCertificateFailure: String?
    /// Whether the request came over TLS.
    package var isSecure: Bool
    /// The protocol that an HTTP/1.1 request asks to switch to, in lower case, such as `websocket`; otherwise nil.
    package var upgradeProtocol: String?
    /// The context that `HTTPService.admit` attached to the request before its body arrived.
    package var context: (any Sendable)?
    /// Charges the body's bytes to the server's budget for as long as a copy of the request exists.
    var reservation: BodyReservation?

    package init(
        method: String, target: String, path: String, query: [(name: String, value: String)] = [],
        headers: HTTPHeaders = HTTPHeaders(), body: ByteBuffer = ByteBuffer(), version: Int = 1,
        remoteAddress: String = "",
        clientCertificate: ClientCertificate? = nil, clientCertificateFailure: String? = nil, isSecure: Bool = false,
        upgradeProtocol: String? = nil
    ) {
        self.method = method
        self.target = target
        self.path = path
        self.query = query
        self.headers = headers
        self.body = body
        self.version = version
        self.remoteAddress = remoteAddress
        self.clientCertificate = clientCertificate
        self.clientCertificateFailure = clientCertificateFailure
        self.isSecure = isSecure
        self.upgradeProtocol = upgradeProtocol
    }

    /// The peer's address without its port and, for IPv6, without the brackets.
    package var remoteHost: String {
        let host = remoteAddress.lastIndex(of: ":").map { remoteAddress[..<$0] } ?? remoteAddress[...]
        return String(host.hasPrefix("[") ? host.dropFirst().dropLast() : host)
    }

    /// The first value of a query parameter.
    package func query(_ name: String) -> String? { query.first { $0.name == name }?.value }

    /// All values of a query parameter, in order.
    package func queryAll(_ name: String) -> [String] { query.filter { $0.name == name }.map(\.value) }

    /// The first value of a header, any case.
    package func header(_ name: String) -> String? { headers.first(name: name) }
}
