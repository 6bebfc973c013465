// Queues the calls that exceed the server's limit of concurrent streams. NIOHTTP2 could queue their frames itself, but
// it scans its whole queue at each flush, so n calls would cost n² steps. Confined to the connection's event loop.
import NIOCore
import NIOHTTP2

/// The calls of one connection that wait for a stream.
final class GRPCCallQueue: ChannelInboundHandler {
    typealias InboundIn = HTTP2Frame
    /// Opens the call's stream. The future completes when the stream is closed or could not be opened.
    typealias Open = @Sendable (GRPCCall) -> EventLoopFuture<Void>

    /// The limit on concurrent streams until the server sends its own. NIOHTTP2 starts with the same value.
    private static let initialStreamsMax = 100

    private var streamsMax = GRPCCallQueue.initialStreamsMax
    private var openStreams = 0
    private var waiting = CircularBuffer<(call: GRPCCall, open: Open)>()
    private var isEnded = false
    private var isOpening = false

    func enqueue(_ call: GRPCCall, _ open: @escaping Open) {
        if isEnded { return refuse(call) }
        waiting.append((call, open))
        openNext()
    }

    private func openNext() {
        // Prevents recursion: a stream that cannot be opened completes at once and calls this function from the loop
        // below.
        if isOpening { return }
        isOpening = true
        defer { isOpening = false }
        while openStreams < streamsMax, let next = waiting.popFirst() {
            // Skips a call that has timed out or was cancelled while it waited.
            if next.call.isEnded { continue }
            openStreams += 1
            next.open(next.call).assumeIsolated().whenComplete { _ in
                self.openStreams -= 1
                self.openNext()
            }
        }
    }

    private func refuse(_ call: GRPCCall) {
        call.ended(.failure(GRPCStatus(.unavailable, "the connection was closed", mayHaveRun: false)))
    }

    private func refuseAll() {
        isEnded = true
        let remaining = waiting
        waiting.removeAll()
        for (call, _) in remaining { refuse(call) }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch unwrapInboundIn(data).payload {
        case .settings(.settings(let settings)):
            if let limit = settings.last(where: { $0.parameter == .maxConcurrentStreams }) { streamsMax = limit.value }
            openNext()
        // The server takes no more streams: another connection has to carry the calls.
        case .goAway: refuseAll()
        default: break
        }
        context.fireChannelRead(data)
    }

    func channelInactive(context: ChannelHandlerContext) {
        refuseAll()
        context.fireChannelInactive()
    }
}
