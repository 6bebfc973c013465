// Joins two byte streams: each sends the bytes that the other receives, with back-pressure and half-close both ways.
// Used for kubectl's exec through the API server and for CONNECT. It must never buffer more than one read above the
// watermark.
import NIOCore
import Synchronization

extension RawConnection {
    /// Forwards received bytes and the half-close to `other`; when this connection closes or is cut, so is `other`.
    /// `filter` returns the bytes to send for those that were received.
    package func forward(to other: RawConnection, filter: @escaping @Sendable (ByteBuffer) -> ByteBuffer = { $0 }) {
        onReceive { [weak self] bytes in
            other.send(filter(bytes))
            guard let self, !other.isWritable else { return }
            self.pauseReading()
            other.onWritable { [weak self] in self?.resumeReading() }
        }
        // These come second, so that they follow the bytes of a connection that has ended already.
        onInputClosed { if !self.isCut { other.shutdownOutput() } }
        onClose { if self.isCut { other.cut() } else { other.close() } }
    }

    /// Joins two connections in both directions until both are closed.
    package func pipe(to other: RawConnection) {
        forward(to: other)
        other.forward(to: self)
    }
}

extension HTTPResponseWriter {
    /// Answers with `status` (101, or 200 to CONNECT) and joins the client's connection to `other`, which is closed
    /// when the client is gone already. For a remote command over SPDY, `commandFailure` is what the client gets on its
    /// error stream if the session ends without a result.
    package func join(
        _ other: RawConnection, status: Int, headers: [(String, String)] = [], commandFailure: ByteBuffer? = nil
    ) {
        let flag = JoinFlag()
        upgradeToRaw(status: status, headers: headers) { client in
            flag.isJoined.store(true, ordering: .relaxed)
            guard let commandFailure else { return client.pipe(to: other) }
            SPDYRelay.join(client, to: other, failure: commandFailure)
        }
        onClose { if !flag.isJoined.load(ordering: .relaxed) { other.abort() } }
    }
}

/// Records whether the upgrade took place, as opposed to the client disconnecting first.
private final class JoinFlag: Sendable {
    let isJoined = Atomic<Bool>(false)
}
