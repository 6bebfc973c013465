// Limits the open connections of one listener; each connection holds one slot. Remote hosts share a pool of
// slots that no single host can exhaust. Local processes have a separate pool. Thread-safe.
import NIOCore
import Synchronization

package final class ConnectionLimiter: Sendable {
    /// The origin of a connection.
    package enum Client: Hashable, Sendable {
        /// A process of this machine.
        case local
        case host(String)

        /// A client is local if it uses a Unix socket, a loopback address, or the address that it connected to.
        package init(remote: SocketAddress?, local: SocketAddress?) {
            guard let host = Self.normalizedIP(remote) else {
                self = .local
                return
            }
            let isLoopback = host.hasPrefix("127.") || host == "::1"
            self = (isLoopback || host == Self.normalizedIP(local)) ? .local : .host(host)
        }

        /// The IP address, without the prefix of an IPv4-mapped one; nil for a Unix socket.
        private static func normalizedIP(_ address: SocketAddress?) -> String? {
            guard let host = address?.ipAddress else { return nil }
            return host.hasPrefix("::ffff:") && host.contains(".") ? String(host.dropFirst("::ffff:".count)) : host
        }
    }

    private struct State {
        var hosts: FairSlots
        var localCount = 0
        var nextReport = NIODeadline.uptimeNanoseconds(0)
    }

    /// The minimum time between reports of refused connections.
    private static let reportInterval = TimeAmount.seconds(10)
    private let localMax: Int
    private let state: Mutex<State>

    /// `hosts` is the limit for all remote hosts together, of which one host gets at most half. `local` is the limit
    /// for this machine.
    package init(hosts: Int, local: Int) {
        localMax = local
        state = Mutex(State(hosts: FairSlots(hosts)))
    }

    /// Allows `limit` connections from each remote host and from this machine, and twice as many from all remote hosts
    /// together.
    package convenience init(_ limit: Int) { self.init(hosts: 2 * limit, local: limit) }

    /// Takes a slot until the connection is closed. Returns false if its client has none left; `report` then gets the
    /// client's address, at most once per `reportInterval`.
    package func admit(_ channel: any Channel, report: (String) -> Void = { _ in }) -> Bool {
        let client = Client(remote: channel.remoteAddress, local: channel.localAddress)
        guard reserve(client) else {
            if isReportDue(.now()) { report(channel.remoteAddress?.ipAddress ?? "a local socket") }
            return false
        }
        channel.closeFuture.whenComplete { _ in self.release(client) }
        return true
    }

    /// Takes a slot, which the caller must `release`. Returns false if the client has none left.
    package func reserve(_ client: Client) -> Bool {
        state.withLock { state in
            switch client {
            case .host(let host): return state.hosts.reserve(host)
            case .local:
                guard state.localCount < localMax else { return false }
                state.localCount += 1
                return true
            }
        }
    }

    package func release(_ client: Client) {
        state.withLock { state in
            switch client {
            case .host(let host): state.hosts.release(host)
            case .local: state.localCount -= 1
            }
        }
    }

    private func isReportDue(_ now: NIODeadline) -> Bool {
        state.withLock { state in
            guard state.nextReport <= now else { return false }
            state.nextReport = now + Self.reportInterval
            return true
        }
    }
}
