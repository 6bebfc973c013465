// The client or server end of a WebSocket, on an upgraded HTTP connection. Safe from any thread; callbacks run on its
// event loop. Pings are answered here. Incoming messages wait until `onMessage` is set. It must never call `onClose`
// twice.
import NIOCore
import NIOHTTP1
import NetPKI
import Synchronization

/// The header values of the opening handshake (RFC 6455 §4).
package enum WebSocketHandshake {
    /// `Sec-WebSocket-Accept` for a `Sec-WebSocket-Key`.
    package static func accept(_ key: String) -> String { sha1Base64(key + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11") }

    package static func makeKey() -> String { randomBase64(bytes: 16) }

    /// The subprotocols that a request offers, best first.
    package static func offered(_ request: HTTPRequest) -> [String] {
        request.headers[canonicalForm: "sec-websocket-protocol"].map(String.init).filter { !$0.isEmpty }
    }
}

/// One open WebSocket.
package final class WebSocketConnection: Sendable {
    private struct State {
        var decoder: WebSocketDecoder
        var messageHandler: (@Sendable (ByteBuffer, _ isText: Bool) -> Void)?
        var closeCallbacks: [@Sendable (UInt16) -> Void] = []
        var closeCode = WebSocketCloseCode.connectionLost
        /// Whether either side has begun the closing handshake. `isClosed` means that the connection is gone.
        var isClosing = false
        var isClosed = false
    }

    /// The size limit of a received message. A larger one closes the connection with code 1009 (too big).
    package static let messageBytesMax = 4 << 20
    /// The close code for a stream that is incomplete because its source has failed.
    package static let internalError: UInt16 = 1011
    /// How long the peer has to answer our close frame.
    static let closeGrace = TimeAmount.seconds(5)

    package let selectedProtocol: String?
    package let eventLoop: any EventLoop
    private let raw: RawConnection
    private let role: WebSocketRole
    private let state: Mutex<State>

    init(_ raw: RawConnection, role: WebSocketRole, selectedProtocol: String?) {
        self.raw = raw
        self.role = role
        self.selectedProtocol = selectedProtocol
        eventLoop = raw.eventLoop
        state = Mutex(State(decoder: WebSocketDecoder(role: role, messageBytesMax: Self.messageBytesMax)))
        raw.onClose { self.connectionClosed() }
        raw.onInputClosed { raw.close() }
    }

    package func send(binary: ByteBuffer) { send(.binary, binary) }
    package func send(text: String) { send(.text, ByteBuffer(string: text)) }
    /// `utf8` must be valid UTF-8.
    package func send(utf8: ByteBuffer) { send(.text, utf8) }
    package func ping() { send(.ping, ByteBuffer()) }

    /// Begins the closing handshake, by default with 1000 (normal). Without a reply in `closeGrace`, it disconnects
    /// as soon as the peer has everything.
    package func close(code: UInt16 = 1000) {
        let isFirstCall = state.withLock { state -> Bool in
            defer { state.isClosing = true }
            if !state.isClosing { state.closeCode = code }
            return !state.isClosing
        }
        guard isFirstCall else { return }
        send(.close, ByteBuffer(integer: code))
        let raw = raw
        eventLoop.scheduleTask(in: Self.closeGrace) { raw.close() }
    }

    /// Receives whole messages. Reading starts with this call.
    package func onMessage(_ callback: @escaping @Sendable (ByteBuffer, _ isText: Bool) -> Void) {
        state.withLock { $0.messageHandler = callback }
        raw.onReceive { [weak self] bytes in self?.received(bytes) }
        // The callback may hold this connection, so it is dropped also if the connection has closed before this call.
        raw.onClose { self.state.withLock { $0.messageHandler = nil } }
    }

    /// Calls `callback` exactly once with the code of the side that closed first, or 1006 if the connection was lost.
    package func onClose(_ callback: @escaping @Sendable (UInt16) -> Void) {
        let finalCode = state.withLock { state -> UInt16? in
            if !state.isClosed { state.closeCallbacks.append(callback) }
            return state.isClosed ? state.closeCode : nil
        }
        if let finalCode { eventLoop.execute { callback(finalCode) } }
    }

    /// Disconnects at once, and drops what is unsent.
    package func abort() { raw.abort() }

    package var isClosed: Bool { raw.isClosed }
    package var pendingBytes: Int { raw.pendingBytes }
    package var isWritable: Bool { raw.isWritable }
    package func onWritable(_ callback: @escaping @Sendable () -> Void) { raw.onWritable(callback) }
    package func pauseReading() { raw.pauseReading() }
    package func resumeReading() { raw.resumeReading() }

    private func send(_ opcode: WebSocketOpcode, _ payload: ByteBuffer) {
        raw.send(encodeWebSocketFrame(opcode, payload, mask: role == .client ? .random(in: .min ... .max) : nil))
    }

    private func received(_ bytes: ByteBuffer) {
        do throws(WebSocketError) {
            let (events, handler) = try decode(bytes)
            for event in events { handle(event, handler) }
        } catch {
            send(.close, ByteBuffer(integer: error.rawValue))
            state.withLock { $0.closeCode = error.rawValue }
            raw.close()
        }
    }

    private typealias MessageHandler = @Sendable (ByteBuffer, _ isText: Bool) -> Void

    private func decode(_ bytes: ByteBuffer) throws(WebSocketError) -> ([WebSocketEvent], MessageHandler?) {
        let outcome = state.withLock { state -> Result<([WebSocketEvent], MessageHandler?), WebSocketError> in
            do throws(WebSocketError) { return .success((try state.decoder.feed(bytes), state.messageHandler)) } catch {
                return .failure(error)
            }
        }
        return try outcome.get()
    }

    /// Pings are not answered while this many bytes are unsent.
    private static let pongBacklogBytesMax = 4 << 20

    private func handle(_ event: WebSocketEvent, _ handler: MessageHandler?) {
        switch event {
        case .message(let bytes, let isText): handler?(bytes, isText)
        // Pongs for a peer that does not read would pile up. RFC 6455 §5.5.3 allows leaving out earlier ones.
        case .ping(let bytes): if raw.pendingBytes < Self.pongBacklogBytesMax { send(.pong, bytes) }
        case .pong: break
        case .close(let code):
            let needsReply = state.withLock { state -> Bool in
                if !state.isClosing { state.closeCode = code }
                defer { state.isClosing = true }
                return !state.isClosing
            }
            if needsReply {
                send(
                    .close, ByteBuffer(integer: code == WebSocketCloseCode.noStatus ? WebSocketCloseCode.normal : code))
            }
            raw.close()
        }
    }

    private func connectionClosed() {
        let (callbacks, code) = state.withLock { state in
            state.isClosed = true
            state.messageHandler = nil
            defer { state.closeCallbacks = [] }
            return (state.closeCallbacks, state.closeCode)
        }
        for callback in callbacks { callback(code) }
    }
}
