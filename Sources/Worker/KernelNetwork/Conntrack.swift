// Lists and deletes the kernel's conntrack entries. An entry pins a client's address and port to the endpoint of its
// first packet, even after that endpoint is gone.
import API
import CLinux
import Glibc

/// One connection with ports, as the kernel tracks it.
package struct TrackedFlow: Hashable, Sendable {
    /// The protocol's number in IP headers.
    package var transport: UInt8
    /// The address to which the client sends.
    package var destination: IPAddress
    package var destinationPort: UInt16
    /// The destination after DNAT, from which the replies come.
    package var server: IPAddress
    package var serverPort: UInt16
    /// Whether the server has sent a packet.
    package var isAnswered: Bool
    /// The encoded tuple of the original direction (`CTA_TUPLE_ORIG`), which identifies the entry for deletion.
    var original: [UInt8] = []
    /// The encoded conntrack zone (`CTA_ZONE`), if the entry has one.
    var zone: [UInt8]?
    /// The encoded `CTA_ID`, which tells the entry from a later one with the same tuple.
    var id: [UInt8]?

    package init(
        transport: UInt8, destination: IPAddress, destinationPort: UInt16, server: IPAddress, serverPort: UInt16,
        isAnswered: Bool
    ) {
        (self.transport, self.isAnswered) = (transport, isAnswered)
        (self.destination, self.destinationPort) = (destination, destinationPort)
        (self.server, self.serverPort) = (server, serverPort)
    }
}

package struct Conntrack {
    private typealias Place = (address: IPAddress, port: UInt16)

    /// `IPS_SEEN_REPLY`, in the last byte of an entry's big-endian status.
    private static let seenReply: UInt8 = 0x02
    /// `CTA_STATUS_MASK`. Kernels before 5.15 ignore it, and their headers lack it.
    private static let statusMaskAttribute: Int = 26

    private let socket: NetlinkSocket

    package init() throws(NetlinkError) { socket = try NetlinkSocket(family: NETLINK_NETFILTER) }

    /// Lists the UDP flows and the unanswered connections of one IP family for which `isWanted` returns true. Without
    /// `includesAnswered`, the kernel leaves out all answered entries if it can, which saves most of the work.
    package func flows(
        _ family: IPFamily = .v4, includesAnswered: Bool = true, where isWanted: (TrackedFlow) -> Bool
    ) throws(NetlinkError) -> [TrackedFlow] {
        var request = Self.request(IPCTNL_MSG_CT_GET, family, flags: Int(NLM_F_DUMP))
        if !includesAnswered {
            request.attribute(Int(CTA_STATUS.rawValue), UInt32(0))
            request.attribute(Self.statusMaskAttribute, UInt32(Self.seenReply).bigEndian)
        }
        return try socket.dump(request, "list connections", into: [TrackedFlow]()) { matching, reply in
            if let flow = Self.flow(reply), isWanted(flow) { matching.append(flow) }
        }
    }

    /// Deletes a conntrack entry, so that the client's next packet goes through the Service rules again.
    package func remove(_ flow: TrackedFlow) throws(NetlinkError) {
        var request = Self.request(IPCTNL_MSG_CT_DELETE, flow.destination.family, flags: 0)
        request.attribute(Int(CTA_TUPLE_ORIG.rawValue) | Int(NLA_F_NESTED), flow.original)
        if let zone = flow.zone { request.attribute(Int(CTA_ZONE.rawValue), zone) }
        if let id = flow.id { request.attribute(Int(CTA_ID.rawValue), id) }
        try socket.execute(request, "delete a conntrack entry", ignoring: [ENOENT])
    }

    private static func request(_ type: cntl_msg_types, _ family: IPFamily, flags: Int) -> NetlinkRequest {
        var request = NetlinkRequest(type: Int(NFNL_SUBSYS_CTNETLINK) << 8 | Int(type.rawValue), flags: flags)
        request.append(structure: nfgenmsg(nfgen_family: UInt8(family.number), version: UInt8(NFNETLINK_V0), res_id: 0))
        return request
    }

    /// Parses a conntrack entry; nil if its protocol has no ports, or if it is an answered one of another protocol than
    /// UDP. `client` is the tuple of the client's packets, and `server` that of the replies.
    private static func flow(_ reply: NetlinkReply) -> TrackedFlow? {
        let attributes = reply.attributes(after: MemoryLayout<nfgenmsg>.size)
        guard let status = attributes[UInt16(CTA_STATUS.rawValue)]?.last,
            let original = attributes[UInt16(CTA_TUPLE_ORIG.rawValue)], let client = tuple(original),
            status & seenReply == 0 || client.transport == UInt8(IPPROTO_UDP),
            let server = attributes[UInt16(CTA_TUPLE_REPLY.rawValue)].flatMap(tuple)
        else { return nil }
        var flow = TrackedFlow(
            transport: client.transport, destination: client.to.address, destinationPort: client.to.port,
            server: server.from.address, serverPort: server.from.port, isAnswered: status & seenReply != 0)
        flow.original = original
        (flow.zone, flow.id) = (attributes[UInt16(CTA_ZONE.rawValue)], attributes[UInt16(CTA_ID.rawValue)])
        return flow
    }

    /// The protocol, addresses and ports of one direction; nil if the protocol has no ports.
    private static func tuple(_ bytes: [UInt8]) -> (transport: UInt8, from: Place, to: Place)? {
        // `NetlinkReply(type: 0, ...)` only serves to parse nested attributes.
        let parts = NetlinkReply(type: 0, payload: bytes).attributes(after: 0)
        guard let ports = parts[UInt16(CTA_TUPLE_PROTO.rawValue)], let addresses = parts[UInt16(CTA_TUPLE_IP.rawValue)]
        else { return nil }
        let proto = NetlinkReply(type: 0, payload: ports).attributes(after: 0)
        guard let transport = proto[UInt16(CTA_PROTO_NUM.rawValue)]?.first,
            let sourcePort = port(proto[UInt16(CTA_PROTO_SRC_PORT.rawValue)]),
            let targetPort = port(proto[UInt16(CTA_PROTO_DST_PORT.rawValue)])
        else { return nil }
        let ip = NetlinkReply(type: 0, payload: addresses).attributes(after: 0)
        let addressAttributes = [(CTA_IP_V4_SRC, CTA_IP_V4_DST), (CTA_IP_V6_SRC, CTA_IP_V6_DST)]
        for (from, to) in addressAttributes {
            guard let source = ip[UInt16(from.rawValue)].flatMap({ IPAddress(bytes: $0) }),
                let target = ip[UInt16(to.rawValue)].flatMap({ IPAddress(bytes: $0) })
            else { continue }
            return (transport, (source, sourcePort), (target, targetPort))
        }
        return nil
    }

    private static func port(_ value: [UInt8]?) -> UInt16? {
        guard let value, value.count == 2 else { return nil }
        return UInt16(value[0]) << 8 | UInt16(value[1])
    }
}
