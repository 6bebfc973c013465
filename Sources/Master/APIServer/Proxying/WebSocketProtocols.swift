// The subprotocols that a WebSocket request offers. Browsers cannot set headers and send their bearer token as a
// subprotocol. The token must never reach a kubelet, nor be the chosen subprotocol of the answer. No I/O.
import API
import NetHTTP

struct WebSocketProtocols: Sendable {
    private static let bearerPrefix = "base64url.bearer.authorization.k8s.io."

    /// The subprotocols in the client's order of preference, without the one that carries the token.
    private(set) var offered: [String] = []
    /// The bearer token; nil if the request has none. A malformed token becomes empty, which every authenticator
    /// rejects.
    private(set) var token: String?

    init(_ request: HTTPRequest) {
        guard request.upgradeProtocol == "websocket" else { return }
        for name in WebSocketHandshake.offered(request) {
            if name.hasPrefix(Self.bearerPrefix) {
                // A second token makes the credentials invalid.
                token = token == nil ? Self.decoded(name.dropFirst(Self.bearerPrefix.count)) : ""
            } else {
                offered.append(name)
            }
        }
        // Invalidates the token if it is the only subprotocol, because the response must select one and must not echo
        // the token.
        if offered.isEmpty && token != nil { token = "" }
    }

    /// Decodes unpadded base64url; "" if the text is invalid.
    private static func decoded(_ text: Substring) -> String {
        let base64 = text.map { $0 == "-" ? "+" : $0 == "_" ? "/" : $0 }
        let padded = String(base64) + String(repeating: "=", count: (4 - base64.count % 4) % 4)
        return Base64.bytes(padded).flatMap { String(validating: $0, as: UTF8.self) } ?? ""
    }

    /// The first offered subprotocol that is in `supported`; "" for a client that offers none.
    func choose(_ supported: [String]) -> String? {
        offered.isEmpty ? (supported.contains("") ? "" : nil) : offered.first { supported.contains($0) }
    }
}
