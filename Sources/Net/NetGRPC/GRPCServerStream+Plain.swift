// Handles a non-gRPC HTTP/2 request on the gRPC server: buffers its body up to a limit, and sends the response whole or
// streamed.
import NIOCore
import NIOHPACK

/// The state of a stream whose request is not gRPC.
struct PlainExchange {
    var method: String
    var target: String
    var origin: String?
    var body: [UInt8] = []
    var isHanded = false
    /// The body is not kept: the answer, once the client has sent it. Clients read no answer before that.
    var refusal: PlainAnswer?
    /// The answer is complete; its end follows the waiting bytes.
    var isAnswered = false
    var onWritable: [@Sendable () -> Void] = []
    var onClose: [@Sendable () -> Void] = []

    var isRead: Bool { method == "GET" || method == "HEAD" }
}

extension GRPCServerStream {
    /// Unread bytes of an answer above which it is not writable.
    static let plainBytesMax = 256 << 10

    /// A request without a body is answered at its head, others when they are complete.
    func beginPlain(_ fields: HPACKHeaders) {
        guard let connection else { return }
        guard connection.configuration.plainRequest != nil, let method = fields.first(name: ":method"),
            let target = fields.first(name: ":path")
        else { return connection.refuse(self, status: "415") }
        plain = PlainExchange(method: method, target: target, origin: fields.first(name: "origin"))
        if plain?.isRead == true { handPlain() }
    }

    func receivedPlain(_ bytes: ByteBuffer) {
        guard let connection, plain?.isHanded == false, plain?.refusal == nil else { return }
        plain?.body.append(contentsOf: bytes.readableBytesView)
        connection.noteWaiting(bytes.readableBytes)
        let count = plain?.body.count ?? 0
        guard count > connection.configuration.plainBytesMax || connection.isOvercommitted else { return }
        plain?.refusal =
            connection.isOvercommitted
            ? PlainAnswer(status: 429, body: "too many bytes of this connection wait\n")
            : PlainAnswer(status: 413, body: "the request is too large\n")
        plain?.body = []
        connection.noteWaiting(-count)
    }

    func handPlain() {
        guard let connection, let eventLoop = connection.context?.eventLoop, let request = plain, !request.isHanded
        else {
            return
        }
        plain?.isHanded = true
        plain?.body = []
        connection.noteWaiting(-request.body.count)
        let response = StreamResponse(eventLoop: eventLoop, stream: NIOLoopBound(self, eventLoop: eventLoop))
        if let refusal = request.refusal { return response.send(refusal) }
        connection.configuration.plainRequest?(
            PlainRequest(
                method: request.method, target: request.target, origin: request.origin, body: request.body,
                clientCertificate: connection.clientCertificate, response: response))
    }

    /// The client has read most of the answer.
    func wakePlain() {
        guard pending.count <= Self.plainBytesMax / 2, let callbacks = plain?.onWritable, !callbacks.isEmpty else {
            return
        }
        plain?.onWritable = []
        // Deferred, because these callbacks write, and the connection is in the middle of a write.
        connection?.context?.eventLoop.execute { for callback in callbacks { callback() } }
    }

    func closePlain() {
        guard let ended = plain else { return }
        plain?.onWritable = []
        plain?.onClose = []
        for callback in ended.onWritable + ended.onClose { callback() }
    }
}

private struct StreamResponse: PlainResponse {
    let eventLoop: any EventLoop
    let stream: NIOLoopBound<GRPCServerStream>

    func send(_ answer: PlainAnswer) {
        eventLoop.execute {
            let stream = stream.value
            stream.connection?.beginPlain(
                stream, status: answer.status, contentType: answer.contentType, length: answer.body.count)
            if stream.plain?.method != "HEAD" { stream.connection?.writePlain(stream, answer.body) }
            stream.connection?.finishPlain(stream)
        }
    }

    func begin(status: Int, contentType: String) {
        stream.value.connection?.beginPlain(stream.value, status: status, contentType: contentType, length: nil)
    }

    func write(_ bytes: [UInt8]) { stream.value.connection?.writePlain(stream.value, bytes) }
    func end() { stream.value.connection?.finishPlain(stream.value) }
    var isWritable: Bool { stream.value.pending.count < GRPCServerStream.plainBytesMax }

    func onWritable(_ f: @escaping @Sendable () -> Void) {
        guard !isWritable, stream.value.connection != nil else { return eventLoop.execute(f) }
        stream.value.plain?.onWritable.append(f)
    }

    func onClose(_ f: @escaping @Sendable () -> Void) {
        guard stream.value.connection != nil else { return eventLoop.execute(f) }
        stream.value.plain?.onClose.append(f)
    }
}
