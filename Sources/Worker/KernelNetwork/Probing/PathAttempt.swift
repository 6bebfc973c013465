// One attempt to reach an address: a TCP handshake with or without a full packet, or a UDP packet and its answer. The
// socket never blocks, and belongs to the network namespace in which the attempt began. So an answer that is late can
// still be collected. For TCP the other machine's kernel answers, however busy its programs are.
import API
import CLinux
import Glibc
import NetLoss

/// Not thread-safe.
package final class PathAttempt {
    package enum Load: Hashable, Sendable {
        /// A TCP handshake. If it is collected at once, a reset replaces its last step, and no server accepts it.
        case handshake
        /// A TCP handshake, and then one packet of the largest size that the connection allows.
        case fullPacket
        /// A TCP handshake, and then `burstBytes`.
        case burst
        case datagram([UInt8])
    }

    package enum Ending: Hashable, Sendable {
        /// The bytes are those of the UDP answer; empty for TCP.
        case answered([UInt8])
        case failed(errno: Int32)
    }

    /// A server takes so many bytes without reading them.
    package static let burstBytes: Int = 48 << 10
    /// The source ports of an attempt for a trial pod. IANA reserves them, and no NAT chooses them for another client.
    package static let markedPorts: ClosedRange<UInt16> = 225...241
    /// A packet that has crossed a router has a lower one.
    package static let markedHopLimit: UInt8 = 255
    private static let answerBytesMax = 512
    /// A full packet begins a TLS record that is longer than the packet, so a server waits for more and logs nothing.
    private static let (recordStart, packetBytesMax): ([UInt8], Int) = ([0x16, 0x03, 0x01, 0x3f, 0xff], 9000)

    /// How the attempt has ended; nil while it waits.
    package private(set) var ending: Ending?
    /// Whether the handshake has succeeded, and the full packet is sent.
    package private(set) var hasSentFullPacket: Bool = false
    /// How long after its start the attempt was last seen to wait. A caller that is starved of CPU only sees less.
    package private(set) var waited: Duration = .zero
    /// How long after its start the attempt was seen to have ended.
    package private(set) var lasted: Duration = .zero
    private let began: ContinuousClock.Instant = .now
    /// -1 once the attempt has ended.
    private var descriptor: Int32
    private let load: Load
    private var endedRepeated: Bool = false

    /// With `isForTrialPod`, a node on the same network passes the connection to its trial pod (`TrialPodTable`).
    package init(to address: IPAddress, port: UInt16, _ load: Load = .handshake, isForTrialPod: Bool = false) {
        self.load = load
        descriptor = address.openSocket(load.isTCP ? SOCK_STREAM : SOCK_DGRAM)
        if descriptor >= 0, isForTrialPod { markForTrialPod(address.family) }
        if descriptor < 0 || !begin(address, port) { end(.failed(errno: errno)) }
    }

    /// If no source port is free, the attempt is an ordinary one.
    private func markForTrialPod(_ family: IPFamily) {
        var hops: Int32 = Int32(Self.markedHopLimit)
        let (level, option): (Int, Int32) = family == .v4 ? (IPPROTO_IP, IP_TTL) : (IPPROTO_IPV6, IPV6_UNICAST_HOPS)
        setsockopt(descriptor, Int32(level), option, &hops, socklen_t(MemoryLayout<Int32>.size))
        let any: IPAddress? = IPAddress(family, number: 0)
        for port in Self.markedPorts.shuffled() {
            if any?.withSocketAddress(port, { bind(descriptor, $0, $1) }) == 0 { return }
        }
    }

    deinit { closeSocket() }

    /// Whether the kernel had to send one of the attempt's packets again.
    package var wasRepeated: Bool {
        descriptor < 0 ? endedRepeated : load.isTCP && counters.retransmissions > 0
    }

    /// Blocks until one attempt of each group has ended, or for `limit`.
    package static func wait(for groups: [[PathAttempt]], limit: Duration) {
        let deadline = ContinuousClock.now + limit
        // No event tells of an acknowledgement, so the wait looks for it after pauses that double.
        var pause: Int32 = 2
        while true {
            let waiting = groups.filter { group in group.allSatisfy { $0.ending == nil } }.flatMap { $0 }
            if waiting.isEmpty { return }
            var polled = waiting.map { pollfd(fd: $0.descriptor, events: Int16($0.awaitedEvents), revents: 0) }
            let left = max(0, Int32((deadline - .now) / .milliseconds(1)))
            let looks: Bool = waiting.contains(where: \.hasSentFullPacket)
            poll(&polled, nfds_t(polled.count), looks ? min(left, pause) : left)
            if looks { pause = min(left, 2 * pause) }
            for (attempt, state) in zip(waiting, polled) where state.revents != 0 || attempt.hasSentFullPacket {
                attempt.collect()
            }
            if left == 0 { return }
        }
    }

    private var awaitedEvents: Int32 { hasSentFullPacket ? 0 : load.isTCP ? POLLOUT : POLLIN }

    private var counters: TCPCounters {
        var (raw, size) = (TCPCounters.Raw(), socklen_t(MemoryLayout<TCPCounters.Raw>.size))
        getsockopt(descriptor, Int32(IPPROTO_TCP), TCP_INFO, &raw, &size)
        return TCPCounters(raw)
    }

    private var pendingError: Int32 {
        var (code, length): (Int32, socklen_t) = (0, socklen_t(MemoryLayout<Int32>.size))
        return getsockopt(descriptor, SOL_SOCKET, SO_ERROR, &code, &length) == 0 ? code : errno
    }

    private func begin(_ address: IPAddress, _ port: UInt16) -> Bool {
        // The kernel then holds the handshake's last packet back for a moment.
        var isQuick: Int32 = 0
        if load == .handshake {
            setsockopt(descriptor, Int32(IPPROTO_TCP), TCP_QUICKACK, &isQuick, socklen_t(MemoryLayout<Int32>.size))
        }
        var room: Int32 = Int32(Self.burstBytes)
        if load == .burst { setsockopt(descriptor, SOL_SOCKET, SO_SNDBUF, &room, socklen_t(MemoryLayout<Int32>.size)) }
        guard address.withSocketAddress(port, { connect(descriptor, $0, $1) }) == 0 || errno == EINPROGRESS else {
            return false
        }
        guard case .datagram(let packet) = load else { return true }
        return send(descriptor, packet, packet.count, 0) == packet.count
    }

    private func collect() {
        guard load.isTCP else {
            var buffer = [UInt8](repeating: 0, count: Self.answerBytesMax)
            let count = recv(descriptor, &buffer, Self.answerBytesMax, 0)
            return end(count < 0 ? .failed(errno: errno) : .answered(Array(buffer[..<count])))
        }
        if !hasSentFullPacket {
            let code: Int32 = pendingError
            guard code == 0, load != .handshake else { return end(code == 0 ? .answered([]) : .failed(errno: code)) }
            let size: Int = load == .burst ? Self.burstBytes : min(counters.segmentBytes, Self.packetBytesMax)
            let packet: [UInt8] = Self.recordStart + repeatElement(0, count: max(0, size - Self.recordStart.count))
            guard send(descriptor, packet, packet.count, Int32(MSG_NOSIGNAL)) >= 0 else {
                return end(.failed(errno: errno))
            }
            hasSentFullPacket = true
        }
        // A trial pod that has closed the connection meanwhile answers the packet with a reset, which does as well.
        // It only cuts a burst short.
        let elapsed: Duration = .now - began
        if counters.isSending { return waited = elapsed }
        let code: Int32 = load == .burst ? pendingError : 0
        end(code == 0 ? .answered([]) : .failed(errno: code))
    }

    private func end(_ ending: Ending) {
        (self.ending, endedRepeated, lasted) = (ending, wasRepeated, .now - began)
        closeSocket()
    }

    private func closeSocket() {
        guard descriptor >= 0 else { return }
        // End with a reset, so that neither side keeps the connection in TIME_WAIT.
        var abort = linger(l_onoff: 1, l_linger: 0)
        if load.isTCP { setsockopt(descriptor, SOL_SOCKET, SO_LINGER, &abort, socklen_t(MemoryLayout<linger>.size)) }
        close(descriptor)
        descriptor = -1
    }
}

