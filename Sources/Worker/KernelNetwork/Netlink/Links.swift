// Netlink operations on the network devices that the overlay needs. Each is idempotent and acts in the caller's network
// namespace.
import API
import CLinux
import Glibc

/// The settings of a VXLAN device. `id` is its VNI.
struct VXLANDevice: Hashable {
    var id: UInt32
    /// The index of the underlying device, which carries the encapsulated packets.
    var uplink: UInt32
    /// The source address of the encapsulated packets.
    var local: IPAddress
    var port: UInt16
    var mac: [UInt8]
    var mtu: UInt32
}

/// A netlink connection for reading and changing network devices ("links"), their addresses and their routes.
struct Links {
    let socket: NetlinkSocket

    init() throws(NetlinkError) { socket = try NetlinkSocket() }

    /// The index of a device; nil when there is none.
    func index(of name: String) -> UInt32? {
        let index = if_nametoindex(name)
        return index == 0 ? nil : index
    }

    func isUp(_ index: UInt32) throws(NetlinkError) -> Bool {
        try socket.dump(Self.linkRequest(Int(RTM_GETLINK), index), "read link \(index)").contains { reply in
            (reply.structure(ifinfomsg.self)?.ifi_flags ?? 0) & UInt32(IFF_UP) != 0
        }
    }

    /// The device's MTU, or Ethernet's default if the kernel reports none.
    func mtu(of index: UInt32) throws(NetlinkError) -> UInt32 {
        for reply in try socket.dump(Self.linkRequest(Int(RTM_GETLINK), index), "read link \(index)") {
            if let bytes = reply.attributes(after: MemoryLayout<ifinfomsg>.size)[UInt16(IFLA_MTU)], bytes.count == 4 {
                return Self.parseUInt32(bytes)
            }
        }
        return 1500
    }

    /// Returns the settings of the VXLAN device with this name, or nil if there is no such VXLAN device.
    func vxlan(_ name: String) throws(NetlinkError) -> VXLANDevice? {
        guard let index = index(of: name) else { return nil }
        for reply in try socket.dump(Self.linkRequest(Int(RTM_GETLINK), index), "read \(name)") {
            let link = reply.attributes(after: MemoryLayout<ifinfomsg>.size)
            guard let vxlanInfo = Self.vxlanAttributes(link) else { continue }
            guard
                let local = (vxlanInfo[UInt16(IFLA_VXLAN_LOCAL)] ?? vxlanInfo[UInt16(IFLA_VXLAN_LOCAL6)]).flatMap({
                    IPAddress(bytes: $0)
                })
            else { continue }
            return VXLANDevice(
                id: Self.parseUInt32(vxlanInfo[UInt16(IFLA_VXLAN_ID)]),
                uplink: Self.parseUInt32(vxlanInfo[UInt16(IFLA_VXLAN_LINK)]),
                local: local, port: Self.port(vxlanInfo), mac: link[UInt16(IFLA_ADDRESS)] ?? [],
                mtu: Self.parseUInt32(link[UInt16(IFLA_MTU)]))
        }
        return nil
    }

    /// Lists the name, VNI and UDP port of every VXLAN device on the machine, including those of other programs.
    func tunnels() throws(NetlinkError) -> [(name: String, vni: UInt32, port: UInt16)] {
        var request = NetlinkRequest(type: Int(RTM_GETLINK), flags: Int(NLM_F_DUMP))
        request.append(structure: ifinfomsg())
        return try socket.dump(request, "list links").compactMap { reply in
            let link = reply.attributes(after: MemoryLayout<ifinfomsg>.size)
            guard let vxlanInfo = Self.vxlanAttributes(link) else { return nil }
            let name = String(decoding: (link[UInt16(IFLA_IFNAME)] ?? []).prefix { $0 != 0 }, as: UTF8.self)
            return (name, Self.parseUInt32(vxlanInfo[UInt16(IFLA_VXLAN_ID)]), Self.port(vxlanInfo))
        }
    }

    /// Returns the VXLAN-specific attributes of a link, or nil for other kinds of links.
    private static func vxlanAttributes(_ link: [UInt16: [UInt8]]) -> [UInt16: [UInt8]]? {
        guard let info = link[UInt16(IFLA_LINKINFO)] else { return nil }
        // `NetlinkReply(type: 0, ...)` only serves to parse nested attributes.
        let kind = NetlinkReply(type: 0, payload: info).attributes(after: 0)
        guard let data = kind[UInt16(IFLA_INFO_DATA)], kind[UInt16(IFLA_INFO_KIND)] == Array("vxlan".utf8) + [0]
        else { return nil }
        return NetlinkReply(type: 0, payload: data).attributes(after: 0)
    }

