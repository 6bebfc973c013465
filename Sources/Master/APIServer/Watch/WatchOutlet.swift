// The connection on which a watch sends its events: a streamed response, or a WebSocket with one event in each message.
// Browsers use the second, because it takes none of their few connections to a host.
import NIOCore
import NetHTTP
import Synchronization

enum WatchOutlet: Sendable {
    case response(HTTPResponseWriter)
    /// Protobuf goes into binary messages, without the length that precedes each event in a stream.
    case socket(WebSocketConnection, isProtobuf: Bool)

    /// Sends the head of the response, and calls `start` with the outlet, or with nil if the client has left before
    /// the handshake of its WebSocket.
    static func open(_ exchange: Exchange, isProtobuf: Bool, _ start: @escaping @Sendable (WatchOutlet?) -> Void) {
        let response = exchange.response
        let headers = exchange.headers(isProtobuf ? WatchFrame.contentType : "application/json")
        guard response.isWebSocketHandshake else {
            // Events pile up while the client pauses. It loses nothing by a cut, because it resumes at a revision.
            response.sendHead(status: 200, headers: headers, isPaced: false)
            return start(.response(response))
        }
        let isUpgraded = Atomic<Bool>(false)
        response.onClose { if !isUpgraded.load(ordering: .relaxed) { start(nil) } }
        // As in kube-apiserver, the subprotocol is confirmed and has no effect.
        let name: String? = WebSocketProtocols(exchange.request).offered.first
        response.upgradeToWebSocket(protocol: name, headers: headers) { socket in
            isUpgraded.store(true, ordering: .relaxed)
            socket.onMessage { _, _ in }
            start(.socket(socket, isProtobuf: isProtobuf))
        }
    }

    /// Whether one write may hold several events.
    var joinsEvents: Bool { if case .response = self { true } else { false } }

    var pendingBytes: Int {
        switch self {
        case .response(let response): response.pendingBytes
        case .socket(let socket, _): socket.pendingBytes
        }
    }

    var isWritable: Bool {
        switch self {
        case .response(let response): response.isWritable
        case .socket(let socket, _): socket.isWritable
        }
    }

    var isFinished: Bool {
        switch self {
        case .response(let response): response.isFinished
        case .socket(let socket, _): socket.isClosed
        }
    }

    func write(_ events: ByteBuffer, batch: ResponseBatch? = nil) {
        switch self {
        case .response(let response): response.write(events, batch: batch)
        case .socket(let socket, isProtobuf: false): socket.send(utf8: events)
        case .socket(let socket, isProtobuf: true):
            var message = events
            message.moveReaderIndex(forwardBy: WatchFrame.lengthBytes)
            socket.send(binary: message)
        }
    }

    /// Ends the stream after what was written.
    func end() {
        switch self {
        case .response(let response): response.end()
        case .socket(let socket, _): socket.close()
        }
    }

    /// Ends the stream at once.
    func reset() {
        switch self {
        case .response(let response): response.reset()
        case .socket(let socket, _): socket.abort()
        }
    }

    func onWritable(_ callback: @escaping @Sendable () -> Void) {
        switch self {
        case .response(let response): response.onWritable(callback)
        case .socket(let socket, _): socket.onWritable(callback)
        }
    }

    /// Calls `callback` once nothing more can be written.
    func onClose(_ callback: @escaping @Sendable () -> Void) {
        switch self {
        case .response(let response): response.onClose(callback)
        case .socket(let socket, _): socket.onClose { _ in callback() }
        }
    }

    /// Calls `callback` once the client has taken everything, or is gone.
    func onSent(_ callback: @escaping @Sendable () -> Void) {
        if case .response(let response) = self { response.onSent(callback) } else { onClose(callback) }
    }
}
