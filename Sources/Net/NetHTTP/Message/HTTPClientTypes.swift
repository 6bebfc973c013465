// The public value types of the HTTP client: settings, request, response and errors. None of them holds a connection.
import NIOCore
import NIOHTTP1
import NetPKI

/// Why a call failed. `.closed` means that the server may have seen the request; `.connect` and `.tls` that it has not.
package enum HTTPClientError: Error, Equatable, CustomStringConvertible {
    /// No connection could be made (refused, unreachable, unknown name). `errno` is the system's error, if any.
    case connect(String, errno: Int32? = nil)
    case tls(String)
    /// The deadline passed.
    case timeout(String)
    /// The connection was lost after the request was (perhaps) sent.
    case closed(String)
    /// The peer broke the protocol.
    case malformed(String)
    /// The response body is above the caller's limit.
    case tooLarge(Int)
    /// An upgrade was answered with another status.
    case refused(status: Int, body: String)
    case invalidRequest(String)
    /// Too many calls wait for a connection.
    case busy
    case shutdown

    package var description: String {
        switch self {
        case .connect(let reason, _): "connect: \(reason)"
        case .tls(let reason): "TLS: \(reason)"
        case .timeout(let what): "timeout: \(what)"
        case .closed(let reason): "connection closed: \(reason)"
        case .malformed(let reason): "malformed response: \(reason)"
        case .tooLarge(let bytes): "response above \(bytes) bytes"
        case .refused(let status, let body): "refused with status \(status): \(body)"
        case .invalidRequest(let reason): "invalid request: \(reason)"
        case .busy: "too many requests wait for a connection"
        case .shutdown: "the client was shut down"
        }
    }

    /// Whether the server certainly has not acted on the request.
    package var isSafeToRepeat: Bool {
        switch self {
        case .connect, .tls, .busy, .invalidRequest: true
        default: false
        }
    }
}

/// Settings of an `HTTPClient`.
package struct HTTPClientConfiguration: Sendable {
    /// The default TLS settings. If nil, `https` URLs are refused unless the request has its own.
    package var tls: ClientTLS?
    /// Called for each request that has no `Authorization` header; nil sends none.
    package var bearerToken: (@Sendable () -> String?)?
    package var userAgent = "tern"
    package var connectTimeout: TimeAmount = .seconds(5)
    /// The time limit for the response head, unless the request has its own.
    package var responseTimeout: TimeAmount = .seconds(60)
    /// The interval of HTTP/2 PINGs while streams are open. A dead peer is detected within this interval plus
    /// `pingTimeout`.
    package var pingInterval: TimeAmount = .seconds(5)
    package var pingTimeout: TimeAmount = .seconds(5)
    /// An unused connection is closed after this.
    package var idleTimeout: TimeAmount = .seconds(90)
    /// The limit on the connections to one host, including those that are being opened.
    package var connectionsPerHostMax = 64
    /// The limit on the calls that wait for a connection to one host.
    package var waitersPerHostMax = 4096
    package var streamsPerConnectionMax = 256
    /// The limit on the body bytes of one response that wait for their reader. Above it, reading stops.
    package var bodyBufferBytesMax = 256 << 10
    /// The limit on a body that `HTTPClient.send` reads whole. Streamed responses have none.
    package var responseBytesMax = 64 << 20
    package var headerBytesMax = 1 << 20

    package init(tls: ClientTLS? = nil) { self.tls = tls }
}

/// Where a request goes.
package struct HTTPEndpoint: Sendable, Hashable {
    package var host: String
    package var port: Int
    package var isSecure: Bool
    /// Dial this Unix socket instead of `host:port`.
    package var unixPath: String?
    /// The address to dial instead of `host:port`, which are then used only for the Host header and the certificate
    /// check.
    package var via: HTTPRoute?
    /// Further routes to servers of the same name. The client tries them if `via` gives no connection.
    package var fallbacks: [HTTPRoute] = []
    /// Whether the servers are probably dead. The client then waits only briefly for a connection, and does not try a
    /// route again that has failed recently.
    package var isDoubtful: Bool = false

    package init(host: String, port: Int, isSecure: Bool, unixPath: String? = nil, via: HTTPRoute? = nil) {
        self.host = host
        self.port = port
        self.isSecure = isSecure
        self.unixPath = unixPath
        self.via = via
    }

    /// Where the TCP connection goes.
    var dialAddress: (host: String, port: Int) {
        if let relay = via?.relay { return (relay.host, relay.port) }
        return (via?.host ?? host, via?.port ?? port)
    }

    /// The HTTP proxy in use, as `host:port`; nil if there is none.
    package var proxy: String? {
        guard let relay = via?.relay, relay.tls == nil else { return nil }
        return HTTPRoute(host: relay.host, port: relay.port).authority
    }

    /// `host:port` as the Host header wants it (without the default port).
    package var authority: String {
        let name = host.utf8.contains(UInt8(ascii: ":")) ? "[\(host)]" : host
        return port == (isSecure ? 443 : 80) ? name : "\(name):\(port)"
    }

    /// Splits `scheme://host[:port]/target`. nil for anything else.
    package static func parse(url: String) -> (endpoint: HTTPEndpoint, target: String)? {
        guard let colon = url.utf8.firstIndex(of: UInt8(ascii: ":")) else { return nil }
        let scheme = url[..<colon].lowercased()
        guard ["http", "https", "ws", "wss"].contains(scheme), url[colon...].hasPrefix("://") else { return nil }
        let rest = url[colon...].dropFirst(3)
        let end = rest.utf8.firstIndex { $0 == UInt8(ascii: "/") || $0 == UInt8(ascii: "?") } ?? rest.endIndex
        let isSecure = scheme == "https" || scheme == "wss"
        guard let (host, port) = splitAuthority(String(rest[..<end])) else { return nil }
        var target = String(rest[end...])
        if !target.hasPrefix("/") { target = "/" + target }
        return (HTTPEndpoint(host: host, port: port ?? (isSecure ? 443 : 80), isSecure: isSecure), target)
    }
}

