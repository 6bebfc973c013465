// The channel handler of one HTTP/2 client call. It applies backpressure: when the body buffer is full, it sends no
// window updates. It is confined to the event loop, and reports a call only once.
import NIOCore
import NIOHPACK
import NIOHTTP1
import NIOHTTP2

final class HTTP2ClientStreamHandler: ChannelDuplexHandler {
    typealias InboundIn = HTTP2Frame.FramePayload
    typealias OutboundIn = Never
    typealias OutboundOut = HTTP2Frame.FramePayload

    private let connection: HTTP2ClientConnection
    /// The call; nil once its end or failure was reported.
    private var call: ClientCall?
    private var hasHead = false
    /// Whether NIO asked to read while the response body's buffer was full.
    private var isReadDeferred = false
    /// Whether the server sent REFUSED_STREAM, which guarantees that it has not processed the request.
    private var isRefused = false

    init(call: ClientCall, connection: HTTP2ClientConnection) {
        self.call = call
        self.connection = connection
    }

    func handlerAdded(context: ChannelHandlerContext) {
        let channel = context.channel
        let loop = context.eventLoop
        let bound = NIOLoopBound((handler: self, context: context), eventLoop: loop)
        call?.body.attach(
            wantsMore: { loop.execute { bound.value.handler.readIfNeeded(bound.value.context) } },
            cancel: { loop.execute { bound.value.handler.cancelled(channel) } })
    }

    private func cancelled(_ channel: any Channel) {
        guard let call else { return }
        self.call = nil
        call.ended(.failure(.closed("cancelled by the caller")))
        channel.close(promise: nil)
    }

    func channelActive(context: ChannelHandlerContext) {
        guard let call else { return context.close(promise: nil) }
        let request = call.request
        var fields = HPACKHeaders()
        fields.add(name: ":method", value: request.method)
        fields.add(name: ":scheme", value: request.endpoint.isSecure ? "https" : "http")
        fields.add(name: ":path", value: request.target)
        for (name, value) in call.headers {
            let lowercaseName = name.lowercased()
            if lowercaseName == "connection" || lowercaseName == "transfer-encoding" || lowercaseName == "upgrade" {
                continue
            }
            fields.add(
                name: lowercaseName == "host" ? ":authority" : lowercaseName, value: replacingControlCharacters(value))
        }
        if let stream = request.bodyStream {
            context.writeAndFlush(
                wrapOutboundOut(.headers(.init(headers: sortedPseudoFirst(fields), endStream: false))), promise: nil)
            upload(stream, call, context)
            return context.fireChannelActive()
        }
        let hasBody = request.body.readableBytes > 0
        context.write(
            wrapOutboundOut(.headers(.init(headers: sortedPseudoFirst(fields), endStream: !hasBody))), promise: nil)
        if hasBody {
            context.write(wrapOutboundOut(.data(.init(data: .byteBuffer(request.body), endStream: true))), promise: nil)
        }
        context.flush()
        context.fireChannelActive()
    }

    private func upload(_ stream: HTTPBodyStream, _ call: ClientCall, _ context: ChannelHandlerContext) {
        let loop = context.eventLoop
        let bound = NIOLoopBound(context, eventLoop: loop)
        call.upload(stream) { piece in
            loop.flatSubmit {
                let data = HTTP2Frame.FramePayload.Data(
                    data: .byteBuffer(piece ?? ByteBuffer()), endStream: piece == nil)
                return bound.value.writeAndFlush(NIOAny(HTTP2Frame.FramePayload.data(data)))
            }
        } onFailure: {
            loop.execute { bound.value.close(promise: nil) }
        }
    }

    /// Moves the pseudo headers to the front. `:authority` comes from the Host header, which may be anywhere.
    private func sortedPseudoFirst(_ fields: HPACKHeaders) -> HPACKHeaders {
        var sorted = HPACKHeaders()
        for (name, value, _) in fields where name.hasPrefix(":") { sorted.add(name: name, value: value) }
        for (name, value, _) in fields where !name.hasPrefix(":") { sorted.add(name: name, value: value) }
        return sorted
    }

    func read(context: ChannelHandlerContext) {
        if call?.body.hasRoom ?? true { context.read() } else { isReadDeferred = true }
    }

    private func readIfNeeded(_ context: ChannelHandlerContext) {
        guard isReadDeferred, call?.body.hasRoom ?? true else { return }
        isReadDeferred = false
        context.read()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch unwrapInboundIn(data) {
        case .headers(let frame):
            if !hasHead { receiveHead(frame.headers, context) }
            if frame.endStream { finishResponse() }
        case .data(let frame):
            if case .byteBuffer(let bytes) = frame.data { call?.body.push(bytes) }
            if frame.endStream { finishResponse() }
        case .rstStream(let code): isRefused = code == .refusedStream
        default: break
        }
    }

    private func receiveHead(_ fields: HPACKHeaders, _ context: ChannelHandlerContext) {
        guard let status = fields.first(name: ":status").flatMap({ Int($0) }) else {
            return context.close(promise: nil)
        }
        // An informational response precedes the real one.
        if status < 200 { return }
        hasHead = true
        var headers = HTTPHeaders()
        for (name, value, _) in fields where !name.hasPrefix(":") { headers.add(name: name, value: value) }
        call?.received(status: status, headers: headers, version: 2)
    }

    private func finishResponse() {
        guard hasHead else { return failCall("the response has no valid status") }
        let finishedCall = call
        call = nil
        finishedCall?.ended(.success(()))
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        if let closed = error as? NIOHTTP2Errors.StreamClosed, closed.errorCode == .refusedStream { isRefused = true }
        failCall("\(error)")
        context.close(promise: nil)
    }

    func channelInactive(context: ChannelHandlerContext) {
        failCall("the stream was closed")
        context.fireChannelInactive()
    }

    func handlerRemoved(context: ChannelHandlerContext) { failCall("the stream was closed") }

    /// Fails the call. Before the response head it goes back to the pool, which may retry it.
    private func failCall(_ reason: String) {
        guard let call else { return }
        self.call = nil
        if hasHead {
            call.ended(.failure(.closed(reason)))
        } else {
            connection.failed(call, .closed(reason), wasSent: !isRefused)
        }
    }
}
