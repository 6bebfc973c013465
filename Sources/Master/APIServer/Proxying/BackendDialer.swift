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
    static let answerTime = TimeAmount.hours(24)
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
            headers: backend.headers, body: exchange.request.body, timeout: Self.answerTime)
        request.bodyStream = exchange.request.bodyStream
        if backend.endpoint.isSecure {
            do { request.tls = try backend.tls ?? podTLS.get() } catch { throw Status.internalError("\(error)") }
        }
        if exchange.request.isUpgrade != nil { return try await upgrade(exchange, request) }
        let answer = try await open(exchange, request)
        await relay(answer, to: exchange, backend.links)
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
        case .success(let answer): return answer
        case .failure(let error): throw Self.unreachable(error)
        }
    }

    static func unreachable(_ error: HTTPClientError) -> StatusError {
        Status.serviceUnavailable("error trying to reach service: \(error)")
    }

    private func relay(_ answer: HTTPClientStream, to exchange: Exchange, _ links: ProxyLinks?) async {
        exchange.response.onClose { answer.body.cancel() }
        let ended = exchange.observer.streams(exchange, status: answer.status)
        defer { ended() }
        var headers = ProxyHeaders.back(answer.headers)
        var page = links.flatMap { PageRewriter(answer, $0) }
        if let links, let at = headers.firstIndex(where: { $0.0 == "location" }) {
            headers[at].1 = links.rewritten(headers[at].1)
            page = nil
        }
        if page != nil { headers.removeAll { ["content-length", "content-encoding"].contains($0.0) } }
        if !headers.contains(where: { $0.0 == "audit-id" }) { headers.append(("audit-id", exchange.auditID)) }
        if !headers.contains(where: { $0.0 == "cache-control" }) {
            headers.append(("cache-control", "no-cache, private"))
        }
        exchange.response.sendHead(status: answer.status, headers: headers)
        do {
            while let piece = try await answer.body.next() {
                guard page != nil else {
                    await exchange.response.take(piece)
                    continue
                }
                page?.add(piece)
                while let part = try page?.next() { await exchange.response.take(part) }
            }
            if let rest = page?.finish() { exchange.response.write(rest) }
            exchange.response.end()
        } catch {
            exchange.response.reset()
        }
    }

    private func upgrade(_ exchange: Exchange, _ request: HTTPClientRequest) async throws(StatusError) {
        var asking = request
        asking.http1Only = true
        asking.responseBytesMax = Self.refusalBytesMax
        let answer: HTTPUpgradeResponse
        do { answer = try await http.upgrade(asking) } catch {
            throw Status.internalError("error dialing backend: \(error)")
        }
        if let backend = answer.connection {
            let ended = exchange.observer.streams(exchange)
            backend.onClose { ended() }
            let headers = ProxyHeaders.back(answer.headers, isUpgrade: true)
            return exchange.response.join(backend, status: 101, headers: headers)
        }
        guard answer.status >= 400 else {
            throw Status.internalError("invalid upgrade response: status code \(answer.status)")
        }
        exchange.observer.answered(exchange, status: answer.status, bytes: answer.body.readableBytes)
        let (headers, type) = (ProxyHeaders.back(answer.headers), answer.headers.first(name: "content-type") ?? "")
        exchange.recorded(answer.status, type, answer.body) { [response = exchange.response] in
            response.send(status: answer.status, headers: headers, body: answer.body)
        }
    }
}

extension HTTPResponseWriter {
    /// Writes, and returns when the client can take more.
    fileprivate func take(_ piece: ByteBuffer) async {
        write(piece)
        if !isWritable { await whenWritable() }
    }
}

/// The body of an HTML answer with rewritten links, piece by piece.
struct PageRewriter {
    private var rewriter: LinkRewriter
    private var inflater: Inflater?
    private var waiting: ByteBuffer?

    /// A rewriter for a response; nil if that is not HTML or has an unknown encoding.
    init?(_ answer: HTTPClientStream, _ links: ProxyLinks) {
        let type = answer.header("content-type")?.prefix { $0 != ";" } ?? ""
        guard type.drop(while: { $0 == " " }).prefix(while: { $0 != " " }).lowercased() == "text/html" else {
            return nil
        }
        switch answer.header("content-encoding") ?? "" {
        case "": inflater = nil
        case "gzip", "deflate":
            guard let made = Inflater() else { return nil }
            inflater = made
        default: return nil
        }
        rewriter = LinkRewriter(links)
    }

    mutating func add(_ bytes: ByteBuffer) {
        if let inflater { inflater.add(bytes) } else { waiting = bytes }
    }

    /// The next part; nil if more input is needed.
    mutating func next() throws(InflateError) -> ByteBuffer? {
        guard let plain = try inflater?.next() ?? waiting else { return nil }
        waiting = nil
        return ByteBuffer(bytes: rewriter.feed(plain.readableBytesView))
    }

    mutating func finish() -> ByteBuffer { ByteBuffer(bytes: rewriter.finish()) }
}
