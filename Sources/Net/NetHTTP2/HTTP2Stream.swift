// One stream of a server connection, which carries one request and its response. Its methods do nothing once the stream
// has closed. Confined to the connection's event loop.
import NIOCore

package final class HTTP2Stream {
    /// Writes the fields of a header block. It runs when the block is sent, since the blocks share a table.
    package typealias Fields = (inout HTTP2FieldEncoder) -> Void

    /// How the response ends, once its waiting bytes are sent.
    enum Ending {
        /// With the END_STREAM flag on a DATA frame.
        case data
        case trailers(Fields)
    }

    package let id: UInt32
    /// The connection; nil once the stream has closed.
    package private(set) var connection: HTTP2Connection?
    package var handler: (any HTTP2StreamHandler)?
    /// Is told when bytes of the response no longer take memory here.
    package var sender: (any HTTP2Sender)?
    /// Whether the client has sent the whole request.
    package internal(set) var isInputEnded = false
    private var isOutputEnded = false
    private var dropsRestOfInput = false

    /// The bytes that the client's window for this stream still allows. A SETTINGS frame can make it negative.
    var sendWindow: Int
    var receiveWindow: HTTP2ReceiveWindow
    /// Received bytes that were not returned to the client's window, because the handler wants no input.
    var heldBytes = 0
    var waiting = HTTP2SendQueue()
    /// Set by `end`; nil while the response may get more bytes.
    var ending: Ending?
    /// Whether the stream is in the connection's `sendQueue`.
    var isInSendQueue = false
    /// Whether bytes waited at the last check for stalled streams, and none were sent since.
    var isStalling = false
    private(set) var isPaced = false

    init(_ id: UInt32, _ connection: HTTP2Connection) {
        self.id = id
        self.connection = connection
        sendWindow = connection.peer.window
        receiveWindow = HTTP2ReceiveWindow(available: connection.settings.streamWindowBytes)
    }

    /// Exempts the stream from `resetStalledStreams`, because its producer waits for the client.
    package func markPaced() {
        isPaced = true
        connection?.hasPacedStream = true
    }

    /// The bytes of the response that wait for a flow-control window or for the socket.
    package var waitingBytes: Int { waiting.count }

    /// The connection; nil once the response has been ended.
    private var writableConnection: HTTP2Connection? { (isOutputEnded || ending != nil) ? nil : connection }

    /// Sends the response headers. With `isLast` the response has no body.
    package func sendHead(isLast: Bool = false, _ fields: Fields) {
        guard let connection = writableConnection else { return }
        connection.writeFields(id, isLast: isLast, fields)
        if isLast { outputEnded() }
    }

    /// Sends bytes of the body, now or when the client's window allows it.
    package func send(_ bytes: ByteBuffer, isLast: Bool = false) {
        let count = bytes.readableBytes
        if sendAtOnce(length: count, payloadBytes: count, isLast: isLast, { $0.writeImmutableBuffer(bytes) }) { return }
        enqueue(.buffer(bytes))
        if isLast { end() }
    }

    /// Lets `write` put exactly `length` bytes into a frame, if they can be sent now. Otherwise it returns false, and
    /// the caller uses `enqueue`. `payloadBytes` of them are reported to the sender.
    package func sendAtOnce(
        length: Int, payloadBytes: Int, isLast: Bool = false, _ write: (inout ByteBuffer) -> Void
    ) -> Bool {
        guard let connection = writableConnection, waiting.count == 0, length <= connection.sendableBytes(of: self)
        else {
            return false
        }
        connection.writeData(self, length: length, isLast: isLast) { output in
            write(&output)
            return payloadBytes
        }
        if isLast { outputEnded() }
        return true
    }

    /// Adds bytes of the body behind those that wait.
    package func enqueue(_ part: HTTP2BodyPart) {
        guard let connection = writableConnection else {
            if !part.isFraming { sender?.accepted(part.count) }
            return
        }
        waiting.append(part)
        connection.waitingBytes += part.count
        connection.scheduleSending(self)
    }

    /// Ends the response after its waiting bytes.
    package func end(trailers: Fields? = nil) {
        guard let connection = writableConnection else { return }
        ending = trailers.map { .trailers($0) } ?? .data
        if waiting.count == 0 { connection.writeEnding(self) }
    }

    /// Closes the stream at once, and drops its waiting bytes.
    package func reset(_ code: HTTP2Code) {
        connection?.writeReset(id, code)
        close()
    }

    /// Asks the client to stop sending its request, as soon as the response is complete (RFC 9113 §8.1).
    package func dropRestOfInput() {
        dropsRestOfInput = true
        closeIfComplete()
    }

    /// Lets the client send more, after `wantsInput` of the handler was false.
    package func resumeInput() {
        let bytes = exchange(&heldBytes, with: 0)
        if bytes > 0 { connection?.refillWindows(by: bytes, of: self) }
    }

    func outputEnded() {
        isOutputEnded = true
        closeIfComplete()
    }

    func closeIfComplete() {
        guard isOutputEnded else { return }
        if isInputEnded { close() } else if dropsRestOfInput { reset(.noError) }
    }

    /// Removes the stream from its connection, and tells the sender and the handler. A second call does nothing.
    func close() {
        guard let connection = connection.take() else { return }
        let dropped = exchange(&waiting, with: HTTP2SendQueue())
        let (sender, handler) = (sender.take(), handler.take())
        ending = nil
        connection.waitingBytes -= dropped.count
        connection.refillWindows(by: exchange(&heldBytes, with: 0), of: nil)
        connection.remove(self)
        if dropped.payloadBytes > 0 { sender?.accepted(dropped.payloadBytes) }
        handler?.closed()
    }
}

/// The flow-control window that the server gives to a client, for a stream or for the connection.
struct HTTP2ReceiveWindow {
    /// The bytes that the client may still send.
    private(set) var available: Int
    /// Bytes that the server has consumed and not yet returned to the client.
    private var consumed = 0

    init(available: Int) { self.available = available }

    /// Counts received bytes. Returns false if the client has exceeded the window.
    mutating func recordReceived(_ bytes: Int) -> Bool {
        available -= bytes
        return available >= 0
    }

    /// Counts consumed bytes. Returns the size of a WINDOW_UPDATE when the update would at least double the window.
    mutating func refill(by bytes: Int) -> Int? {
        consumed += bytes
        guard consumed > 0, consumed >= available else { return nil }
        available += consumed
        return exchange(&consumed, with: 0)
    }
}
