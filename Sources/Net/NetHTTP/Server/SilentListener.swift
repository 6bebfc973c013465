// Takes one address away from a listener on all addresses, and answers no new client there. It needs no privileges: the
// kernel prefers the listener with the exact address, and this one drops every packet with a usual hop limit.
import Glibc
import NIOCore
import NIOPosix

final class SilentListener: Sendable {
    private static let hopsMin: Int32 = 255

    private let socket: Int32

    /// Runs on the event loop of `listener`, which has the port.
    init(at host: String, beside listener: any Channel) throws {
        let address = try SocketAddress(ipAddress: host, port: listener.localAddress?.port ?? 0)
        let isIPv4 = address.protocol == .inet
        try listener.syncOptions?.setOption(.socket(.init(SOL_SOCKET), .init(SO_REUSEPORT)), value: 1)
        // The name of the type of streams needs CLinux, which this module does not use.
        let stream: Int32 = 1
        socket = Glibc.socket(isIPv4 ? AF_INET : AF_INET6, stream | O_CLOEXEC, 0)
        let (ip, ip6) = (Int32(IPPROTO_IP), Int32(IPPROTO_IPV6))
        let options: [(level: Int32, name: Int32, value: Int32)] = [
            (SOL_SOCKET, SO_REUSEADDR, 1), (SOL_SOCKET, SO_REUSEPORT, 1), (ip, IP_FREEBIND, 1),
            isIPv4 ? (ip, IP_MINTTL, Self.hopsMin) : (ip6, IPV6_MINHOPCOUNT, Self.hopsMin)
        ]
        let isSet = options.allSatisfy { [socket] option in
            withUnsafeBytes(of: option.value) {
                setsockopt(socket, option.level, option.name, $0.baseAddress, socklen_t($0.count)) == 0
            }
        }
        guard isSet, address.withSockAddr({ bind(socket, $0, socklen_t($1)) }) == 0, listen(socket, 0) == 0 else {
            throw IOError(errnoCode: errno, reason: "listening on \(host)")
        }
    }

    deinit { if socket >= 0 { close(socket) } }
}
