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
    var isHanded = false
    /// The error response for a body that was dropped. It is sent only after the whole body has arrived, because
    /// clients read no response earlier.
    var refusal: PlainAnswer?
    var onWritable: [@Sendable () -> Void] = []
    var onClose: [@Sendable () -> Void] = []

    var isRead: Bool { method == "GET" || method == "HEAD" }
}

extension GRPCServerStream {
    /// Unread bytes of an answer above which it is not writable.
    static let plainBytesMax = 256 << 10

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
        if plain?.isRead == true { handPlain() }
    }

    func receivedPlain(_ bytes: ByteBuffer) {
        guard plain?.isHanded == false, plain?.refusal == nil else { return }
        plain?.body.append(contentsOf: bytes.readableBytesView)
        connection.plainBodyBytes += bytes.readableBytes
        let count = plain?.body.count ?? 0
        guard count > connection.configuration.plainBytesMax || connection.isOvercommitted else { return }
        plain?.refusal =
            connection.isOvercommitted
            ? PlainAnswer(status: 429, body: "too many bytes of this connection wait\n")
            : PlainAnswer(status: 413, body: "the request is too large\n")
        plain?.body = []
        connection.plainBodyBytes -= count
    }

    func handPlain() {
        guard let request = plain, !request.isHanded else { return }
        plain?.isHanded = true
        plain?.body = []
        connection.plainBodyBytes -= request.body.count
        let response = StreamResponse(eventLoop: eventLoop, carrier: NIOLoopBound(self, eventLoop: eventLoop))
        if let refusal = request.refusal { return response.send(refusal) }
        connection.configuration.plainRequest?(
            PlainRequest(
                method: request.method, target: request.target, origin: request.origin,
                authorization: request.authorization, body: request.body,
                clientCertificate: connection.clientCertificate, response: response))
    }

    fileprivate func sendPlainHead(status: Int, contentType: String, length: Int?) {
        guard !hasSentHead else { return }
        hasSentHead = true
        stream.sendHead { fields in
            fields.addLiteral(":status", String(status))
            fields.addLiteral("content-type", contentType)
            if let length { fields.addLiteral("content-length", String(length)) }
        }
    }

    fileprivate func endPlain() {
        guard hasSentHead else { return }
        stream.end()
        cancelIfUnread()
    }

    /// Lets the service write on, once the client has read most of the answer.
    func wakePlain() {
        guard stream.waitingBytes <= Self.plainBytesMax / 2, let callbacks = plain?.onWritable, !callbacks.isEmpty
        else {
            return
        }
        plain?.onWritable = []
        // Deferred, because these callbacks write, and the connection is in the middle of a write.
        eventLoop.execute { for callback in callbacks { callback() } }
    }

    func closePlain() {
        guard let ended = plain else { return }
        connection.plainBodyBytes -= ended.body.count
        plain?.body = []
        plain?.onWritable = []
        plain?.onClose = []
        for callback in ended.onWritable + ended.onClose { callback() }
    }
}

private struct StreamResponse: PlainResponse {
    let eventLoop: any EventLoop
    let carrier: NIOLoopBound<GRPCServerStream>

    private var stream: HTTP2Stream { carrier.value.stream }

    func send(_ answer: PlainAnswer) {
        eventLoop.execute {
            carrier.value.sendPlainHead(
                status: answer.status, contentType: answer.contentType, length: answer.body.count)
            if carrier.value.plain?.method != "HEAD" { write(answer.body) }
            end()
        }
    }

    func begin(status: Int, contentType: String) {
        carrier.value.sendPlainHead(status: status, contentType: contentType, length: nil)
    }

    func write(_ bytes: [UInt8]) { stream.enqueue(.array(bytes)) }
    func end() { carrier.value.endPlain() }
    var isWritable: Bool { stream.waitingBytes < GRPCServerStream.plainBytesMax }

    func onWritable(_ f: @escaping @Sendable () -> Void) {
        guard !isWritable else { return eventLoop.execute(f) }
        carrier.value.plain?.onWritable.append(f)
    }

    func onClose(_ f: @escaping @Sendable () -> Void) {
        guard stream.connection != nil else { return eventLoop.execute(f) }
        carrier.value.plain?.onClose.append(f)
    }
}
