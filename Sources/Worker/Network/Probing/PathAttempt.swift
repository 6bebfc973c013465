// One attempt to reach an address: a TCP handshake, or a UDP packet and its answer. The socket never blocks, and belongs
// to the network namespace in which the attempt began. So an answer that is late can still be collected.
import API
import CLinux
import Glibc

/// Not thread-safe.
package final class PathAttempt {
    package enum Ending: Hashable, Sendable {
        /// The bytes are those of the UDP answer; empty for TCP.
        case answered([UInt8])
        case failed(errno: Int32)
    }

    private static let answerBytesMax = 512

    /// How the attempt has ended; nil while it waits.
    package private(set) var ending: Ending?
    private let descriptor: Int32
    private let isTCP: Bool

    /// Sends `packet` by UDP or, without one, connects by TCP.
    package init(to address: IPAddress, port: UInt16, packet: [UInt8]? = nil) {
        isTCP = packet == nil
        let descriptor = address.openSocket(isTCP ? SOCK_STREAM : SOCK_DGRAM)
        self.descriptor = descriptor
        guard descriptor >= 0,
            address.withSocketAddress(port, { connect(descriptor, $0, $1) }) == 0 || errno == EINPROGRESS,
            packet.map({ send(descriptor, $0, $0.count, 0) == $0.count }) ?? true
        else {
            ending = .failed(errno: errno)
            return
        }
    }

    deinit {
        guard descriptor >= 0 else { return }
        // End with a reset, so that neither side keeps the connection in TIME_WAIT.
        var abort = linger(l_onoff: 1, l_linger: 0)
        if isTCP { setsockopt(descriptor, SOL_SOCKET, SO_LINGER, &abort, socklen_t(MemoryLayout<linger>.size)) }
        close(descriptor)
    }

    /// Blocks until one attempt of each group has ended, or for `limit`.
    package static func wait(for groups: [[PathAttempt]], limit: Duration) {
        let deadline = ContinuousClock.now + limit
        while true {
            let waiting = groups.filter { group in group.allSatisfy { $0.ending == nil } }.flatMap { $0 }
            if waiting.isEmpty { return }
            var polled = waiting.map {
                pollfd(fd: $0.descriptor, events: Int16($0.isTCP ? POLLOUT : POLLIN), revents: 0)
            }
            let milliseconds = max(0, Int32((deadline - .now) / .milliseconds(1)))
            poll(&polled, nfds_t(polled.count), milliseconds)
            for (attempt, state) in zip(waiting, polled) where state.revents != 0 { attempt.collect() }
            if milliseconds == 0 { return }
        }
    }

    private func collect() {
        if isTCP {
            var (code, size): (Int32, socklen_t) = (0, socklen_t(MemoryLayout<Int32>.size))
            if getsockopt(descriptor, SOL_SOCKET, SO_ERROR, &code, &size) != 0 { code = errno }
            ending = code == 0 ? .answered([]) : .failed(errno: code)
        } else {
            var buffer = [UInt8](repeating: 0, count: Self.answerBytesMax)
            let count = recv(descriptor, &buffer, Self.answerBytesMax, 0)
            ending = count < 0 ? .failed(errno: errno) : .answered(Array(buffer[..<count]))
        }
    }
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
