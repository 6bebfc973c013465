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
        let request = Self.request(NFT_MSG_GETGEN, AF_UNSPEC, flags: 0)
        return try socket.dump(request, "read the generation of the rules", into: UInt32(0)) {
            let bytes = $1.attributes(after: MemoryLayout<nfgenmsg>.size)[UInt16(NFTA_GEN_ID.rawValue)]
            $0 = UInt32(bigEndian: Links.parseUInt32(bytes))
        }
    }

    /// The tables of all programs and families.
    package func tables() throws(NetlinkError) -> [KernelTable] {
        let request = Self.request(NFT_MSG_GETTABLE, AF_UNSPEC, flags: Int(NLM_F_DUMP))
        return try socket.dump(request, "list the tables", into: [KernelTable]()) { tables, reply in
            let attributes = reply.attributes(after: MemoryLayout<nfgenmsg>.size)
            guard let family = reply.payload.first, let name = attributes[UInt16(NFTA_TABLE_NAME.rawValue)] else {
                return
            }
            tables.append(KernelTable(family: Int32(family), String(decoding: name.prefix { $0 != 0 }, as: UTF8.self)))
        }
    }

    /// Adds the attributes of each object that `message` lists to `initial`. `family` is an `NFPROTO_*` number. `names`
    /// narrows the list, by the type of the attribute. Objects that do not exist are no error.
    package func list<Value: Equatable>(
        _ message: nf_tables_msg_types, _ family: Int32, names: [UInt32: String] = [:], into initial: Value,
        _ add: (inout Value, ArraySlice<UInt8>) -> Void
    ) throws(NetlinkError) -> Value {
        var request = Self.request(message, family, flags: Int(NLM_F_DUMP))
        for (type, name) in names { request.attribute(Int(type), text: name) }
        return try socket.dump(request, "read the rules", ignoring: [ENOENT], into: initial) {
            add(&$0, $1.payload.dropFirst(MemoryLayout<nfgenmsg>.size))
        }
    }

    static func request(_ message: nf_tables_msg_types, _ family: Int32, flags: Int) -> NetlinkRequest {
        var request = NetlinkRequest(type: Int(NFNL_SUBSYS_NFTABLES) << 8 | Int(message.rawValue), flags: flags)
        request.append(structure: nfgenmsg(nfgen_family: UInt8(family), version: UInt8(NFNETLINK_V0), res_id: 0))
        return request
    }
}
