// Joins the small writes of an HTTP/2 connection. Each stream writes and flushes its frames by itself, and TLS makes a
// record of every write: an event for ten watches of one client would cost twenty records and ten system calls. Here
// they become one write, flushed when the event loop has run the tasks that are due. It must never hold bytes beyond
// that turn of the loop, nor let a close overtake them. Confined to its event loop.
import NIOCore

package final class WriteGatherer: ChannelOutboundHandler {
    package typealias OutboundIn = IOData
    package typealias OutboundOut = IOData

    /// The content of one TLS record. Larger writes are passed on without a copy.
    static let bytesMax = 16 << 10

    private var gathered: ByteBuffer?
    private var promise: EventLoopPromise<Void>?
    private var isFlushDue = false

    package init() {}

    package func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        guard case .byteBuffer(let bytes) = unwrapOutboundIn(data), bytes.readableBytes < Self.bytesMax else {
            pass(context)
            return context.write(data, promise: promise)
        }
        if (gathered?.readableBytes ?? 0) + bytes.readableBytes > Self.bytesMax { pass(context) }
        if gathered == nil { gathered = context.channel.allocator.buffer(capacity: max(2048, bytes.readableBytes)) }
        gathered?.writeImmutableBuffer(bytes)
        self.promise.setOrCascade(to: promise)
    }

    package func flush(context: ChannelHandlerContext) {
        guard !isFlushDue else { return }
        isFlushDue = true
        context.eventLoop.assumeIsolated().execute { [self] in flushIfDue(context) }
    }

    package func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        pass(context)
        flushIfDue(context)
        context.close(mode: mode, promise: promise)
    }

    package func handlerRemoved(context: ChannelHandlerContext) {
        (gathered, isFlushDue) = (nil, false)
        promise.take()?.fail(ChannelError.ioOnClosedChannel)
    }

    private func flushIfDue(_ context: ChannelHandlerContext) {
        guard isFlushDue else { return }
        isFlushDue = false
        pass(context)
        context.flush()
    }

    private func pass(_ context: ChannelHandlerContext) {
        guard let bytes = gathered.take() else { return }
        context.write(wrapOutboundOut(.byteBuffer(bytes)), promise: promise.take())
    }
}
