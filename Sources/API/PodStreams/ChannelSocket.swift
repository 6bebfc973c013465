// A WebSocket whose messages belong to numbered channels (`channel.k8s.io` and its variants): one byte names the
// channel. Clients that cannot send bytes use text instead: the character `0` + channel, then base64.
import API
import NIOCore
import NetHTTP

package struct ChannelSocket: Sendable {
    private static let firstChannelDigit = UInt8(ascii: "0")

    package let socket: WebSocketConnection
    let isText: Bool

    package init(socket: WebSocketConnection, isText: Bool) { (self.socket, self.isText) = (socket, isText) }

    package func send(_ bytes: ByteBuffer, on channel: UInt8) {
        if isText {
            return socket.send(
                text: String(UnicodeScalar(Self.firstChannelDigit &+ channel)) + Base64.encode(bytes.readableBytesView))
        }
        var message = ByteBuffer()
        message.reserveCapacity(bytes.readableBytes + 1)
        message.writeInteger(channel)
        message.writeImmutableBuffer(bytes)
        socket.send(binary: message)
    }

    /// Calls `handler` with each message's channel and bytes. Malformed messages are dropped.
    package func onMessage(_ handler: @escaping @Sendable (UInt8, ByteBuffer) -> Void) {
        socket.onMessage { [isText] message, _ in
            var rest = message
            guard let first: UInt8 = rest.readInteger() else { return }
            guard isText else { return handler(first, rest) }
            guard first >= Self.firstChannelDigit, let bytes = Base64.bytes(String(buffer: rest)) else { return }
            handler(first - Self.firstChannelDigit, ByteBuffer(bytes: bytes))
        }
    }
}
