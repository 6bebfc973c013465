// Tracks connections that a listener has accepted but that have no handler yet. Closing the listener would kill them:
// the kernel resets those in its accept queue, and NIO closes those that are being set up. So a graceful shutdown waits
// for them.
import Glibc
import NIOCore
import NIOPosix
import Synchronization

/// Counts accepted connections. It must be the first handler in the listener's pipeline.
final class PendingAccepts: ChannelInboundHandler, Sendable {
    typealias InboundIn = NIOAny
    /// The number of accepted connections that the server has not registered yet.
    private let pendingCount = Atomic(0)

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        pendingCount.add(1, ordering: .acquiringAndReleasing)
        context.fireChannelRead(data)
    }

    /// Records that the server has registered or refused one accepted connection.
    func markHandled() { pendingCount.subtract(1, ordering: .acquiringAndReleasing) }

    /// Closes the listener and returns true, unless a connection is still in the accept queue or being set up.
    /// `areAllActive` says whether all registered connections are active. Runs on the listener's event loop, so that no
    /// connection is accepted between the check and the close.
    func close(_ listener: any Channel, if areAllActive: () -> Bool) throws -> Bool {
        let hasBacklog = try listener.pipeline.syncOperations.withUnsafeTransportIfAvailable {
            (socket: NIOBSDSocket.Handle) in
            var descriptor = pollfd(fd: socket, events: Int16(POLLIN), revents: 0)
            return poll(&descriptor, 1, 0) > 0
        }
        guard hasBacklog != true, pendingCount.load(ordering: .acquiring) == 0, areAllActive() else { return false }
        listener.close(promise: nil)
        return true
    }
}
