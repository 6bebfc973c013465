// Joins two byte streams: each sends the bytes that the other receives, with back-pressure and half-close both ways.
// Used for kubectl's exec through the API server and for CONNECT. It must never buffer more than one read above the
// watermark.
import NIOCore
import Synchronization

extension RawConnection {
    /// Forwards received bytes and the half-close to `other`; when this connection closes, so does `other`.
    package func forward(to other: RawConnection) {
        onInputClosed { other.shutdownOutput() }
        onClose { other.close() }
        onReceive { [weak self] bytes in
            other.send(bytes)
            guard let self, !other.isWritable else { return }
            self.pauseReading()
            other.onWritable { [weak self] in self?.resumeReading() }
        }
    }

    /// Joins two connections in both directions until both are closed.
    package func pipe(to other: RawConnection) {
        forward(to: other)
        other.forward(to: self)
    }
}

extension HTTPResponseWriter {
    /// Answers with `status` (101, or 200 to CONNECT) and joins the client's connection to `other`, which is closed
    /// when the client is gone already.
    package func join(_ other: RawConnection, status: Int, headers: [(String, String)] = []) {
        let flag = JoinFlag()
        upgradeToRaw(status: status, headers: headers) { client in
            flag.isJoined.store(true, ordering: .relaxed)
            client.pipe(to: other)
        }
        onClose { if !flag.isJoined.load(ordering: .relaxed) { other.abort() } }
    }
}

/// Records whether the upgrade took place, as opposed to the client disconnecting first.
private final class JoinFlag: Sendable {
    let isJoined = Atomic<Bool>(false)
}
