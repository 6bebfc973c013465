// Handles a non-gRPC HTTP/2 request on the gRPC server: buffers its body up to a limit, and sends the response whole or
// streamed.
import NIOCore
import NIOHPACK
import NetHTTP2

/// The state of a stream whose request is not gRPC.
struct PlainExchange {
    var method: String
    var target: String
    var origin: String?
    var authorization: String?
    var body: [UInt8] = []
    /// Whether the request has been passed to the handler, or refused.
    var isDispatched = false
    /// The error response for a body that was dropped. It is sent only after the whole body has arrived, because
    /// clients read no response earlier.
    var refusal: PlainAnswer?
    var onWritable: [@Sendable () -> Void] = []
    var onClose: [@Sendable () -> Void] = []

    var isGetOrHead: Bool { method == "GET" || method == "HEAD" }
}

extension GRPCServerStream {
    /// Unread bytes of an answer above which it is not writable.
    static let plainHighWatermarkBytes = 256 << 10

    /// Begins a non-gRPC request. GET and HEAD go to the handler at once; other methods when their body is complete.
    func beginPlain(_ fields: HPACKHeaders) {
        guard connection.configuration.plainRequest != nil, let method = fields.first(name: ":method"),
            let target = fields.first(name: ":path")
        else {
            return stream.sendHead(isLast: true) { fields in
                fields.addLiteral(":status", "415")
                fields.addLiteral("content-type", "text/plain")
            }
        }
        plain = PlainExchange(
            method: method, target: target, origin: fields.first(name: "origin"),
            authorization: fields.first(name: "authorization"))
        if plain?.isGetOrHead == true { dispatchPlain() }
    }

    /// Buffers a part of the body. Drops the body if it is too large, or if the connection holds too many bytes.
    func receivedPlain(_ bytes: ByteBuffer) {
        guard plain?.isDispatched == false, plain?.refusal == nil else { return }
        plain?.body.append(contentsOf: bytes.readableBytesView)
        connection.plainBodyBytes += bytes.readableBytes
        let count = plain?.body.count ?? 0
        guard count > connection.configuration.plainBytesMax || connection.isOverBufferLimit else { return }
        plain?.refusal =
            connection.isOverBufferLimit
            ? PlainAnswer(status: 429, body: "too many bytes of this connection wait\n")
            : PlainAnswer(status: 413, body: "the request is too large\n")
        plain?.body = []
        connection.plainBodyBytes -= count
    }

    /// Passes the request to the handler, or sends its refusal. Further calls do nothing.
    func dispatchPlain() {
        guard let request = plain, !request.isDispatched else { return }
        plain?.isDispatched = true
        plain?.body = []
        connection.plainBodyBytes -= request.body.count
        let response = StreamResponse(eventLoop: eventLoop, serverStream: NIOLoopBound(self, eventLoop: eventLoop))
        if let refusal = request.refusal { return response.send(refusal) }
        connection.configuration.plainRequest?(
            PlainRequest(
                method: request.method, target: request.target, origin: request.origin,
                authorization: request.authorization, body: request.body,
                clientCertificate: connection.clientCertificate, response: response))
    }

    fileprivate func sendPlainHead(status: Int, contentType: String, length: Int?) {
        guard !hasSentHeaders else { return }
        hasSentHeaders = true
        stream.sendHead { fields in
            fields.addLiteral(":status", String(status))
            fields.addLiteral("content-type", contentType)
            if let length { fields.addLiteral("content-length", String(length)) }
        }
    }

    fileprivate func endPlain() {
        guard hasSentHeaders else { return }
        stream.end()
        // Starts a timer that resets the stream if the client stops reading the rest.
        resetIfStalled()
    }

    /// Lets the service write on, once the client has read most of the answer.
    func wakePlainWriters() {
        guard stream.waitingBytes <= Self.plainHighWatermarkBytes / 2, let callbacks = plain?.onWritable,
            !callbacks.isEmpty
        else {
            return
        }
        plain?.onWritable = []
        // Deferred, because these callbacks write, and the connection is in the middle of a write.
        eventLoop.execute { for callback in callbacks { callback() } }
    }

    func closePlain() {
        guard let exchange = plain else { return }
        connection.plainBodyBytes -= exchange.body.count
        plain?.body = []
        plain?.onWritable = []
        plain?.onClose = []
        for callback in exchange.onWritable + exchange.onClose { callback() }
    }
}

private struct StreamResponse: PlainResponse {
    let eventLoop: any EventLoop
    let serverStream: NIOLoopBound<GRPCServerStream>

    private var stream: HTTP2Stream { serverStream.value.stream }

    func send(_ answer: PlainAnswer) {
        eventLoop.execute {
            serverStream.value.sendPlainHead(
                status: answer.status, contentType: answer.contentType, length: answer.body.count)
            if serverStream.value.plain?.method != "HEAD" { write(answer.body) }
            end()
        }
    }

    func begin(status: Int, contentType: String) {
        serverStream.value.sendPlainHead(status: status, contentType: contentType, length: nil)
    }

    func write(_ bytes: [UInt8]) { stream.enqueue(.array(bytes)) }
    func end() { serverStream.value.endPlain() }
    var isWritable: Bool { stream.waitingBytes < GRPCServerStream.plainHighWatermarkBytes }

    func onWritable(_ callback: @escaping @Sendable () -> Void) {
        guard !isWritable else { return eventLoop.execute(callback) }
        serverStream.value.plain?.onWritable.append(callback)
    }

    func onClose(_ callback: @escaping @Sendable () -> Void) {
        // A closed stream has no connection.
        guard stream.connection != nil else { return eventLoop.execute(callback) }
        serverStream.value.plain?.onClose.append(callback)
    }
}
