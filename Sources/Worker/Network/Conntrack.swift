// Lists and deletes the kernel's conntrack entries for UDP. An entry pins a client to the endpoint of its first packet
// for as long as the client keeps sending, even after that endpoint is gone.
import API
import CLinux
import Glibc

/// One UDP connection as the kernel tracks it.
package struct UDPFlow: Hashable, Sendable {
    /// The address to which the client sends.
    package var destination: IPAddress
    package var destinationPort: UInt16
    /// The destination after DNAT, from which the replies come.
    package var server: IPAddress
    package var serverPort: UInt16
    /// The encoded tuple of the original direction (`CTA_TUPLE_ORIG`), which identifies the entry for deletion.
    var original: [UInt8]
    /// The encoded conntrack zone (`CTA_ZONE`), if the entry has one.
    var zone: [UInt8]?

    package init(
        destination: IPAddress, destinationPort: UInt16, server: IPAddress, serverPort: UInt16,
        original: [UInt8] = [], zone: [UInt8]? = nil
    ) {
        self.destination = destination
        self.destinationPort = destinationPort
        self.server = server
        self.serverPort = serverPort
        self.original = original
        self.zone = zone
    }
}

package struct Conntrack {
    private let socket: NetlinkSocket

    package init() throws(NetlinkError) { socket = try NetlinkSocket(family: NETLINK_NETFILTER) }

    /// Lists the UDP flows of one IP family for which `isWanted` returns true.
    package func flows(
        _ family: IPFamily = .v4, where isWanted: (UDPFlow) -> Bool
    ) throws(NetlinkError) -> [UDPFlow] {
        let request = Self.request(IPCTNL_MSG_CT_GET, family, flags: Int(NLM_F_DUMP))
        return try socket.dump(request, "list connections", into: [UDPFlow]()) { matching, reply in
            if let flow = Self.flow(reply), isWanted(flow) { matching.append(flow) }
        }
    }

    /// Deletes a conntrack entry, so that the client's next packet goes through the Service rules again.
    package func remove(_ flow: UDPFlow) throws(NetlinkError) {
        var request = Self.request(IPCTNL_MSG_CT_DELETE, flow.destination.family, flags: 0)
        request.attribute(Int(CTA_TUPLE_ORIG.rawValue) | Int(NLA_F_NESTED), flow.original)
        if let zone = flow.zone { request.attribute(Int(CTA_ZONE.rawValue), zone) }
        try socket.execute(request, "delete a conntrack entry", ignoring: [ENOENT])
    }

    private static func request(_ type: cntl_msg_types, _ family: IPFamily, flags: Int) -> NetlinkRequest {
        var request = NetlinkRequest(type: Int(NFNL_SUBSYS_CTNETLINK) << 8 | Int(type.rawValue), flags: flags)
        request.append(structure: nfgenmsg(nfgen_family: UInt8(family.number), version: UInt8(NFNETLINK_V0), res_id: 0))
        return request
    }

    /// Parses a conntrack entry; nil unless it is UDP. `client` is the tuple of the client's packets, and `server` that
    /// of the replies.
    private static func flow(_ reply: NetlinkReply) -> UDPFlow? {
        let attributes = reply.attributes(after: MemoryLayout<nfgenmsg>.size)
        guard let original = attributes[UInt16(CTA_TUPLE_ORIG.rawValue)], let client = tuple(original),
            let server = attributes[UInt16(CTA_TUPLE_REPLY.rawValue)].flatMap(tuple)
        else { return nil }
        return UDPFlow(
            destination: client.to.address, destinationPort: client.to.port, server: server.from.address,
            serverPort: server.from.port,
            original: original, zone: attributes[UInt16(CTA_ZONE.rawValue)])
    }

    /// The addresses and ports of one direction; nil unless the flow is UDP.
    private static func tuple(
        _ bytes: [UInt8]
    ) -> (from: (address: IPAddress, port: UInt16), to: (address: IPAddress, port: UInt16))? {
        // `NetlinkReply(type: 0, ...)` only serves to parse nested attributes.
        let parts = NetlinkReply(type: 0, payload: bytes).attributes(after: 0)
        guard let ports = parts[UInt16(CTA_TUPLE_PROTO.rawValue)], let addresses = parts[UInt16(CTA_TUPLE_IP.rawValue)]
        else { return nil }
        let proto = NetlinkReply(type: 0, payload: ports).attributes(after: 0)
        guard proto[UInt16(CTA_PROTO_NUM.rawValue)] == [UInt8(IPPROTO_UDP)],
            let sourcePort = port(proto[UInt16(CTA_PROTO_SRC_PORT.rawValue)]),
            let targetPort = port(proto[UInt16(CTA_PROTO_DST_PORT.rawValue)])
        else { return nil }
        let ip = NetlinkReply(type: 0, payload: addresses).attributes(after: 0)
        let addressAttributes = [(CTA_IP_V4_SRC, CTA_IP_V4_DST), (CTA_IP_V6_SRC, CTA_IP_V6_DST)]
        for (from, to) in addressAttributes {
            guard let source = ip[UInt16(from.rawValue)].flatMap({ IPAddress(bytes: $0) }),
                let target = ip[UInt16(to.rawValue)].flatMap({ IPAddress(bytes: $0) })
            else { continue }
            return ((source, sourcePort), (target, targetPort))
        }
        return nil
    }

    private static func port(_ value: [UInt8]?) -> UInt16? {
        guard let value, value.count == 2 else { return nil }
        return UInt16(value[0]) << 8 | UInt16(value[1])
    }
}
