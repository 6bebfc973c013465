// Lists the connections of a server that have left HTTP, such as those of `kubectl exec`. Their clients cannot resume
// them, so a master names them to its balancers, which see only TLS.
import NIOCore
import Synchronization

package final class UpgradedConnections: Sendable {
    /// The limit on the ports that `ports` returns.
    private static let listedMax: Int = 1000

    private let portsByHost: Mutex<[String: Set<Int>]> = Mutex([:])

    package init() {}

    /// The client's ports of the upgraded connections from a host.
    package func ports(of host: String) -> [Int] {
        portsByHost.withLock { Array(($0[host] ?? []).prefix(Self.listedMax)) }
    }

    /// Lists the connection until it closes.
    func add(_ channel: any Channel) {
        guard let address = channel.remoteAddress, let (host, port) = splitAuthority(formatAddress(address)), let port
        else { return }
        portsByHost.withLock { _ = $0[host, default: []].insert(port) }
        channel.closeFuture.whenComplete { [self] _ in
            portsByHost.withLock { all in
                all[host]?.remove(port)
                if all[host]?.isEmpty == true { all[host] = nil }
            }
        }
    }
}
