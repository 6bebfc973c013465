// The HTTPS client for admission and conversion webhooks: posts a review and parses the JSON response. Verifies the
// server's certificate with the configuration's CA bundle, or with the system's trust store if it has none. Messages
// follow those of upstream's client.
import API
import Access
import Glibc
import KVCore
import Kinds
import Logging
import NIOCore
import NIOHTTP1
import NetHTTP
import NetPKI
import Synchronization

package final class WebhookClient: Sendable {
    /// The keys of `OriginalCluster`, which a restore writes into the store of a copy.
    private static let copyKeys: [Key] = [Key("/tern/restore/original"), Key("/tern/restore/no-webhooks")]

    private let http: HTTPClient
    private let services: any ServiceResolver
    private let proxy: OutboundProxy
    private let tlsCache = TLSSettingsCache()

    /// `services` finds the servers of Services; `proxy` is for webhooks with a URL.
    package init(group: any EventLoopGroup, services: any ServiceResolver, proxy: OutboundProxy, logger: Logger) {
        var settings = HTTPClientConfiguration()
        settings.userAgent = "kube-apiserver-admission"
        settings.connectionsPerHostMax = 256
        settings.connectTimeout = .seconds(30)
        http = HTTPClient(configuration: settings, group: group, logger: logger)
        self.services = services
        self.proxy = proxy
    }

    /// Posts a review and returns the parsed response. A response larger than `answerBytesMax` is an error.
    package func post(
        _ body: ByteBuffer, to url: WebhookURL, answerBytesMax: Int, timeout: TimeAmount, _ view: KVView
    ) async throws(WebhookFailure) -> JSON {
        var request = HTTPClientRequest(
            method: "POST", endpoint: try endpoint(url, view), target: url.target,
            headers: [
                ("host", url.authority), ("content-type", "application/json"), ("accept", "application/json, */*")
            ], body: body, timeout: timeout)
        request.http1Only = true
        request.responseBytesMax = answerBytesMax
        do throws(PKIError) {
            request.tls = try tlsCache.tls(url.place.authorities, serverName: url.place.service?.host)
        } catch {
            throw url.failure("unable to load root certificates: \(error)")
        }
        let response: HTTPClientResponse
        do throws(HTTPClientError) { response = try await http.send(request) } catch {
            throw url.failure(Self.describe(error, request.endpoint))
        }
        return try Self.json(response)
    }

    private func endpoint(_ url: WebhookURL, _ view: KVView) throws(WebhookFailure) -> HTTPEndpoint {
        guard let service = url.place.service else {
            if Self.copyKeys.allSatisfy({ view.get($0) != nil }) {
                throw url.failure(
                    "this cluster is a restored copy, which calls no webhook by URL. If its original is gone, run "
                        + "'tern restore --original-is-gone' on its master")
            }
            return proxy.route(url.endpoint)
        }
        do throws(StatusError) {
            return try services.endpoint(
                namespace: service.namespace, name: service.name, port: service.port, view: view)
        } catch {
            throw url.failure(error.message)
        }
    }

    /// Describes an error in the words of Go's HTTP client.
    private static func describe(_ error: HTTPClientError, _ endpoint: HTTPEndpoint) -> String {
        switch error {
        case .timeout: "context deadline exceeded"
        case .connect(_, errno: ECONNREFUSED) where endpoint.proxy == nil:
            "dial tcp \(endpoint.host):\(endpoint.port): connect: connection refused"
        case .connect(let reason, _): "dial tcp: \(reason)"
        case .tls(let reason): "tls: \(reason)"
        case .closed: "EOF"
        default: error.description
        }
    }

    private static func json(_ response: HTTPClientResponse) throws(WebhookFailure) -> JSON {
        let bytes = Array(response.body.readableBytesView)
        guard (200..<300).contains(response.status) else { throw statusFailure(response.status, bytes) }
        do throws(JSONError) { return try JSON.parse(bytes) } catch {
            throw WebhookFailure("couldn't get version/kind; json parse error: \(error.message)")
        }
    }

    private static func statusFailure(_ status: Int, _ body: [UInt8]) -> WebhookFailure {
        do throws(JSONError) {
            let json = try JSON.parse(body)
            if json.kind == "Status", let message = json["message"]?.string { return WebhookFailure(message) }
        } catch {
            // The body is not a Status object, so derive the message from the HTTP status code.
            return WebhookFailure(genericMessage(status, body))
        }
        return WebhookFailure(genericMessage(status, body))
    }

    private static func genericMessage(_ status: Int, _ body: [UInt8]) -> String {
        switch status {
        case 400: "the server rejected our request for an unknown reason"
        case 401: "the server has asked for the client to provide credentials"
        case 404: "the server could not find the requested resource"
        case 500:
            "an error on the server (\(Go.quote(String(decoding: body.prefix(1024), as: UTF8.self)))) has prevented "
                + "the request from succeeding"
        case 503: "the server is currently unable to handle the request"
        default: "the server responded with the status code \(status) but did not return more details"
        }
    }
}

/// Caches TLS settings by CA bundle and server name. Calls share connections only if they use the same settings object.
private final class TLSSettingsCache: Sendable {
    private struct Key: Hashable {
        var authorities: String?
        var serverName: String?
    }
    private static let countMax = 200
    private let cache = Mutex<[Key: ClientTLS]>([:])

    func tls(_ authorities: String?, serverName: String?) throws(PKIError) -> ClientTLS {
        let key = Key(authorities: authorities, serverName: serverName)
        if let cached = cache.withLock({ $0[key] }) { return cached }
        let created = try ClientTLS(trustRootsPEM: authorities, serverName: serverName, alpn: ["http/1.1"])
        return cache.withLock { cache in
            if let other = cache[key] { return other }
            if cache.count >= Self.countMax { cache = [:] }
            cache[key] = created
            return created
        }
    }
}