extension PathAttempt.Load {
    fileprivate var isTCP: Bool { if case .datagram = self { false } else { true } }
}

extension IPAddress {
    /// Opens a non-blocking socket of this address's family; -1 if that fails.
    func openSocket(_ kind: __socket_type) -> Int32 {
        socket(family.number, Int32(kind.rawValue | SOCK_CLOEXEC.rawValue | SOCK_NONBLOCK.rawValue), 0)
    }

    /// Calls `body` with a `sockaddr_in` or `sockaddr_in6` for this address.
    func withSocketAddress(_ port: UInt16, _ body: (UnsafePointer<sockaddr>?, socklen_t) -> Int32) -> Int32 {
        // After the family and the port, IPv4 has 8 unused bytes. IPv6 has a flow label and a scope around the address.
        let zeros: [UInt8] = [0, 0, 0, 0]
        var raw: [UInt8] = withUnsafeBytes(of: sa_family_t(family.number)) { Array($0) }
        raw += [UInt8(port >> 8), UInt8(port & 0xff)]
        for part in isV4 ? [bytes, zeros, zeros] : [zeros, bytes, zeros] { raw += part }
        return raw.withUnsafeBytes { body($0.baseAddress?.assumingMemoryBound(to: sockaddr.self), socklen_t($0.count)) }
    }
}
