// A temporary veth pair for probing the machine's firewall. A packet sent at one end arrives at the other like a pod's
// packet, and passes all of the machine's rules. The pair exists for a few milliseconds and carries no other traffic.
import API
import CLinux
import Glibc

package final class ProbeLink {
    /// An end of the veth pair. The raw value is the device's name.
    package enum End: String, CaseIterable {
        /// The name starts with `veth`, like the links of pods, because firewall rules may match on that prefix.
        case pod = "vethternprobe"
        /// The end that stands for machines outside the node.
        case world = "tern-probe"

        var other: End { self == .pod ? .world : .pod }
    }

    /// How long to wait for another process's probe to finish. After that, the link is assumed to be left over from a
    /// killed process and is replaced.
    private static let waitSecondsMax = 3
    /// `SOL_PACKET`, and `PACKET_QDISC_BYPASS` of `linux/if_packet.h`.
    private static let (packetLevel, bypassQueue): (Int32, Int32) = (263, 20)

    private let links: Links
    /// The interface index and MAC address (`link`) of each end.
    private var devices: [End: NetworkDevice] = [:]

    /// Creates the veth pair and routes `pod` and `world` to their ends. `local` is added as an address of the node.
    package init(pod: IPAddress, world: IPAddress, local: IPAddress) throws(NetlinkError) {
        links = try Links()
        try makeDevices()
        do throws(NetlinkError) {
            for end in End.allCases {
                guard let index = links.index(of: end.rawValue), let link = try links.linkAddress(of: index) else {
                    throw NetlinkError(request: "find \(end.rawValue)", errno: ENODEV)
                }
                devices[end] = NetworkDevice(index: index, link: link)
                try links.setUp(index)
            }
            for (end, address) in [(End.pod, pod), (.world, world)] {
                try links.setRoute(to: address, device: devices[end]?.index ?? 0)
            }
            try links.addAddress(local, to: devices[.world]?.index ?? 0, isLocal: true)
        } catch {
            try Self.remove()
            throw error
        }
    }

    /// Creates the veth pair. Its fixed names act as a lock, so that only one process probes at a time.
    private func makeDevices() throws(NetlinkError) {
        // Try 20 times a second.
        for _ in 0..<(Self.waitSecondsMax * 20) {
            do { return try links.addVethPair(End.pod.rawValue, End.world.rawValue) } catch {
                guard error.errno == EEXIST else { throw error }
                usleep(50_000)
            }
        }
        try Self.remove()
        try links.addVethPair(End.pod.rawValue, End.world.rawValue)
    }

    /// Removes the veth pair and its routes, if it exists.
    package static func remove() throws(NetlinkError) {
        let links = try Links()
        if let index = links.index(of: End.pod.rawValue) { try links.delete(link: index) }
    }

    /// Sends the packet from the opposite end, so that the kernel receives it on `end`.
    package func send(_ packet: ProbePacket, arrivingAt end: End) throws(NetlinkError) {
        guard let sender = devices[end.other], let receiver = devices[end] else { return }
        let descriptor = tern_open_frame_socket(sender.index, ProbePacket.etherType(packet.source.family))
        guard descriptor >= 0 else { throw NetlinkError(request: "open a socket for frames", errno: errno) }
        defer { close(descriptor) }
        // Bypass the qdisc, which drops packets for up to a second after a device has come up.
        var enabled: Int32 = 1
        setsockopt(descriptor, Self.packetLevel, Self.bypassQueue, &enabled, socklen_t(MemoryLayout<Int32>.size))
        let frame = packet.frame(from: sender.link, to: receiver.link)
        guard Glibc.send(descriptor, frame, frame.count, 0) == frame.count else {
            throw NetlinkError(request: "send a packet to \(packet.destination)", errno: errno)
        }
    }
}

extension Links {
    /// Adds a route that reaches one address directly on the device, without a gateway.
    func setRoute(to address: IPAddress, device: UInt32) throws(NetlinkError) {
        var request = NetlinkRequest(type: Int(RTM_NEWROUTE), flags: Int(NLM_F_CREATE) | Int(NLM_F_REPLACE))
        var header = rtmsg()
        header.rtm_family = UInt8(address.family.number)
        header.rtm_dst_len = address.family.addressBits
        header.rtm_table = UInt8(RT_TABLE_MAIN.rawValue)
        header.rtm_protocol = UInt8(RTPROT_STATIC)
        header.rtm_scope = UInt8((address.family == .v4 ? RT_SCOPE_LINK : RT_SCOPE_UNIVERSE).rawValue)
        header.rtm_type = UInt8(RTN_UNICAST)
        request.append(structure: header)
        request.attribute(Int(RTA_DST.rawValue), address.bytes)
        request.attribute(Int(RTA_OIF.rawValue), device)
        try socket.execute(request, "set route \(address)")
    }
}
