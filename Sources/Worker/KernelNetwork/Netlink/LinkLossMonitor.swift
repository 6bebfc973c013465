// Listens to netlink notifications for a device losing routes or addresses, because another program removed them or the
// device went down. A check without changes costs one system call, whatever the cluster's size. It reports only that
// something was lost; the caller finds out what.
import CLinux
import Glibc

/// Not thread-safe.
package final class LinkLossMonitor {
    private let descriptor: Int32
    private let isForOwnDevice: Bool

    /// Starts watching for losses in the caller's network namespace. With `isForOwnDevice`, any change of a device or
    /// of its neighbour and forwarding entries counts as a loss too.
    package init(isForOwnDevice: Bool = false) throws(NetlinkError) {
        self.isForOwnDevice = isForOwnDevice
        descriptor = socket(
            AF_NETLINK, Int32(SOCK_RAW.rawValue | SOCK_CLOEXEC.rawValue | SOCK_NONBLOCK.rawValue), NETLINK_ROUTE)
        guard descriptor >= 0 else { throw NetlinkError(request: "netlink socket", errno: errno) }
        var address = sockaddr_nl()
        address.nl_family = sa_family_t(AF_NETLINK)
        address.nl_groups = UInt32(
            RTMGRP_LINK | RTMGRP_IPV4_IFADDR | RTMGRP_IPV4_ROUTE | RTMGRP_IPV6_IFADDR | RTMGRP_IPV6_ROUTE)
        if isForOwnDevice { address.nl_groups |= UInt32(RTMGRP_NEIGH) }
        let isBound = withUnsafePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                bind(descriptor, $0, socklen_t(MemoryLayout<sockaddr_nl>.size)) == 0
            }
        }
        // All properties are set, so `deinit` closes the socket after a throw too.
        guard isBound else { throw NetlinkError(request: "subscribe to route changes", errno: errno) }
    }

    deinit { close(descriptor) }

    /// Whether one of these devices has lost a route or an address, or has gone down, since the last call.
    package func hasLoss(on devices: Set<UInt32>) -> Bool {
        var isLost = false
        var buffer = [UInt8](repeating: 0, count: 1 << 16)
        while true {
            let count = recv(descriptor, &buffer, buffer.count, 0)
            if count > 0 {
                let affected = NetlinkReply.all(in: buffer[..<count]).compactMap(affectedDevice)
                isLost = isLost || affected.contains(where: devices.contains)
            } else if count < 0, errno == ENOBUFS {
                // The socket's buffer overflowed, so notifications were lost.
                isLost = true
            } else if count == 0 || errno != EINTR {
                return isLost
            }
        }
    }

    /// The index of the device that a notification reports a loss for; nil for any other notification.
    private func affectedDevice(_ reply: NetlinkReply) -> UInt32? {
        switch Int(reply.type) {
        case Int(RTM_DELLINK): return reply.structure(ifinfomsg.self).map { UInt32(bitPattern: $0.ifi_index) }
        case Int(RTM_NEWLINK):
            return reply.structure(ifinfomsg.self).flatMap {
                isForOwnDevice || $0.ifi_flags & UInt32(IFF_UP) == 0 ? UInt32(bitPattern: $0.ifi_index) : nil
            }
        case Int(RTM_NEWNEIGH), Int(RTM_DELNEIGH):
            return reply.structure(ndmsg.self).map { UInt32(bitPattern: $0.ndm_ifindex) }
        case Int(RTM_DELADDR): return reply.structure(ifaddrmsg.self)?.ifa_index
        case Int(RTM_DELROUTE):
            return reply.attributes(after: MemoryLayout<rtmsg>.size)[UInt16(RTA_OIF.rawValue)].map(Links.parseUInt32)
        default: return nil
        }
    }
}
