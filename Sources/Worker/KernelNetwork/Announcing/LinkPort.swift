// Raw Ethernet sockets on one network device, for ARP, IPv6 neighbour discovery and the workers' beacons. They are
// needed because the kernel answers only for addresses that the node has.
import API
import CLinux
import Glibc

/// A device with an Ethernet address, in the caller's network namespace.
package struct NetworkDevice: Hashable, Sendable {
    /// The kernel's interface index.
    package var index: UInt32
    /// The device's MAC address.
    package var link: LinkAddress
}

/// The raw sockets of one device. Not thread-safe.
package final class LinkPort {
    /// The limit on the frames that are read in one go, so that a flood does not keep the reader from sending.
    static let framesMax = 2000
    private let device: NetworkDevice
    /// The sockets that receive ARP frames and beacons. Frames of every type are sent through `arp`.
    private let arp: Int32
    private let beacons: Int32
    /// The sockets for IPv6: one receives neighbour discovery frames, and the other holds the multicast memberships.
    /// They are opened when the first IPv6 address is held.
    private var discovery: (frames: Int32, groups: Int32)?
    /// The number of held addresses in each solicited-node multicast group.
    private var groups: [IPAddress: Int] = [:]

    package init(_ device: NetworkDevice) throws(NetlinkError) {
        // The properties are set last: once all are set, `deinit` runs after a throw too.
        let arp = tern_open_frame_socket(device.index, ARP.etherType)
        guard arp >= 0 else { throw NetlinkError(request: "open a socket for ARP", errno: errno) }
        let beacons = tern_open_frame_socket(device.index, Beacon.etherType)
        guard beacons >= 0 else {
            let code = errno
            close(arp)
            throw NetlinkError(request: "open a socket for beacons", errno: code)
        }
        self.device = device
        self.arp = arp
        self.beacons = beacons
    }

    deinit { for descriptor in descriptors + (discovery.map { [$0.groups] } ?? []) { close(descriptor) } }

    /// The sockets on which frames arrive, for the caller to poll.
    package var descriptors: [Int32] { [beacons, arp] + (discovery.map { [$0.frames] } ?? []) }

    /// Subscribes the device to queries for an address if `isHeld`, and otherwise unsubscribes it. ARP requests are
    /// broadcast, but IPv6 solicitations go to a multicast group that the device must join.
    package func hear(_ address: IPAddress, _ isHeld: Bool) throws(NetlinkError) {
        guard address.family == .v6 else { return }
        let sockets = if let discovery { discovery } else { try openDiscovery() }
        let group = NeighbourDiscovery.group(of: address)
        let before = groups[group] ?? 0
        let after = max(0, before + (isHeld ? 1 : -1))
        groups[group] = after > 0 ? after : nil
        // Join the group for its first address, and leave it after its last.
        guard (before > 0) != (after > 0) else { return }
        var request = ipv6_mreq()
        request.ipv6mr_interface = device.index
        withUnsafeMutableBytes(of: &request.ipv6mr_multiaddr) { $0.copyBytes(from: group.bytes) }
        let option = isHeld ? IPV6_JOIN_GROUP : IPV6_LEAVE_GROUP
        let size = socklen_t(MemoryLayout<ipv6_mreq>.size)
        guard setsockopt(sockets.groups, Int32(IPPROTO_IPV6), option, &request, size) == 0 else {
            throw NetlinkError(request: "join the multicast group of \(address)", errno: errno)
        }
    }

    private func openDiscovery() throws(NetlinkError) -> (frames: Int32, groups: Int32) {
        let frames = tern_open_discovery_socket(device.index)
        guard frames >= 0 else { throw NetlinkError(request: "open a socket for neighbour discovery", errno: errno) }
        let groups = socket(AF_INET6, Int32(SOCK_DGRAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
        guard groups >= 0 else {
            let code = errno
            close(frames)
            throw NetlinkError(request: "open a socket for multicast groups", errno: code)
        }
        discovery = (frames, groups)
        return (frames, groups)
    }

    /// Sends a frame. Returns false if the kernel rejects it, because the device is down or its queue is full.
    @discardableResult
    package func send(_ frame: [UInt8]) -> Bool { Glibc.send(arp, frame, frame.count, 0) == frame.count }

    /// Calls `each` for every queued frame, without blocking.
    package func receive(_ each: ([UInt8]) -> Void) {
        var buffer = [UInt8](repeating: 0, count: 2048)
        for descriptor in descriptors {
            for _ in 0..<Self.framesMax {
                let count = recv(descriptor, &buffer, buffer.count, 0)
                // Continue after ENETDOWN: it is reported once when the device goes down, and more frames may follow.
                if count < 0 && [EINTR, ENETDOWN].contains(errno) { continue }
                guard count > 0 else { break }
                each(Array(buffer[..<count]))
            }
        }
    }
}

/// Selects the devices on which addresses are announced.
package enum NetworkDevices {
    /// Groups addresses by the device that announces them. That is the device on the address's subnet or, failing that,
    /// the device with `nodeAddress`, where a router may deliver it. The node's own addresses are left out, because the
    /// kernel answers for them.
    package static func groupByDevice(
        _ addresses: Set<IPAddress>, nodeAddress: IPAddress
    ) throws(NetlinkError) -> [NetworkDevice: Set<IPAddress>] {
        // `Links` is a netlink connection. An interface address has its subnet in `range`, and an index in `device`.
        let links = try Links()
        let localAddresses = try links.interfaceAddresses()
        let own = Set(localAddresses.map(\.address))
        let nodeDevice = localAddresses.first { $0.address == nodeAddress }?.device
        var byIndex: [UInt32: Set<IPAddress>] = [:]
        for address in addresses.subtracting(own) {
            // Skip /32 and /128 networks, which are point-to-point links to pods.
            let subnets = localAddresses.filter { !$0.range.isSingleAddress && $0.range.contains(address) }
            let best = subnets.max { $0.range.prefix < $1.range.prefix }
            if let index = best?.device ?? nodeDevice { byIndex[index, default: []].insert(address) }
        }
        var addressesByDevice: [NetworkDevice: Set<IPAddress>] = [:]
        for (index, addresses) in byIndex {
            if let link = try links.linkAddress(of: index) {
                addressesByDevice[NetworkDevice(index: index, link: link)] = addresses
            }
        }
        return addressesByDevice
    }
}

extension Links {
    /// The Ethernet address of a device; nil if it has none, or for the loopback device, whose address is 0.
    func linkAddress(of index: UInt32) throws(NetlinkError) -> LinkAddress? {
        let replies = try socket.dump(Self.linkRequest(Int(RTM_GETLINK), index), "read link \(index)")
        let address = replies.lazy.compactMap {
            $0.attributes(after: MemoryLayout<ifinfomsg>.size)[UInt16(IFLA_ADDRESS)].flatMap { LinkAddress($0) }
        }.first
        return address?.value == 0 ? nil : address
    }
}
