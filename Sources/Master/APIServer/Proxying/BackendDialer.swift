// The reverse proxy to servers behind the API server: kubelets, pods, Services and aggregated APIs. Bodies are streamed
// in both directions with backpressure, and upgraded connections are spliced. It must never buffer a whole body.
import API
import Logging
import NIOCore
import NIOHTTP1
import NetHTTP
import NetPKI

/// A request on its way to another server.
struct BackendRequest: Sendable {
    var endpoint: HTTPEndpoint
    /// The TLS settings for the backend; nil selects those for pods.
    var tls: ClientTLS?
    /// Path and query, percent-encoded.
    var target: String
    var headers: [(String, String)]
    /// Rewrites the links in the answer. If nil, they stay as they are.
    var links: ProxyLinks?
}

struct BackendDialer: Sendable {
    /// How long to wait for the backend's response headers. Clients set their own timeouts; this one only ends
    /// forgotten requests.
    static let responseTimeout = TimeAmount.hours(24)
    /// The limit on the connections to one server. Many clients may hold long responses of one pod.
    static let connectionsMax = 4096
    /// The size limit of the answer to a refused upgrade.
    static let refusalBytesMax = 1 << 20

    let http: HTTPClient
    /// The TLS settings for pods. As in kube-apiserver, their certificates are not verified: the master cannot know
    /// which names they have.
    private let podTLS: Result<ClientTLS, PKIError>

    init(group: any EventLoopGroup, logger: Logger) {
        var settings = HTTPClientConfiguration()
        settings.userAgent = "tern-apiserver"
        settings.connectionsPerHostMax = Self.connectionsMax
        http = HTTPClient(configuration: settings, group: group, logger: logger)
        do { podTLS = .success(try ClientTLS(trustRootsPEM: nil, skipsVerification: true)) } catch {
            podTLS = .failure(error)
        }
    }

    /// Sends the exchange's request to a backend and its answer to the client.
    func forward(_ exchange: Exchange, to backend: BackendRequest) async throws(StatusError) {
        var request = HTTPClientRequest(
            method: exchange.request.method, endpoint: backend.endpoint, target: backend.target,
            headers: backend.headers, body: exchange.request.body, timeout: Self.responseTimeout)
        request.bodyStream = exchange.request.bodyStream
        if backend.endpoint.isSecure {
            do { request.tls = try backend.tls ?? podTLS.get() } catch { throw Status.internalError("\(error)") }
        }
        if exchange.request.upgradeProtocol != nil { return try await upgrade(exchange, request) }
        let backendResponse = try await open(exchange, request)
        await relay(backendResponse, to: exchange, backend.links)
    }

    /// Waits for the head of the answer, and stops waiting when the client disconnects.
    private func open(
        _ exchange: Exchange, _ request: HTTPClientRequest
    ) async throws(StatusError) -> HTTPClientStream {
        let http = http
        let task = Task { () -> Result<HTTPClientStream, HTTPClientError> in
            do throws(HTTPClientError) { return .success(try await http.stream(request)) } catch {
                return .failure(error)
            }
        }
        exchange.response.onClose { task.cancel() }
        switch await task.value {
        case .success(let backendResponse): return backendResponse
        case .failure(let error): throw Self.unreachable(error)
        }
    }

    static func unreachable(_ error: HTTPClientError) -> StatusError {
        Status.serviceUnavailable("error trying to reach service: \(error)")
    }

