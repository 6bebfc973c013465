// What a connection needs in order to end well. Closing a channel drops what NIO still buffers, and the kernel drops
// the rest as soon as the peer sends anything. So an orderly end waits for `whenDelivered`, and a cut uses
// `resetOnClose`. Everything here must be called on the channel's event loop.
import Glibc
import NIOCore

extension Channel {
    /// The written bytes that the peer's machine has not acknowledged; 0 once the channel is closed.
    package var undeliveredBytes: Int {
        withSocket { socket in
            var inKernel: CInt = 0
            if ioctl(socket, UInt(TIOCOUTQ), &inKernel) != 0 { inKernel = 0 }
            return try Int(inKernel) + (syncOptions?.getOption(.bufferedWritableBytes) ?? 0)
        } ?? 0
    }

    /// Calls `callback` once the peer's machine has all flushed bytes, or the channel is closed. With `patience`, also
    /// when the peer has taken nothing for that long; without it, a living peer may take as long as it likes.
    package func whenDelivered(patience: TimeAmount? = nil, _ callback: @escaping () -> Void) {
        pollDelivery(after: .milliseconds(5), last: (bytes: .max, at: .now()), patience, callback)
    }

    /// The kernel has no event for an empty send queue.
    private func pollDelivery(
        after pause: TimeAmount, last: (bytes: Int, at: NIODeadline), _ patience: TimeAmount?,
        _ callback: @escaping () -> Void
    ) {
        let (bytes, now) = (undeliveredBytes, NIODeadline.now())
        let progress = bytes == last.bytes ? last : (bytes: bytes, at: now)
        guard bytes > 0, patience.map({ now - progress.at < $0 }) ?? true else { return callback() }
        eventLoop.assumeIsolated().scheduleTask(in: pause) {
            self.pollDelivery(after: min(pause * 2, .seconds(1)), last: progress, patience, callback)
        }
    }

    /// Makes the close of this channel a reset, which the peer cannot take for the end of the stream.
    package func resetOnClose() {
        withSocket { socket in
            var atOnce = linger(l_onoff: 1, l_linger: 0)
            setsockopt(socket, SOL_SOCKET, SO_LINGER, &atOnce, socklen_t(MemoryLayout<linger>.size))
        }
    }

    /// Runs `body` with the descriptor. Returns nil if the channel is closed or has no socket.
    @discardableResult
    func withSocket<Value>(_ body: (CInt) throws -> Value) -> Value? {
        do { return try pipeline.syncOperations.withUnsafeTransportIfAvailable(of: CInt.self, body) } catch {
            return nil
        }
    }

    /// For a listener: pauses after a failed `accept`. Without free descriptors it would otherwise keep its loop busy.
    package func pauseAfterFailedAccepts() throws {
        try pipeline.syncOperations.addHandler(AcceptBackoffHandler { _ in .milliseconds(100) })
    }
}
