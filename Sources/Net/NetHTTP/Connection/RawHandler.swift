// The channel handler behind a `RawConnection`. It moves bytes between the pipeline and the owner's callbacks without
// interpreting them, and reads only while the owner wants input. Confined to its event loop.
import NIOCore
import NIOSSL
import NetConnections

final class RawHandler: ChannelDuplexHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private(set) var connection: RawConnection?
    private var context: ChannelHandlerContext?
    /// Whether NIO asked to read the socket while the owner wanted no input.
    private var isReadDeferred = false
    private var isClosing = false
    private var isInputClosed = false
    private var isOutputClosed = false
    private var lastWords: ByteBuffer?

    /// Adds a handler to the end of the pipeline and returns the connection it serves. On the event loop.
    static func install(on channel: any Channel) throws -> RawConnection {
        let handler = RawHandler()
        let address = channel.remoteAddress.map(formatAddress) ?? ""
        let connection = RawConnection(eventLoop: channel.eventLoop, handler: handler, remoteAddress: address)
        handler.connection = connection
        try channel.pipeline.syncOperations.addHandler(handler)
        if let options = channel.syncOptions {
            try options.setOption(ChannelOptions.allowRemoteHalfClosure, value: true)
        }
        return connection
    }

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        connection?.closed()
    }

    func channelInactive(context: ChannelHandlerContext) {
        // NIO closes the channel when its second direction ends. Any other close that we did not ask for is a failure.
        if !isClosing && !isOutputClosed { connection?.failed() }
        connection?.closed()
        context.fireChannelInactive()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        if !isClosing { connection?.received(unwrapInboundIn(data)) }
    }

    func read(context: ChannelHandlerContext) {
        // A peer that cannot get rid of its own bytes might never read ours.
        if isClosing || connection?.wantsInput ?? true { context.read() } else { isReadDeferred = true }
    }

    func readIfNeeded() {
        guard isReadDeferred, let context else { return }
        isReadDeferred = false
        context.read()
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case .some(.inputClosed) = event as? ChannelEvent {
            isInputClosed = true
            connection?.inputClosed()
        }
        context.fireUserInboundEventTriggered(event)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        if !isClosing { connection?.failed() }
        context.close(promise: nil)
    }

    /// A close that the owner has not asked for, as when the server stops, cuts the stream.
    func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        guard mode == .all else { return context.close(mode: mode, promise: promise) }
        if !isClosing { connection?.failed() }
        isClosing = true
        sendLastWords(context)
        context.channel.closeFuture.cascade(to: promise)
        resetConnection(context)
    }

    func perform(_ operations: [RawOperation]) {
        guard let context else { return }
        var bytes = 0
        for operation in operations where !isClosing {
            switch operation {
            case .data(let buffer):
                bytes &+= buffer.readableBytes
                context.write(wrapOutboundOut(buffer), promise: nil)
            case .shutdownOutput: shutdownOutput(context)
            case .close: endAfterDelivery(context) { $0.close(promise: nil) }
            case .cut: endAfterDelivery(context, resetConnection)
            case .lastWords(let words): lastWords = words
            case .abort:
                isClosing = true
                resetConnection(context)
            }
        }
        flush(context, bytes)
    }

    /// Flushes the batch. A final empty write reports when the socket has accepted all of it.
    private func flush(_ context: ChannelHandlerContext, _ bytes: Int) {
        guard bytes > 0, let connection else { return context.flush() }
        let promise = context.eventLoop.makePromise(of: Void.self)
        promise.futureResult.whenComplete { _ in connection.accepted(bytes) }
        context.writeAndFlush(wrapOutboundOut(ByteBuffer()), promise: promise)
    }

    private func shutdownOutput(_ context: ChannelHandlerContext) {
        // NIO would close the whole channel, before the peer has everything.
        if isInputClosed { return endAfterDelivery(context) { $0.close(promise: nil) } }
        sendLastWords(context)
        isOutputClosed = true
        let channel = context.channel
        context.writeAndFlush(wrapOutboundOut(ByteBuffer())).whenSuccess { channel.close(mode: .output, promise: nil) }
    }

    private func endAfterDelivery(_ context: ChannelHandlerContext, _ end: @escaping (ChannelHandlerContext) -> Void) {
        isClosing = true
        sendLastWords(context)
        readIfNeeded()
        context.channel.whenDelivered { [self] in if let context = self.context { end(context) } }
    }

    /// Sends them at most once, and flushes.
    private func sendLastWords(_ context: ChannelHandlerContext) {
        if let words = lastWords.take(), !isOutputClosed { context.write(wrapOutboundOut(words), promise: nil) }
        context.flush()
    }
}

/// Ends a connection so that its peer sees an error: with a reset, and without the TLS closing handshake.
func resetConnection(_ context: ChannelHandlerContext) {
    context.channel.resetOnClose()
    closeImmediately(context)
}

/// Closes without the TLS closing handshake, for peers that are dead or not worth waiting for.
func closeImmediately(_ context: ChannelHandlerContext) {
    // A close from the TLS handler's own context skips that handler. The lookup throws if there is no such handler.
    let pipeline = context.pipeline.syncOperations
    do {
        try pipeline.context(handlerType: NIOSSLClientHandler.self).close(promise: nil)
    } catch {
        do {
            try pipeline.context(handlerType: NIOSSLServerHandler.self).close(promise: nil)
        } catch {
            context.close(promise: nil)
        }
    }
}

/// Formats a peer's address as `address:port`, or as the path of a Unix socket. An IPv4-mapped address such as
/// `::ffff:10.0.0.1`, which a dual-stack socket reports, is shown as plain IPv4.
func formatAddress(_ address: SocketAddress) -> String {
    guard var host = address.ipAddress, let port = address.port else { return address.pathname ?? "" }
    if host.hasPrefix("::ffff:"), host.contains(".") { host.removeFirst("::ffff:".count) }
    return host.utf8.contains(UInt8(ascii: ":")) ? "[\(host)]:\(port)" : "\(host):\(port)"
}
