// A webhook's URL, in the forms for error messages and for requests. No I/O.
import API
import Kinds
import NetHTTP
import NetPKI

package struct WebhookURL {
    /// The webhook's `clientConfig`: its URL or Service, and its CA bundle.
    let place: WebhookClientConfig
    let endpoint: HTTPEndpoint
    /// Path and query.
    let target: String
    /// `host:port`.
    let authority: String
    /// The whole URL, for error messages.
    private let text: String

    /// The URL of a webhook. `timeoutSeconds`, if given, is passed to it in the query.
    package init(_ place: WebhookClientConfig, timeoutSeconds: Int64? = nil) throws(WebhookFailure) {
        self.place = place
        let query = timeoutSeconds.map { "?timeout=\($0)s" } ?? ""
        if let service = place.service {
            endpoint = HTTPEndpoint(host: service.host, port: service.port, isSecure: true)
            target = Self.cleaned(service.path) + query
            authority = "\(service.host):\(service.port)"
            text = "https://\(authority)\(target)"
            return
        }
        guard let (endpoint, path) = HTTPEndpoint.parse(url: place.url), endpoint.isSecure else {
            throw WebhookFailure("Unparsable URL: \(place.url)")
        }
        self.endpoint = endpoint
        target = Self.cleaned(path) + query
        authority = endpoint.authority
        text = "https://\(endpoint.authority)\(target)"
    }

    /// The path as client-go sends it (`path.Join`). Envtest's URLs have `//`, which Go's servers would redirect.
    private static func cleaned(_ path: String) -> String {
        var segments: [Substring] = []
        for segment in path.split(byte: "/") where segment != "." {
            if segment == ".." { _ = segments.popLast() } else { segments.append(segment) }
        }
        return "/" + segments.joined(separator: "/")
    }

    func failure(_ reason: String) -> WebhookFailure { WebhookFailure("Post \(Go.quote(text)): \(reason)") }
}
