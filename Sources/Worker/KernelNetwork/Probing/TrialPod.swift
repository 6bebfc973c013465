// A network namespace without processes that is wired like a pod. The worker tries paths from it, and other workers try
// to reach it, so the packets cross forwarding, the tunnel and all rules as a pod's do. The namespace has no name, and
// the kernel removes it with its link when the worker ends. Its address must be one that no pod can get.
import API
import CLinux
import Glibc

/// Not thread-safe.
package final class TrialPod {
    /// The node's end of the link. It begins with `veth`, like the links of pods, because rules match on that.
    package static let device = "vethterntrial"
    /// The TCP port on which the trial pod accepts connections, and closes them.
    package static let port: UInt16 = 6454
    private static let innerDevice = "eth0"
    private static let backlogMax: Int32 = 1024
    /// udev replaces a MAC that the kernel has chosen, which the trial pod may have learned by then.
    private static let mac: [UInt8] = [0x02, 0x74, 0x72, 0x69, 0x61, 0x6c]

    /// The node's pod CIDRs.
    package let ranges: [CIDR]
    package let mtu: UInt32
    private var (nodeSpace, podSpace): (Int32, Int32) = (-1, -1)
    private var listeners: [Int32] = []

    /// The trial pod's address in a node's pod CIDR: the last one. In IPv4 `host-local` leaves it out as the broadcast
    /// address. In IPv6 it counts upwards, so the result is nil for a range whose end it could reach.
    package static func address(in range: CIDR) -> IPAddress? {
        let hostBits = range.family.bits - range.prefix
        guard range.prefix > 0, hostBits >= (range.isV4 ? 2 : 32) else { return nil }
        return IPAddress(range.family, number: range.address.number | ((1 << UInt128(hostBits)) - 1))
    }

    package var addresses: [IPAddress] { ranges.compactMap(Self.address(in:)) }

    /// Creates the trial pod for the caller's network namespace, and replaces an earlier one.
    package init(ranges: [CIDR], mtu: UInt32 = 1500) throws(NetlinkError) {
        (self.ranges, self.mtu) = (ranges, mtu)
        try makeNamespace()
        try Self.remove()
        let links = try Links()
        try links.addVethPair(Self.device, Self.innerDevice) { near in
            near.attribute(Int(IFLA_ADDRESS), Self.mac)
            near.attribute(Int(IFLA_MTU), mtu)
        } far: { far in
            far.attribute(Int(IFLA_MTU), mtu)
            far.attribute(Int(IFLA_NET_NS_FD), UInt32(podSpace))
        }
        let index = try Self.raise(Self.device, links)
        for (address, gateway) in wires {
            try links.addAddress(gateway, to: index)
            try links.setRoute(to: address, device: index)
        }
        try inside { () throws(NetlinkError) in try wireInside() }
    }

    deinit { for descriptor in listeners + [nodeSpace, podSpace] where descriptor >= 0 { close(descriptor) } }

    /// Removes the link at once. The kernel would do so shortly after the worker's end.
    package static func remove() throws(NetlinkError) {
        let links = try Links()
        if let index = links.index(of: device) { try links.delete(link: index) }
    }

    /// Whether the node still routes the trial pod's addresses to its link.
    package var isWired: Bool {
        do throws(NetlinkError) {
            let links = try Links()
            guard let index = links.index(of: Self.device) else { return false }
            for address in addresses where try links.device(towards: address) != index { return false }
            return true
        } catch { return false }
    }

    /// Runs `body` with the calling thread in the trial pod. Sockets that it opens stay there.
    package func inside<Value>(_ body: () throws(NetlinkError) -> Value) throws(NetlinkError) -> Value {
        guard Self.enter(podSpace) else { throw NetlinkError(request: "enter the probe pod", errno: errno) }
        defer { leave() }
        return try body()
    }

    /// Closes the connections that the kernel has accepted since the last call.
    package func closeConnections() {
        for listener in listeners {
            for _ in 0..<Self.backlogMax {
                let connection = accept(listener, nil, nil)
                if connection < 0 { break }
                close(connection)
            }
        }
    }

    /// Each address with the gateway that the pods of its range have.
    private var wires: [(address: IPAddress, gateway: IPAddress)] {
        ranges.compactMap { range in
            guard let address = Self.address(in: range), let gateway = range.address(at: 1) else { return nil }
            return (address, gateway)
        }
    }

    private func makeNamespace() throws(NetlinkError) {
        let path = "/proc/thread-self/ns/net"
        nodeSpace = open(path, O_RDONLY | O_CLOEXEC)
        // Entering its own namespace shows that the thread will be allowed to return.
        guard nodeSpace >= 0, Self.enter(nodeSpace), EmptyNetwork.unshare()
        else { throw NetlinkError(request: "create a network namespace", errno: errno) }
        defer { leave() }
        podSpace = open(path, O_RDONLY | O_CLOEXEC)
        guard podSpace >= 0 else { throw NetlinkError(request: "open \(path)", errno: errno) }
    }

    private func wireInside() throws(NetlinkError) {
        let links = try Links()
        let index = try Self.raise(Self.innerDevice, links)
        for (address, gateway) in wires {
            try links.addAddress(address, to: index)
            let route = LinkRoute(destination: CIDR(address, clamping: 0), gateway: gateway, device: index)
            try links.setRoute(route, isOnLink: true, origin: UInt8(RTPROT_STATIC))
            let listener = address.openSocket(SOCK_STREAM)
            if listener >= 0 { listeners.append(listener) }
            guard listener >= 0, address.withSocketAddress(Self.port, { bind(listener, $0, $1) }) == 0,
                listen(listener, Self.backlogMax) == 0
            else { throw NetlinkError(request: "listen at \(address)", errno: errno) }
        }
    }

    /// Brings a device up and returns its index.
    private static func raise(_ name: String, _ links: Links) throws(NetlinkError) -> UInt32 {
        guard let index = links.index(of: name) else { throw NetlinkError(request: "find \(name)", errno: ENODEV) }
        try links.setUp(index)
        return index
    }

    private static func enter(_ space: Int32) -> Bool { tern_enter_network_namespace("/proc/self/fd/\(space)") == 0 }

    private func leave() {
        // `enter` opens a file, so it fails for as long as the process has no descriptor to spare.
        while !Self.enter(nodeSpace) {
            precondition([EMFILE, ENFILE, ENOMEM].contains(errno), "a thread cannot leave the probe pod: \(errno)")
            usleep(100_000)
        }
    }
}
