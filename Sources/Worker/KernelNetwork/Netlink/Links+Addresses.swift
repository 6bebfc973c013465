// Netlink operations on the IPv4 and IPv6 addresses of the node's network devices.
import API
import CLinux
import Glibc

extension Links {
    /// An address of the node, its network, and the device that has it.
    struct InterfaceAddress {
        var address: IPAddress
        var range: CIDR
        /// The device's interface index.
        var device: UInt32
        /// Whether the address has a scope beyond the node itself.
        var hasWideScope: Bool
        /// Whether the address is suitable to publish: it is not temporary, secondary, deprecated or a duplicate.
        var isStable: Bool
    }

    /// Every address of the node, or those of one family.
    func interfaceAddresses(_ family: IPFamily? = nil) throws(NetlinkError) -> [InterfaceAddress] {
        var request = NetlinkRequest(type: Int(RTM_GETADDR), flags: Int(NLM_F_DUMP))
        var header = ifaddrmsg()
        header.ifa_family = UInt8(family?.number ?? AF_UNSPEC)
        request.append(structure: header)
        return try socket.dump(request, "list addresses").compactMap(Self.parseAddress)
    }

    private static func parseAddress(_ reply: NetlinkReply) -> InterfaceAddress? {
        guard let message = reply.structure(ifaddrmsg.self) else { return nil }
        let attributes = reply.attributes(after: MemoryLayout<ifaddrmsg>.size)
        // Prefer IFA_LOCAL: on a point-to-point link, IFA_ADDRESS is the peer. Other IPv6 addresses have only
        // IFA_ADDRESS.
        guard let bytes = attributes[UInt16(IFA_LOCAL)] ?? attributes[UInt16(IFA_ADDRESS)],
            let address = IPAddress(bytes: bytes)
        else { return nil }
        let unstableFlags = UInt8(IFA_F_SECONDARY) | UInt8(IFA_F_DADFAILED) | UInt8(IFA_F_DEPRECATED)
        return InterfaceAddress(
            address: address, range: CIDR(address, clamping: Int(message.ifa_prefixlen)),
            device: message.ifa_index, hasWideScope: message.ifa_scope < UInt8(RT_SCOPE_HOST.rawValue),
            isStable: message.ifa_flags & unstableFlags == 0)
    }

    /// The device that carries an address, and its MTU.
    func device(carrying address: IPAddress) throws(NetlinkError) -> (index: UInt32, mtu: UInt32)? {
        guard let entry = try interfaceAddresses(address.family).first(where: { $0.address == address }) else {
            return nil
        }
        return (entry.device, try mtu(of: entry.device))
    }

    /// The device through which an address is reached.
    func device(towards address: IPAddress) throws(NetlinkError) -> UInt32? {
        var request = NetlinkRequest(type: Int(RTM_GETROUTE), flags: 0)
        var header = rtmsg()
        header.rtm_family = UInt8(address.family.number)
        header.rtm_dst_len = address.family.addressBits
        request.append(structure: header)
        request.attribute(Int(RTA_DST.rawValue), address.bytes)
        return try socket.dump(request, "look up the route to \(address)").lazy.compactMap {
            $0.attributes(after: MemoryLayout<rtmsg>.size)[UInt16(RTA_OIF.rawValue)]
        }.first.map(Self.parseUInt32)
    }

    /// Adds a /32 or /128 address to a device. With `isLocal`, the kernel does not choose it as the source address for
    /// masquerading, and removes it after `seconds`.
    func addAddress(
        _ address: IPAddress, to index: UInt32, isLocal: Bool = false, seconds: UInt32 = .max
    ) throws(NetlinkError) {
        let scope = isLocal && address.family == .v4 ? RT_SCOPE_HOST : RT_SCOPE_UNIVERSE
        var request = Self.addressRequest(
            Int(RTM_NEWADDR), flags: Int(NLM_F_CREATE) | Int(NLM_F_REPLACE), address, index, scope)
        if address.family == .v6 {
            // Skip duplicate address detection, because the address is known to belong to this node.
            request.attribute(Int(IFA_FLAGS), UInt32(IFA_F_NODAD))
        }
        if isLocal, address.family == .v6 || seconds != .max {
            // IPv6 has no host scope, so mark the address as deprecated. The kernel then prefers any other source.
            let lifetimes = ifa_cacheinfo(ifa_prefered: 0, ifa_valid: seconds, cstamp: 0, tstamp: 0)
            request.attribute(Int(IFA_CACHEINFO), withUnsafeBytes(of: lifetimes) { Array($0) })
        }
        try socket.execute(request, "add address", ignoring: [EEXIST])
    }

    func removeAddress(_ address: IPAddress, from index: UInt32) throws(NetlinkError) {
        try socket.execute(
            Self.addressRequest(Int(RTM_DELADDR), flags: 0, address, index), "remove address", ignoring: [EADDRNOTAVAIL]
        )
    }

    private static func addressRequest(
        _ type: Int, flags: Int, _ address: IPAddress, _ index: UInt32, _ scope: rt_scope_t = RT_SCOPE_UNIVERSE
    ) -> NetlinkRequest {
        var request = NetlinkRequest(type: type, flags: flags)
        var header = ifaddrmsg()
        header.ifa_family = UInt8(address.family.number)
        header.ifa_prefixlen = address.family.addressBits
        header.ifa_scope = UInt8(scope.rawValue)
        header.ifa_index = index
        request.append(structure: header)
        request.attribute(Int(IFA_LOCAL), address.bytes)
        request.attribute(Int(IFA_ADDRESS), address.bytes)
        return request
    }
}
