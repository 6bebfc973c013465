// The subprotocols that a WebSocket request offers. Browsers cannot set headers and send their bearer token as a
// subprotocol. The token must never reach a kubelet, nor be the chosen subprotocol of the answer. No I/O.
import API
import NIOCore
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

/// Encodes the bytes of several channels into the messages of one WebSocket: the channel's number, then the bytes,
/// either unchanged or as text (a digit, then base64).
struct ChannelCodec: Sendable {
    let isText: Bool

    init(_ name: String) { isText = name.contains("base64.") }

    /// Splits a message into its channel and data; nil if it is invalid.
    func decode(_ message: ByteBuffer) -> (channel: UInt8, bytes: ByteBuffer)? {
        var rest = message
        guard let first: UInt8 = rest.readInteger() else { return nil }
        if !isText { return (first, rest) }
        guard first >= UInt8(ascii: "0"), let bytes = Base64.bytes(String(buffer: rest)) else { return nil }
        return (first - UInt8(ascii: "0"), ByteBuffer(bytes: bytes))
    }

    func send(_ bytes: ByteBuffer, on channel: UInt8, to socket: WebSocketConnection) {
        if isText {
            let digit = Character(Unicode.Scalar(UInt8(ascii: "0") &+ channel))
            return socket.send(text: "\(digit)" + Base64.encode(bytes.readableBytesView))
        }
        var message = ByteBuffer()
        message.reserveCapacity(bytes.readableBytes + 1)
        message.writeInteger(channel)
        message.writeImmutableBuffer(bytes)
        socket.send(binary: message)
    }
}
