// Detects whether a plaintext connection speaks HTTP/2 or HTTP/1.1, from its first bytes. It passes the bytes that it
// has read on to the chosen handlers. It has a timeout, and reads no more than it needs.
import NIOCore

/// Looks at the first bytes of a connection: an HTTP/2 client begins with `PRI * HTTP/2.0`.
final class PrefaceSniffer: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer
    private static let preface = Array("PRI ".utf8)
    private let timeout: TimeAmount
    private let installHandlers: (any Channel, _ isHTTP2: Bool) throws -> Void
    private var timeoutTask: Scheduled<Void>?
    private var buffered = ByteBuffer()
    private var isDecided = false

    init(timeout: TimeAmount, installHandlers: @escaping (any Channel, Bool) throws -> Void) {
        self.timeout = timeout
        self.installHandlers = installHandlers
    }

    func handlerAdded(context: ChannelHandlerContext) {
        let channel = context.channel
        timeoutTask = context.eventLoop.scheduleTask(in: timeout) { channel.close(promise: nil) }
    }

    func handlerRemoved(context: ChannelHandlerContext) { timeoutTask?.cancel() }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var bytes = unwrapInboundIn(data)
        guard !isDecided else { return context.fireChannelRead(wrapInboundOut(bytes)) }
        buffered.writeBuffer(&bytes)
        let start = Array(buffered.readableBytesView.prefix(Self.preface.count))
        guard Self.preface.starts(with: start) else { return decide(false, context) }
        if start.count == Self.preface.count { decide(true, context) }
    }

    private func decide(_ isHTTP2: Bool, _ context: ChannelHandlerContext) {
        isDecided = true
        timeoutTask?.cancel()
        do {
            try installHandlers(context.channel, isHTTP2)
            context.fireChannelRead(wrapInboundOut(buffered))
            buffered = ByteBuffer()
            context.pipeline.syncOperations.removeHandler(self, promise: nil)
        } catch {
            context.close(promise: nil)
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }
}
