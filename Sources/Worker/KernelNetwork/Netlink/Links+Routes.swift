// Netlink operations on the routes to other nodes' pods, and on the neighbour and VXLAN forwarding entries behind them,
// for both IP families.
import API
import CLinux
import Glibc

/// A kernel route through a gateway on one device.
struct LinkRoute: Hashable {
    var destination: CIDR
    var gateway: IPAddress
    /// The device's interface index.
    var device: UInt32
}

extension Links {
    /// Adds or replaces a permanent neighbour (ARP or NDP) entry.
    func setNeighbour(_ address: IPAddress, mac: [UInt8], on index: UInt32) throws(NetlinkError) {
        try socket.execute(
            Self.neighbourRequest(
                Int(RTM_NEWNEIGH), flags: Int(NLM_F_CREATE) | Int(NLM_F_REPLACE), family: address.family.number,
                index: index, address: address, mac: mac),
            "set neighbour")
    }

    /// Adds or replaces a forwarding entry of a VXLAN device: frames for `mac` are sent to the host `destination` with
    /// the VNI `vni`, through the device `via` if there is one.
    func setForwarding(
        mac: [UInt8], to destination: IPAddress, vni: UInt32, via: UInt32?, on index: UInt32
    ) throws(NetlinkError) {
        var request = Self.neighbourRequest(
            Int(RTM_NEWNEIGH), flags: Int(NLM_F_CREATE) | Int(NLM_F_REPLACE), family: AF_BRIDGE, index: index,
            address: destination, mac: mac)
        request.attribute(Int(NDA_VNI), vni)
        if let via { request.attribute(Int(NDA_IFINDEX), via) }
        try socket.execute(request, "set forwarding entry")
    }

    func removeNeighbour(_ address: IPAddress, mac: [UInt8], on index: UInt32) throws(NetlinkError) {
        try socket.execute(
            Self.neighbourRequest(
                Int(RTM_DELNEIGH), flags: 0, family: address.family.number, index: index, address: address, mac: mac),
            "remove neighbour", ignoring: [ENOENT])
    }

    /// The request names no destination, because the kernel refuses one whose device is gone.
    func removeForwarding(mac: [UInt8], on index: UInt32) throws(NetlinkError) {
        try socket.execute(
            Self.neighbourRequest(Int(RTM_DELNEIGH), flags: 0, family: AF_BRIDGE, index: index, address: nil, mac: mac),
            "remove forwarding entry", ignoring: [ENOENT])
    }

    /// Builds a request for a neighbour entry or, with the family `AF_BRIDGE`, for a VXLAN forwarding entry.
    private static func neighbourRequest(
        _ type: Int, flags: Int, family: Int32, index: UInt32, address: IPAddress?, mac: [UInt8]
    ) -> NetlinkRequest {
        var request = NetlinkRequest(type: type, flags: flags)
        var header = ndmsg()
        header.ndm_family = UInt8(family)
        header.ndm_ifindex = Int32(index)
        header.ndm_state = UInt16(NUD_PERMANENT)
        header.ndm_flags = family == AF_BRIDGE ? UInt8(NTF_SELF) : 0
        request.append(structure: header)
        if let address { request.attribute(Int(NDA_DST), address.bytes) }
        request.attribute(Int(NDA_LLADDR), mac)
        return request
    }

    /// Adds or replaces a route. `origin` is the route's protocol number, by which `routes(_:origin:)` finds it again.
    /// `isOnLink` makes the kernel accept a gateway that is outside the device's subnets.
    func setRoute(_ route: LinkRoute, isOnLink: Bool, origin: UInt8) throws(NetlinkError) {
        try socket.execute(
            Self.routeRequest(
                Int(RTM_NEWROUTE), flags: Int(NLM_F_CREATE) | Int(NLM_F_REPLACE), route, isOnLink: isOnLink,
                origin: origin),
            "set route \(route.destination)")
    }

    /// Adds the route to fe80::/64, which a device has only if the kernel has given it a link-local address.
    func addLinkLocalRoute(on index: UInt32) throws(NetlinkError) {
        var request = NetlinkRequest(type: Int(RTM_NEWROUTE), flags: Int(NLM_F_CREATE))
        var header = rtmsg()
        (header.rtm_family, header.rtm_dst_len) = (UInt8(AF_INET6), 64)
        (header.rtm_table, header.rtm_protocol) = (UInt8(RT_TABLE_MAIN.rawValue), UInt8(RTPROT_STATIC))
        header.rtm_type = UInt8(RTN_UNICAST)
        request.append(structure: header)
        request.attribute(Int(RTA_DST.rawValue), IPAddress(v6: 0xfe80 << 112).bytes)
        request.attribute(Int(RTA_OIF.rawValue), index)
        try socket.execute(request, "add the link-local route", ignoring: [EEXIST])
    }

    func removeRoute(_ route: LinkRoute) throws(NetlinkError) {
        try socket.execute(
            // In a deletion, the protocol number 0 matches a route of any origin.
            Self.routeRequest(Int(RTM_DELROUTE), flags: 0, route, isOnLink: false, origin: 0),
            "remove route \(route.destination)",
            ignoring: [ESRCH])
    }