/// Splits `host`, `host:port`, `[v6]`, `[v6]:port`. nil when empty or the port is not a number.
package func splitAuthority(_ text: String) -> (host: String, port: Int?)? {
    var host = text[...]
    var port: Substring?
    if text.hasPrefix("[") {
        guard let end = text.firstIndex(of: "]") else { return nil }
        host = text[text.index(after: text.startIndex)..<end]
        let rest = text[text.index(after: end)...]
        if rest.hasPrefix(":") { port = rest.dropFirst() } else if !rest.isEmpty { return nil }
    } else if let colon = text.lastIndex(of: ":") {
        host = text[..<colon]
        port = text[text.index(after: colon)...]
    }
    guard !host.isEmpty else { return nil }
    guard let port else { return (String(host), nil) }
    guard let number = Int(port), (0...65535).contains(number) else { return nil }
    return (String(host), number)
}

/// One request of a client.
package struct HTTPClientRequest: Sendable {
    package var method: String
    package var endpoint: HTTPEndpoint
    /// Path and query as they go on the wire.
    package var target: String
    package var headers: [(String, String)]
    package var body: ByteBuffer
    /// Sent instead of `body`, as it arrives; such a request is not tried again once its body has begun. Without a
    /// `content-length` among the headers it goes in chunks.
    package var bodyStream: HTTPBodyStream?
    /// Overrides the client's TLS.
    package var tls: ClientTLS?
    /// Time for the whole call (`send`) or until the response head (`stream`); nil takes the client's
    /// `responseTimeout`.
    package var timeout: TimeAmount?
    /// Overrides the client's `responseBytesMax`.
    package var responseBytesMax: Int?
    /// Uses HTTP/1.1 even where HTTP/2 is offered.
    package var http1Only = false

    package init(
        method: String, endpoint: HTTPEndpoint, target: String, headers: [(String, String)] = [],
        body: ByteBuffer = ByteBuffer(),
        tls: ClientTLS? = nil, timeout: TimeAmount? = nil
    ) {
        self.method = method
        self.endpoint = endpoint
        self.target = target
        self.headers = headers
        self.body = body
        self.tls = tls
        self.timeout = timeout
    }

    /// A request for an absolute URL. Throws if `url` is not one.
    package init(
        method: String = "GET", url: String, headers: [(String, String)] = [], body: ByteBuffer = ByteBuffer(),
        timeout: TimeAmount? = nil
    ) throws(HTTPClientError) {
        guard let (endpoint, target) = HTTPEndpoint.parse(url: url) else { throw .invalidRequest("not a URL: \(url)") }
        self.init(method: method, endpoint: endpoint, target: target, headers: headers, body: body, timeout: timeout)
    }
}

/// A whole response.
package struct HTTPClientResponse: Sendable {
    package var status: Int
    package var headers: HTTPHeaders
    package var body: ByteBuffer
    /// The major HTTP version: 1 or 2.
    package var version: Int

    package func header(_ name: String) -> String? { headers.first(name: name) }
}

/// A response whose body is still arriving.
package struct HTTPClientStream: Sendable {
    package var status: Int
    package var headers: HTTPHeaders
    /// The major HTTP version: 1 or 2.
    package var version: Int
    /// The chunks as they arrive. Reading from the server pauses while they are not consumed. Dropping or cancelling it
    /// ends the request.
    package var body: HTTPBodyStream

    package func header(_ name: String) -> String? { headers.first(name: name) }
}

/// The response to an upgrade: `connection` is set if the server accepted it; otherwise `body` has its error.
package struct HTTPUpgradeResponse: Sendable {
    package var status: Int
    package var headers: HTTPHeaders
    package var connection: RawConnection?
    package var body: ByteBuffer
}
