// Filters the headers of a proxied request and of its answer. Credentials for this API must never reach the server
// behind the proxy, and headers about one connection must not pass to the next (RFC 9110 §7.6.1). No I/O.
import API
import NIOHTTP1
import NetHTTP

enum ProxyHeaders {
    private static let ofConnection: Set<String> = [
        "connection", "keep-alive", "proxy-authenticate", "proxy-authorization", "proxy-connection", "te", "trailer",
        "transfer-encoding", "upgrade"
    ]
    /// Request headers that are not copied: credentials for the API server, which may also be in a WebSocket
    /// subprotocol, and `Expect`, which the API server has already answered.
    private static let ofThisServer: Set<String> = ["authorization", "expect", "sec-websocket-protocol"]
    /// The CORS headers, which are removed from responses: a proxied server must not set CORS rules for the API's
    /// origin.
    private static let ofOrigin: Set<String> = [
        "access-control-allow-credentials", "access-control-allow-headers", "access-control-allow-methods",
        "access-control-allow-origin"
    ]

    /// The headers for the server behind the proxy.
    static func forward(_ request: HTTPRequest) -> [(String, String)] {
        let named = Set(request.headers[canonicalForm: "connection"].map { $0.lowercased() })
        var headers: [(String, String)] = []
        var clients: [String] = []
        for (name, value) in request.headers {
            let lower = name.lowercased()
            if lower == "x-forwarded-for" { clients.append(value) }
            let isDropped =
                ofConnection.contains(lower) || ofThisServer.contains(lower) || named.contains(lower)
                || lower.hasPrefix("impersonate-") || lower.hasPrefix("x-remote-") || lower == "x-forwarded-for"
            if !isDropped { headers.append((lower, value)) }
        }
        headers.append(("x-forwarded-for", (clients + [request.remoteHost]).joined(separator: ", ")))
        guard let upgrade = request.isUpgrade else { return headers }
        headers += [("connection", "Upgrade"), ("upgrade", request.header("upgrade") ?? upgrade)]
        let protocols = WebSocketProtocols(request).offered
        if !protocols.isEmpty { headers.append(("sec-websocket-protocol", protocols.joined(separator: ", "))) }
        return headers
    }

    /// The headers for the client.
    static func back(_ headers: HTTPHeaders, isUpgrade: Bool = false) -> [(String, String)] {
        let named = Set(headers[canonicalForm: "connection"].map { $0.lowercased() })
        return headers.compactMap { name, value in
            let lower = name.lowercased()
            if isUpgrade { return (lower, value) }
            let isDropped = ofConnection.contains(lower) || ofOrigin.contains(lower) || named.contains(lower)
            return isDropped ? nil : (lower, value)
        }
    }
}