    private static func routeRequest(
        _ type: Int, flags: Int, _ route: LinkRoute, isOnLink: Bool, origin: UInt8
    ) -> NetlinkRequest {
        var request = NetlinkRequest(type: type, flags: flags)
        var header = rtmsg()
        header.rtm_family = UInt8(route.destination.family.number)
        header.rtm_dst_len = UInt8(route.destination.prefix)
        header.rtm_table = UInt8(RT_TABLE_MAIN.rawValue)
        header.rtm_protocol = origin
        header.rtm_scope = UInt8(RT_SCOPE_UNIVERSE.rawValue)
        header.rtm_type = UInt8(RTN_UNICAST)
        header.rtm_flags = isOnLink ? UInt32(RTNH_F_ONLINK) : 0
        request.append(structure: header)
        request.attribute(Int(RTA_DST.rawValue), route.destination.address.bytes)
        request.attribute(Int(RTA_GATEWAY.rawValue), route.gateway.bytes)
        request.attribute(Int(RTA_OIF.rawValue), route.device)
        return request
    }

    /// Lists the routes of one IP family that have a gateway and the protocol number `origin`.
    func routes(_ family: IPFamily, origin: UInt8) throws(NetlinkError) -> [LinkRoute] {
        try dumpRoutes(family, origin) { length, attributes in
            guard let device = attributes[UInt16(RTA_OIF.rawValue)],
                let destination = attributes[UInt16(RTA_DST.rawValue)].flatMap({ IPAddress(bytes: $0) }),
                let gateway = attributes[UInt16(RTA_GATEWAY.rawValue)].flatMap({ IPAddress(bytes: $0) })
            else { return nil }
            return LinkRoute(
                destination: CIDR(destination, clamping: Int(length)), gateway: gateway,
                device: Self.parseUInt32(device))
        }
    }

    /// All destinations of one family to which the main table has a route.
    func destinations(_ family: IPFamily) throws(NetlinkError) -> Set<CIDR> {
        Set(
            try dumpRoutes(family, nil) { length, attributes in
                attributes[UInt16(RTA_DST.rawValue)].flatMap { IPAddress(bytes: $0) }.map {
                    CIDR($0, clamping: Int(length))
                }
            })
    }

    /// The routes of all tables that lead out of a device.
    func unicastRoutes(_ family: IPFamily) throws(NetlinkError) -> [(device: UInt32, destination: CIDR)] {
        try dumpRoutes(family, where: { $0.rtm_type == RTN_UNICAST }) { length, attributes in
            guard let device = attributes[UInt16(RTA_OIF.rawValue)],
                let destination = attributes[UInt16(RTA_DST.rawValue)].flatMap({ IPAddress(bytes: $0) })
            else { return nil }
            return (Self.parseUInt32(device), CIDR(destination, clamping: Int(length)))
        }
    }

    /// The routes of the main table to single addresses, each with its device; 0 for one without.
    func hostRoutes(_ family: IPFamily) throws(NetlinkError) -> [(IPAddress, UInt32)] {
        try dumpRoutes(family, nil) { length, attributes in
            guard length == family.addressBits, let bytes = attributes[UInt16(RTA_DST.rawValue)] else { return nil }
            return IPAddress(bytes: bytes).map { ($0, Self.parseUInt32(attributes[UInt16(RTA_OIF.rawValue)])) }
        }
    }

    /// Returns the devices that have a route from an IPv6 router advertisement.
    func advertisedRouteDevices() throws(NetlinkError) -> Set<UInt32> {
        Set(try dumpRoutes(.v6, UInt8(RTPROT_RA)) { $1[UInt16(RTA_OIF.rawValue)].map(Self.parseUInt32) })
    }

    /// Lists the routes with this `origin` or, if that is nil, all in the main table. `read` gets a route's prefix
    /// length and attributes.
    private func dumpRoutes<Route>(
        _ family: IPFamily, _ origin: UInt8?, _ read: (UInt8, [UInt16: [UInt8]]) -> Route?
    ) throws(NetlinkError) -> [Route] {
        func isWanted(_ message: rtmsg) -> Bool {
            origin.map { message.rtm_protocol == $0 } ?? (message.rtm_table == RT_TABLE_MAIN.rawValue)
        }
        return try dumpRoutes(family, where: isWanted, read)
    }

    private func dumpRoutes<Route>(
        _ family: IPFamily, where isWanted: (rtmsg) -> Bool, _ read: (UInt8, [UInt16: [UInt8]]) -> Route?
    ) throws(NetlinkError) -> [Route] {
        var request = NetlinkRequest(type: Int(RTM_GETROUTE), flags: Int(NLM_F_DUMP))
        var header = rtmsg()
        header.rtm_family = UInt8(family.number)
        request.append(structure: header)
        return try socket.dump(request, "list routes").compactMap { reply in
            guard let message = reply.structure(rtmsg.self) else { return nil }
            return isWanted(message)
                ? read(message.rtm_dst_len, reply.attributes(after: MemoryLayout<rtmsg>.size)) : nil
        }
    }
}
