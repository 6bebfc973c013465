// Reads back the neighbour and VXLAN forwarding entries of a device.
import API
import CLinux
import Glibc

extension Links {
    /// A permanent entry. `vni` is nil for a neighbour entry, and for a forwarding entry with the device's own VNI.
    /// `via` is the index of the device that a forwarding entry names.
    typealias PermanentEntry = (address: IPAddress, mac: [UInt8], vni: UInt32?, via: UInt32?)

    /// Lists the permanent neighbour entries of an address family or, with `AF_BRIDGE`, the forwarding entries.
    func permanentEntries(_ family: Int32, on index: UInt32) throws(NetlinkError) -> [PermanentEntry] {
        var request = NetlinkRequest(type: Int(RTM_GETNEIGH), flags: Int(NLM_F_DUMP))
        var header = ndmsg()
        header.ndm_family = UInt8(family)
        request.append(structure: header)
        return try socket.dump(request, "list neighbours").compactMap { reply -> PermanentEntry? in
            guard let message = reply.structure(ndmsg.self) else { return nil }
            let isPermanent = message.ndm_state & UInt16(NUD_PERMANENT) != 0
            guard message.ndm_ifindex == Int32(index), isPermanent else { return nil }
            let attributes = reply.attributes(after: MemoryLayout<ndmsg>.size)
            guard let address = attributes[UInt16(NDA_DST)].flatMap({ IPAddress(bytes: $0) }) else { return nil }
            let vni = attributes[UInt16(NDA_VNI)].map { Self.parseUInt32($0) }
            let via = attributes[UInt16(NDA_IFINDEX)].map { Self.parseUInt32($0) }
            return (address, attributes[UInt16(NDA_LLADDR)] ?? [], vni, via)
        }
    }
}
