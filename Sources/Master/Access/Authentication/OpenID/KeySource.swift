// Fetches the keys of an issuer over HTTPS: first the issuer's metadata (OpenID Connect Discovery 1.0 §4), then the set
// of keys that it names.
import API
import Logging
import NIOCore
import NetHTTP
import NetPKI
import Objects

struct KeySourceError: Error {
    let text: String
}

/// The interface to the issuer's server.
protocol KeySource: Sendable {
    func keys(of issuer: IssuerRules) async throws(KeySourceError) -> [WebKey]
}

struct HTTPKeySource: KeySource {
    private static let bytesMax = 1 << 20
    private static let timeout = TimeAmount.seconds(10)
    let http: HTTPClient
    let proxy: OutboundProxy

    init(proxy: OutboundProxy, group: any EventLoopGroup, logger: Logger) {
        self.proxy = proxy
        http = HTTPClient(configuration: HTTPClientConfiguration(), group: group, logger: logger)
    }

    func keys(of issuer: IssuerRules) async throws(KeySourceError) -> [WebKey] {
        let tls: ClientTLS
        do { tls = try ClientTLS(trustRootsPEM: issuer.authority.isEmpty ? nil : issuer.authority) } catch {
            throw KeySourceError(text: error.description)
        }
        let defaultDiscoveryURL = "\(IssuerRules.withoutTrailingSlashes(issuer.url))/.well-known/openid-configuration"
        let metadata = try await fetchJSON(issuer.discoveryURL.isEmpty ? defaultDiscoveryURL : issuer.discoveryURL, tls)
        let reportedIssuer = metadata[text: "issuer"]
        guard reportedIssuer == issuer.url else {
            throw KeySourceError(
                text: "oidc: issuer did not match the issuer returned by provider, expected \(Go.quote(issuer.url)) "
                    + "got \(Go.quote(reportedIssuer))")
        }
        let jwksURL = metadata[text: "jwks_uri"]
        guard !jwksURL.isEmpty else { throw KeySourceError(text: "provider did not return JWKS URL") }
        return WebKey.keys(try await fetchJSON(jwksURL, tls))
    }

    private func fetchJSON(_ url: String, _ tls: ClientTLS) async throws(KeySourceError) -> JSON {
        guard url.hasPrefix("https://") else { throw KeySourceError(text: "\(url) is not https") }
        let response: HTTPClientResponse
        do {
            var request = try HTTPClientRequest(url: url, headers: [("accept", "application/json")])
            request.endpoint = proxy.route(request.endpoint)
            request.tls = tls
            request.timeout = Self.timeout
            request.responseBytesMax = Self.bytesMax
            response = try await http.send(request)
        } catch {
            throw KeySourceError(text: "\(url): \(error)")
        }
        guard response.status == 200 else { throw KeySourceError(text: "\(url): status \(response.status)") }
        do { return try JSON.parse(Array(response.body.readableBytesView)) } catch {
            throw KeySourceError(text: "\(url): \(error.message)")
        }
    }
}