    /// Reads the UDP port, which is in network byte order, from a link's VXLAN attributes.
    private static func port(_ tunnel: [UInt16: [UInt8]]) -> UInt16 {
        (tunnel[UInt16(IFLA_VXLAN_PORT)] ?? []).reduce(0) { $0 << 8 | UInt16($1) }
    }

    /// Reads an attribute in host byte order; 0 if it is missing or does not have four bytes.
    static func parseUInt32(_ bytes: [UInt8]?) -> UInt32 {
        guard let bytes, bytes.count == 4 else { return 0 }
        return bytes.withUnsafeBytes { $0.loadUnaligned(as: UInt32.self) }
    }

    func addVXLAN(_ name: String, _ device: VXLANDevice) throws(NetlinkError) {
        var request = Self.creation(of: name)
        request.attribute(Int(IFLA_ADDRESS), device.mac)
        request.attribute(Int(IFLA_MTU), device.mtu)
        request.nest(Int(IFLA_LINKINFO)) { info in
            info.attribute(Int(IFLA_INFO_KIND), text: "vxlan")
            info.nest(Int(IFLA_INFO_DATA)) { data in
                data.attribute(Int(IFLA_VXLAN_ID), device.id)
                data.attribute(Int(IFLA_VXLAN_LINK), device.uplink)
                data.attribute(
                    Int(device.local.family == .v4 ? IFLA_VXLAN_LOCAL : IFLA_VXLAN_LOCAL6), device.local.bytes)
                data.attribute(Int(IFLA_VXLAN_PORT), [UInt8(device.port >> 8), UInt8(device.port & 0xff)])
                data.attribute(Int(IFLA_VXLAN_LEARNING), UInt8(0))
            }
        }
        try socket.execute(request, "add vxlan \(name)")
    }

    /// Adds a device of a kind that needs no settings. A kernel that lacks the kind answers `EOPNOTSUPP`.
    func add(_ name: String, kind: String) throws(NetlinkError) {
        var request = Self.creation(of: name)
        request.nest(Int(IFLA_LINKINFO)) { $0.attribute(Int(IFLA_INFO_KIND), text: kind) }
        try socket.execute(request, "add \(kind) \(name)")
    }

    /// Creates a veth pair. `near` and `far` append further attributes of the first and the second device.
    func addVethPair(
        _ first: String, _ second: String, near: (inout NetlinkRequest) -> Void = { _ in },
        far: (inout NetlinkRequest) -> Void = { _ in }
    ) throws(NetlinkError) {
        let peer = 1  // `VETH_INFO_PEER` of `linux/veth.h`.
        var request = Self.creation(of: first)
        near(&request)
        request.nest(Int(IFLA_LINKINFO)) { info in
            info.attribute(Int(IFLA_INFO_KIND), text: "veth")
            info.nest(Int(IFLA_INFO_DATA)) { data in
                data.nest(peer) { other in
                    other.append(structure: ifinfomsg())
                    other.attribute(Int(IFLA_IFNAME), text: second)
                    far(&other)
                }
            }
        }
        try socket.execute(request, "add \(first)")
    }

    /// Begins a request that creates a device, and fails if the name is taken.
    private static func creation(of name: String) -> NetlinkRequest {
        var request = NetlinkRequest(type: Int(RTM_NEWLINK), flags: Int(NLM_F_CREATE) | Int(NLM_F_EXCL))
        request.append(structure: ifinfomsg())
        request.attribute(Int(IFLA_IFNAME), text: name)
        return request
    }

    func setMTU(_ mtu: UInt32, of index: UInt32) throws(NetlinkError) {
        var request = Self.linkRequest(Int(RTM_NEWLINK), index)
        request.attribute(Int(IFLA_MTU), mtu)
        try socket.execute(request, "set the MTU of link \(index)")
    }

    /// Brings the device up, like `ip link set up`.
    func setUp(_ index: UInt32) throws(NetlinkError) {
        try socket.execute(Self.linkRequest(Int(RTM_NEWLINK), index, flags: UInt32(IFF_UP)), "set link \(index) up")
    }

    func delete(link index: UInt32) throws(NetlinkError) {
        try socket.execute(Self.linkRequest(Int(RTM_DELLINK), index), "delete link \(index)", ignoring: [ENODEV])
    }

    /// Builds a request for the device `index`. `flags` are interface flags to turn on, such as `IFF_UP`.
    static func linkRequest(_ type: Int, _ index: UInt32, flags: UInt32 = 0) -> NetlinkRequest {
        var request = NetlinkRequest(type: type, flags: 0)
        var header = ifinfomsg()
        header.ifi_index = Int32(index)
        (header.ifi_flags, header.ifi_change) = (flags, flags)
        request.append(structure: header)
        return request
    }
}
