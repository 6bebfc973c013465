// The response side of an HTTP/1.1 server connection: writes headers, lengths and chunks, and hands the connection over
// after an upgrade.
import NIOCore
import NIOHTTP1

extension HTTP1ServerHandler: ResponseSink {
    /// Chunks up to this size are copied behind their size line: one write (one TLS record) instead of three.
    private static let copyBytesMax = 16 << 10
    /// Larger bodies are sent in pieces of this size, to distinguish a slow reader from one that reads nothing.
    static let pieceBytes = 256 << 10
    /// The capacity that is reserved for a response head.
    private static let typicalHeadBytes = 512
    /// The capacity that is reserved for a chunk's size line and its final line break.
    private static let chunkFramingBytes = 16

    func perform(_ operation: ResponseOperation, of writer: HTTPResponseWriter) {
        guard let active, active.writer === writer, phase == .serving || phase == .body || phase == .head else {
            return writer.dropped(operation)
        }
        switch operation {
        case .complete(let response): sendComplete(response, active)
        case .head(let status, let headers, let isPaced):
            self.isPaced = isPaced
            if !headers.contains(where: { $0.0.lowercased() == "content-length" }) { latestRequestAt = nil }
            sendHead(status, headers, active)
        case .data(let bytes): sendData(bytes, active)
        case .end: sendEnd(active)
        case .reset: cut()
        case .upgrade(let status, let headers, let handler): switchToRawBytes(status, headers, handler)
        }
    }

    /// Closes in the middle of a response. If its end is that of the connection, only a reset shows that it is cut.
    func cut() {
        guard let context else { return }
        if active?.framing == .untilClose { resetConnection(context) } else { context.close(promise: nil) }
    }

