// Reads nftables objects from the kernel over netlink. It changes nothing, and passes on each reply as it arrives, so
// that a large table is never in memory.
import API
import CLinux
import Glibc

/// Belongs to the network namespace in which it was created. Not thread-safe.
package final class RuleReader {
    private let socket: NetlinkSocket

    package init() throws(NetlinkError) { socket = try NetlinkSocket(family: NETLINK_NETFILTER) }

    /// A number that the kernel increments with each transaction of any program.
    package func generation() throws(NetlinkError) -> UInt32 {
        var generation: UInt32 = 0
        try socket.dump(Self.request(NFT_MSG_GETGEN, AF_UNSPEC, flags: 0), "read the generation of the rules") {
            let bytes = $0.attributes(after: MemoryLayout<nfgenmsg>.size)[UInt16(NFTA_GEN_ID.rawValue)]
            generation = UInt32(bigEndian: Links.parseUInt32(bytes))
        }
        return generation
    }

    /// Calls `onReply` with the attributes of each object that `message` lists. `names` narrows the list, by the type
    /// of the attribute. Objects that do not exist are no error.
    package func list(
        _ message: nf_tables_msg_types, _ family: IPFamily, names: [UInt32: String] = [:],
        _ onReply: (ArraySlice<UInt8>) -> Void
    ) throws(NetlinkError) {
        var request = Self.request(message, family.number, flags: Int(NLM_F_DUMP))
        for (type, name) in names { request.attribute(Int(type), text: name) }
        try socket.dump(request, "read the rules", ignoring: [ENOENT]) {
            onReply($0.payload.dropFirst(MemoryLayout<nfgenmsg>.size))
        }
    }

    private static func request(_ message: nf_tables_msg_types, _ family: Int32, flags: Int) -> NetlinkRequest {
        var request = NetlinkRequest(type: Int(NFNL_SUBSYS_NFTABLES) << 8 | Int(message.rawValue), flags: flags)
        request.append(structure: nfgenmsg(nfgen_family: UInt8(family), version: UInt8(NFNETLINK_V0), res_id: 0))
        return request
    }
}
