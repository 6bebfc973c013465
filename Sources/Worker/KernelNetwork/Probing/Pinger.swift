// Sends ICMP echo requests and collects their answers, without ever waiting. The other machine's kernel answers, so a
// ping tells a dead machine from one whose programs are stopped or starved.
import API
import CLinux
import Glibc

/// Not thread-safe.
package final class Pinger {
    /// One call of `answers` reads at most so many packets of each family.
    private static let packetsMax: Int = 4096
    /// `SOL_RAW`, and the number of both `ICMP_FILTER` and `ICMP6_FILTER`.
    private static let (rawLevel, filterOption): (Int32, Int32) = (255, 1)

    private var sockets: [IPFamily: Int32] = [:]
    private let identifier: [UInt8] = [.random(in: 0 ... .max), .random(in: 0 ... .max)]

    package init() {}

    deinit { for descriptor in sockets.values { close(descriptor) } }

    /// A request that the kernel cannot send counts as lost.
    package func ping(_ address: IPAddress) throws(NetlinkError) {
        let descriptor: Int32 = try socket(address.family)
        var packet: [UInt8] = [address.isV4 ? 8 : 128, 0, 0, 0] + identifier + [0, 0]
        // For IPv6 the kernel replaces the checksum.
        let checksum: UInt16 = InternetChecksum.of(packet)
        (packet[2], packet[3]) = (UInt8(checksum >> 8), UInt8(checksum & 0xff))
        _ = address.withSocketAddress(0) { Int32(sendto(descriptor, packet, packet.count, 0, $0, $1)) }
    }

    /// The addresses that have answered a ping since the last call.
    package func answers() -> Set<IPAddress> {
        var found: Set<IPAddress> = []
        for (family, descriptor) in sockets {
            for _ in 0..<Self.packetsMax {
                var source = [UInt8](repeating: 0, count: MemoryLayout<sockaddr_in6>.size)
                var length = socklen_t(source.count)
                let count: Int = source.withUnsafeMutableBytes {
                    recvfrom(descriptor, nil, 0, 0, $0.baseAddress?.assumingMemoryBound(to: sockaddr.self), &length)
                }
                if count < 0 { break }
                if let address = IPAddress(bytes: Array(source[family == .v4 ? 4..<8 : 8..<24])) {
                    found.insert(address)
                }
            }
        }
        return found
    }

    /// The socket receives only echo replies.
    private func socket(_ family: IPFamily) throws(NetlinkError) -> Int32 {
        if let known = sockets[family] { return known }
        let kind = Int32(SOCK_RAW.rawValue | SOCK_CLOEXEC.rawValue | SOCK_NONBLOCK.rawValue)
        let descriptor: Int32 = Glibc.socket(family.number, kind, Int32(family == .v4 ? IPPROTO_ICMP : IPPROTO_ICMPV6))
        guard descriptor >= 0 else { throw NetlinkError(request: "open a socket for pings", errno: errno) }
        // A set bit blocks the type with its number.
        var blocked = [UInt32](repeating: .max, count: family == .v4 ? 1 : 8)
        let reply: Int = family == .v4 ? 0 : 129
        blocked[reply / 32] &= ~(1 << UInt32(reply % 32))
        let level: Int32 = family == .v4 ? Self.rawLevel : Int32(IPPROTO_ICMPV6)
        guard setsockopt(descriptor, level, Self.filterOption, blocked, socklen_t(4 * blocked.count)) == 0 else {
            let error = NetlinkError(request: "filter the socket for pings", errno: errno)
            close(descriptor)
            throw error
        }
        sockets[family] = descriptor
        return descriptor
    }
}