    func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        guard mode == .all, active?.framing == .untilClose else { return context.close(mode: mode, promise: promise) }
        context.channel.closeFuture.cascade(to: promise)
        cut()
    }

    private func sendComplete(_ response: HTTPServerResponse, _ active: ActiveResponse) {
        // `framing` is set once a head was sent. `accepted` takes the dropped bytes off the writer's pending count.
        guard active.framing == nil else { return active.writer.accepted(response.body.readableBytes) }
        let size = response.body.readableBytes
        let hasBody = !active.isHeadRequest && allowsBody(response.status)
        var bytes = ByteBuffer()
        bytes.reserveCapacity(Self.typicalHeadBytes + (hasBody && size <= Self.copyBytesMax ? size : 0))
        bytes.writeResponseHead(status: response.status, headers: response.headers)
        if response.isUnexecuted { connection.shedIfRefusalsEndConnections() }
        if response.isUnexecuted, isStopping { bytes.writeHeader("retry-after", "1") }
        if allowsBody(response.status) { bytes.writeHeader("content-length", String(size)) }
        finishHead(&bytes, response.headers, active)
        if hasBody && size > Self.copyBytesMax {
            context?.write(wrapOutboundOut(bytes), promise: nil)
            write(response.body, bodyBytes: size, active.writer)
        } else {
            if hasBody { bytes.writeImmutableBuffer(response.body) }
            write(bytes, bodyBytes: size, active.writer)
        }
        finishResponse()
    }

    private func sendHead(_ status: Int, _ headers: [(String, String)], _ active: ActiveResponse) {
        guard active.framing == nil else { return }
        let hasLength = headers.contains { $0.0.lowercased() == "content-length" }
        var framing = active.isHTTP10 ? Framing.untilClose : .chunked
        if hasLength || !allowsBody(status) { framing = .length }
        self.active?.framing = framing
        var bytes = ByteBuffer()
        bytes.writeResponseHead(status: status, headers: headers)
        if framing == .chunked { bytes.writeStaticString("transfer-encoding: chunked\r\n") }
        finishHead(&bytes, headers, active)
        context?.write(wrapOutboundOut(bytes), promise: nil)
    }

    /// Adds the `date` and `connection` headers, and the empty line that ends the head.
    private func finishHead(_ bytes: inout ByteBuffer, _ headers: [(String, String)], _ active: ActiveResponse) {
        if !headers.contains(where: { $0.0.lowercased() == "date" }) {
            bytes.writeHeader("date", connection.shared.date.now())
        }
        let closesConnection = isStopping
        self.active?.closesConnection = closesConnection
        if !active.keepAlive || self.active?.framing == .untilClose || closesConnection {
            bytes.writeStaticString("connection: close\r\n")
        } else if active.isHTTP10 {
            bytes.writeStaticString("connection: keep-alive\r\n")
        }
        bytes.writeStaticString("\r\n")
    }

    private func sendData(_ bytes: ByteBuffer, _ active: ActiveResponse) {
        let size = bytes.readableBytes
        guard let framing = active.framing, !active.isHeadRequest else { return active.writer.accepted(size) }
        guard framing == .chunked else { return write(bytes, bodyBytes: size, active.writer) }
        var chunk = ByteBuffer()
        chunk.reserveCapacity(Self.chunkFramingBytes + (size <= Self.copyBytesMax ? size : 0))
        chunk.writeChunkSize(size)
        if size <= Self.copyBytesMax {
            chunk.writeImmutableBuffer(bytes)
            chunk.writeStaticString("\r\n")
            return write(chunk, bodyBytes: size, active.writer)
        }
        context?.write(wrapOutboundOut(chunk), promise: nil)
        write(bytes, bodyBytes: size, active.writer)
        context?.write(wrapOutboundOut(ByteBuffer(staticString: "\r\n")), promise: nil)
    }

    /// Ends a streamed response. If no head was sent, the response is an empty 200.
    private func sendEnd(_ active: ActiveResponse) {
        guard let framing = active.framing else {
            return sendComplete(HTTPServerResponse(status: 200, headers: [], body: ByteBuffer()), active)
        }
        if framing == .chunked && !active.isHeadRequest {
            context?.write(wrapOutboundOut(ByteBuffer(staticString: "0\r\n\r\n")), promise: nil)
        }
        finishResponse()
    }

    /// Writes `bytes`. Once the socket has taken them, reports `size` body bytes (without framing) to the writer.
    private func write(_ bytes: ByteBuffer, bodyBytes size: Int, _ writer: HTTPResponseWriter) {
        guard let context else { return writer.accepted(size) }
        guard size > 0 else { return context.write(wrapOutboundOut(bytes), promise: nil) }
        var rest = bytes
        while rest.readableBytes > Self.pieceBytes, let piece = rest.readSlice(length: Self.pieceBytes) {
            write(piece, to: context) {}
        }
        write(rest, to: context) { writer.accepted(size) }
    }

    /// Writes one piece, and counts its completion as progress for the handler's check for stalled clients.
    private func write(_ bytes: ByteBuffer, to context: ChannelHandlerContext, _ completion: @escaping () -> Void) {
        let promise = context.eventLoop.makePromise(of: Void.self)
        promise.futureResult.assumeIsolated().whenComplete { [weak self] _ in
            self?.completedWrites += 1
            completion()
        }
        context.write(wrapOutboundOut(bytes), promise: promise)
    }

    /// Informational responses, 204 No Content and 304 Not Modified never have a body.
    private func allowsBody(_ status: Int) -> Bool { status >= 200 && status != 204 && status != 304 }

    /// Writes the head, then replaces the HTTP handlers by a `RawHandler`; it gets the bytes that follow the request.
    private func switchToRawBytes(
        _ status: Int, _ headers: [(String, String)], _ handler: @Sendable (RawConnection) -> Void
    ) {
        guard let active, active.framing == nil, let context else { return }
        var bytes = ByteBuffer()
        bytes.writeResponseHead(status: status, headers: headers)
        bytes.writeStaticString("\r\n")
        context.writeAndFlush(wrapOutboundOut(bytes), promise: nil)
        self.active = nil
        phase = .upgraded
        configuration.upgraded?.add(context.channel)
        do {
            let pipeline = context.pipeline.syncOperations
            let raw = try RawHandler.install(on: context.channel)
            let decoder = try pipeline.handler(type: ByteToMessageHandler<HTTPRequestDecoder>.self)
            pipeline.removeHandler(decoder, promise: nil)
            pipeline.removeHandler(try pipeline.handler(type: HTTP1ReadObserver.self), promise: nil)
            pipeline.removeHandler(self, promise: nil)
            handler(raw)
            active.writer.finish()
        } catch {
            active.writer.finish()
            context.close(promise: nil)
        }
    }
}
