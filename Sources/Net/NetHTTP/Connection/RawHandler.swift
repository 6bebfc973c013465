// The channel handler behind a `RawConnection`. It moves bytes between the pipeline and the owner's callbacks without
// interpreting them, and reads only while the owner wants input. Confined to its event loop.
import NIOCore
import NIOSSL

final class RawHandler: ChannelDuplexHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    /// How long `close` waits for earlier bytes to go out.
    static let closeGrace = TimeAmount.seconds(5)

    private(set) var connection: RawConnection?
    private var context: ChannelHandlerContext?
    /// Whether NIO asked to read the socket while the owner wanted no input.
    private var isReadDeferred = false
    private var isClosing = false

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
        connection?.closed()
        context.fireChannelInactive()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        connection?.received(unwrapInboundIn(data))
    }

    func read(context: ChannelHandlerContext) {
        if connection?.wantsInput ?? true { context.read() } else { isReadDeferred = true }
    }

    func readIfNeeded() {
        guard isReadDeferred, let context else { return }
        isReadDeferred = false
        context.read()
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case .some(.inputClosed) = event as? ChannelEvent { connection?.inputClosed() }
        context.fireUserInboundEventTriggered(event)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        context.close(promise: nil)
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
            case .close: closeGracefully(context)
            case .abort:
                isClosing = true
                closeImmediately(context)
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
        let channel = context.channel
        context.writeAndFlush(wrapOutboundOut(ByteBuffer())).whenSuccess { channel.close(mode: .output, promise: nil) }
    }

    private func closeGracefully(_ context: ChannelHandlerContext) {
        isClosing = true
        let channel = context.channel
        context.writeAndFlush(wrapOutboundOut(ByteBuffer())).whenComplete { _ in channel.close(promise: nil) }
        let forcedClose = context.eventLoop.scheduleTask(in: Self.closeGrace) { channel.close(promise: nil) }
        channel.closeFuture.whenComplete { _ in forcedClose.cancel() }
    }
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