    private func relay(_ backendResponse: HTTPClientStream, to exchange: Exchange, _ links: ProxyLinks?) async {
        exchange.response.onClose { backendResponse.body.cancel() }
        let recordEnd = exchange.observer.streamStarted(exchange, status: backendResponse.status)
        defer { recordEnd() }
        var headers = ProxyHeaders.forClient(backendResponse.headers) + Exchange.warningHeaders(exchange.warnings)
        var pageRewriter = links.flatMap { PageRewriter(backendResponse, $0) }
        // In a redirect only the `Location` is rewritten, not the body.
        if let links, let index = headers.firstIndex(where: { $0.0 == "location" }) {
            headers[index].1 = links.rewritten(headers[index].1)
            pageRewriter = nil
        }
        if pageRewriter != nil { headers.removeAll { ["content-length", "content-encoding"].contains($0.0) } }
        if !headers.contains(where: { $0.0 == "audit-id" }) { headers.append(("audit-id", exchange.auditID)) }
        if !headers.contains(where: { $0.0 == "cache-control" }) {
            headers.append(("cache-control", "no-cache, private"))
        }
        exchange.response.sendHead(status: backendResponse.status, headers: headers)
        do {
            while let chunk = try await backendResponse.body.next() {
                guard pageRewriter != nil else {
                    await exchange.response.writeWithBackpressure(chunk)
                    continue
                }
                pageRewriter?.add(chunk)
                while let part = try pageRewriter?.next() { await exchange.response.writeWithBackpressure(part) }
            }
            if let tail = pageRewriter?.finish() { exchange.response.write(tail) }
            exchange.response.end()
        } catch {
            exchange.response.reset()
        }
    }

    /// Passes on an upgrade request. Joins the two connections if the backend accepts it, and relays its error
    /// otherwise.
    private func upgrade(_ exchange: Exchange, _ request: HTTPClientRequest) async throws(StatusError) {
        var upgradeRequest = request
        upgradeRequest.http1Only = true
        upgradeRequest.responseBytesMax = Self.refusalBytesMax
        let backendResponse: HTTPUpgradeResponse
        do { backendResponse = try await http.upgrade(upgradeRequest) } catch {
            throw Status.internalError("error dialing backend: \(error)")
        }
        // There is a connection only if the backend has accepted the upgrade.
        if let backend = backendResponse.connection {
            let recordEnd = exchange.observer.streamStarted(exchange)
            backend.onClose { recordEnd() }
            let headers = ProxyHeaders.forClient(backendResponse.headers, isUpgrade: true)
            return exchange.response.join(backend, status: 101, headers: headers)
        }
        guard backendResponse.status >= 400 else {
            throw Status.internalError("invalid upgrade response: status code \(backendResponse.status)")
        }
        exchange.observer.answered(exchange, status: backendResponse.status, bytes: backendResponse.body.readableBytes)
        let (headers, type) = (
            ProxyHeaders.forClient(backendResponse.headers), backendResponse.headers.first(name: "content-type") ?? ""
        )
        // Sends the response as soon as the audit log allows it.
        exchange.recorded(backendResponse.status, type, backendResponse.body) { [response = exchange.response] in
            response.send(status: backendResponse.status, headers: headers, body: backendResponse.body)
        }
    }
}

extension HTTPResponseWriter {
    /// Writes, and returns when the client can take more.
    fileprivate func writeWithBackpressure(_ chunk: ByteBuffer) async {
        write(chunk)
        if !isWritable { await whenWritable() }
    }
}

/// The body of an HTML answer with rewritten links, piece by piece.
struct PageRewriter {
    private var rewriter: LinkRewriter
    private var inflater: Inflater?
    private var pendingInput: ByteBuffer?

    /// A rewriter for a response; nil if that is not HTML or has an unknown encoding.
    init?(_ backendResponse: HTTPClientStream, _ links: ProxyLinks) {
        let type = backendResponse.header("content-type")?.prefix { $0 != ";" } ?? ""
        guard type.drop(while: { $0 == " " }).prefix(while: { $0 != " " }).lowercased() == "text/html" else {
            return nil
        }
        switch backendResponse.header("content-encoding") ?? "" {
        case "": inflater = nil
        case "gzip", "deflate":
            guard let newInflater = Inflater() else { return nil }
            inflater = newInflater
        default: return nil
        }
        rewriter = LinkRewriter(links)
    }

    mutating func add(_ bytes: ByteBuffer) {
        if let inflater { inflater.add(bytes) } else { pendingInput = bytes }
    }

    /// The next part; nil if more input is needed.
    mutating func next() throws(InflateError) -> ByteBuffer? {
        guard let plain = try inflater?.next() ?? pendingInput else { return nil }
        pendingInput = nil
        return ByteBuffer(bytes: rewriter.feed(plain.readableBytesView))
    }

    mutating func finish() -> ByteBuffer { ByteBuffer(bytes: rewriter.finish()) }
}
