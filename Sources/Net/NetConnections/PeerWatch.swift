// Ends a TCP connection whose peer is dead, and never one whose peer merely reads nothing: the kernel of a living peer
// answers the probes of its closed window. `TCP_USER_TIMEOUT` cannot tell the two apart, so it is not used.
import Glibc
import NIOCore

/// What the kernel knows about the peer of one connection.
package struct PeerSigns: Sendable {
    /// So many retransmissions or probes in a row without an answer are no longer chance.
    private static let unansweredMax = 3
    /// The retransmissions of one segment that take at least 25 s.
    private static let retransmissionsMax = 7

    /// The retransmissions of the oldest unacknowledged segment.
    package var retransmissions: Int
    /// The unanswered probes of an idle connection or of a closed window.
    package var probes: Int
    /// The time since the last segment from the peer. A closed window is probed only every two minutes in the end, so
    /// a long silence alone says nothing.
    package var silence: TimeAmount

    package init(retransmissions: Int, probes: Int, silence: TimeAmount) {
        self.retransmissions = retransmissions
        self.probes = probes
        self.silence = silence
    }

    /// A peer that is heard but never gets our data counts as dead too.
    package func isDead(silenceMax: TimeAmount) -> Bool {
        retransmissions >= Self.retransmissionsMax
            || (max(retransmissions, probes) >= Self.unansweredMax && silence >= silenceMax)
    }
}

/// Watches one connection until it closes. Confined to its event loop.
package final class PeerWatch {
    /// The kernel probes an idle connection after 15 s, and ends it after 40 s without an answer.
    private static let keepAlive: [(option: CInt, value: CInt)] = [
        (TCP_KEEPIDLE, 15), (TCP_KEEPINTVL, 5), (TCP_KEEPCNT, 5)
    ]
    private static let looksPerSilence: Int64 = 3

    /// Nil once the connection has closed. The timer is not cancelled, because that would search all tasks of the loop.
    private var channel: (any Channel)?
    private let silenceMax: TimeAmount

    private init(_ channel: any Channel, _ silenceMax: TimeAmount) {
        self.channel = channel
        self.silenceMax = silenceMax
    }

    /// Must be called on the channel's event loop. A Unix socket needs no watch, and gets none.
    package static func start(on channel: any Channel, silenceMax: TimeAmount = .seconds(30)) {
        guard channel.remoteAddress?.port != nil else { return }
        channel.withSocket { socket in
            var isOn: CInt = 1
            let size = socklen_t(MemoryLayout<CInt>.size)
            setsockopt(socket, SOL_SOCKET, SO_KEEPALIVE, &isOn, size)
            for (option, value) in keepAlive { setsockopt(socket, CInt(IPPROTO_TCP), option, [value], size) }
        }
        let watch = PeerWatch(channel, silenceMax)
        channel.closeFuture.assumeIsolated().whenComplete { _ in watch.channel = nil }
        watch.scheduleLook()
    }

    /// All connections of a loop are looked at in one wake-up.
    private func scheduleLook() {
        let interval = UInt64(silenceMax.nanoseconds / Self.looksPerSilence)
        let next = NIODeadline.uptimeNanoseconds((NIODeadline.now().uptimeNanoseconds / interval + 1) * interval)
        channel?.eventLoop.assumeIsolated().scheduleTask(deadline: next) { [self] in look() }
    }

    private func look() {
        guard let channel else { return }
        guard channel.withSocket(Self.signs)??.isDead(silenceMax: silenceMax) == true else { return scheduleLook() }
        channel.resetOnClose()
        channel.pipeline.fireErrorCaught(IOError(errnoCode: ETIMEDOUT, reason: "the peer does not answer"))
        channel.close(promise: nil)
    }

    private static func signs(of socket: CInt) -> PeerSigns? {
        var info = tcp_info()
        var size = socklen_t(MemoryLayout<tcp_info>.size)
        guard getsockopt(socket, CInt(IPPROTO_TCP), TCP_INFO, &info, &size) == 0 else { return nil }
        return PeerSigns(
            retransmissions: Int(info.tcpi_retransmits), probes: Int(info.tcpi_probes),
            silence: .milliseconds(Int64(min(info.tcpi_last_ack_recv, info.tcpi_last_data_recv))))
    }
}
