// Filters the headers of a proxied request and of its answer. Credentials for this API must never reach the server
// behind the proxy, and headers about one connection must not pass to the next (RFC 9110 §7.6.1). No I/O.
import API
import NIOHTTP1
import NetHTTP

enum ProxyHeaders {
    private static let hopByHopHeaders: Set<String> = [
        "connection", "keep-alive", "proxy-authenticate", "proxy-authorization", "proxy-connection", "te", "trailer",
        "transfer-encoding", "upgrade"
    ]
    /// Request headers that are not copied: credentials for the API server, which may also be in a WebSocket
    /// subprotocol, and `Expect`, which the API server has already answered.
    private static let apiServerHeaders: Set<String> = ["authorization", "expect", "sec-websocket-protocol"]
    /// The CORS headers, which are removed from responses: a proxied server must not set CORS rules for the API's
    /// origin.
    private static let corsHeaders: Set<String> = [
        "access-control-allow-credentials", "access-control-allow-headers", "access-control-allow-methods",
        "access-control-allow-origin"
    ]

    /// The headers for the server behind the proxy.
    static func forBackend(_ request: HTTPRequest) -> [(String, String)] {
        let listedInConnection = Set(request.headers[canonicalForm: "connection"].map { $0.lowercased() })
        var headers: [(String, String)] = []
        var forwardedFor: [String] = []
        for (name, value) in request.headers {
            let key = name.lowercased()
            if key == "x-forwarded-for" { forwardedFor.append(value) }
            let isDropped =
                hopByHopHeaders.contains(key) || apiServerHeaders.contains(key) || listedInConnection.contains(key)
                || key.hasPrefix("impersonate-") || key.hasPrefix("x-remote-") || key == "x-forwarded-for"
            if !isDropped { headers.append((key, value)) }
        }
        headers.append(("x-forwarded-for", (forwardedFor + [request.remoteHost]).joined(separator: ", ")))
        guard let upgrade = request.upgradeProtocol else { return headers }
        headers += [("connection", "Upgrade"), ("upgrade", request.header("upgrade") ?? upgrade)]
        let protocols = WebSocketProtocols(request).offered
        if !protocols.isEmpty { headers.append(("sec-websocket-protocol", protocols.joined(separator: ", "))) }
        return headers
    }

    /// The headers for the client.
    static func forClient(_ headers: HTTPHeaders, isUpgrade: Bool = false) -> [(String, String)] {
        let listedInConnection = Set(headers[canonicalForm: "connection"].map { $0.lowercased() })
        return headers.compactMap { name, value in
            let key = name.lowercased()
            if isUpgrade { return (key, value) }
            let isDropped =
                hopByHopHeaders.contains(key) || corsHeaders.contains(key) || listedInConnection.contains(key)
            return isDropped ? nil : (key, value)
        }
    }
}
