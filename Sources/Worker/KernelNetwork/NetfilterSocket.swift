// Sends a batch of nftables messages to the kernel over netlink. The whole batch is one socket message, however long,
// which makes it one atomic transaction.
import API
import CLinux
import Glibc

package final class NetfilterSocket {
    private let descriptor: Int32

    package init() throws(NetlinkError) {
        descriptor = socket(AF_NETLINK, Int32(SOCK_RAW.rawValue) | Int32(SOCK_CLOEXEC.rawValue), NETLINK_NETFILTER)
        guard descriptor >= 0 else { throw NetlinkError(request: "netfilter socket", errno: errno) }
    }

    deinit { close(descriptor) }

    /// Sends a batch and returns once the kernel has committed it. `last` is the sequence number of the message that
    /// requests an acknowledgement.
    package func commit(_ batch: [UInt8], last: UInt32) throws(NetlinkError) {
        // Make the send buffer larger than the batch, because the kernel counts its own overhead against it.
        var bufferSize = Int32(clamping: batch.count + batch.count / 4 + (1 << 16))
        setsockopt(descriptor, SOL_SOCKET, SO_SNDBUFFORCE, &bufferSize, socklen_t(MemoryLayout<Int32>.size))
        guard send(descriptor, batch, batch.count, 0) == batch.count else {
            throw NetlinkError(request: "send \(batch.count) bytes of rules", errno: errno)
        }
        // The kernel processes the batch during `send`, so all replies are already queued.
        var firstError: NetlinkError?
        var isCommitted = false
        var buffer = [UInt8](repeating: 0, count: 1 << 16)
        while true {
            let count = recv(descriptor, &buffer, buffer.count, Int32(MSG_DONTWAIT))
            if count < 0 && (errno == EINTR || errno == ENOBUFS) { continue }
            guard count > 0 else { break }
            for acknowledgement in Self.acknowledgements(buffer[..<count]) {
                if acknowledgement.code != 0 {
                    firstError =
                        firstError
                        ?? NetlinkError(
                            request: "rules, message \(acknowledgement.sequence)", errno: acknowledgement.code)
                } else if acknowledgement.sequence == last {
                    isCommitted = true
                }
            }
        }
        if let firstError { throw firstError }
        guard isCommitted else { throw NetlinkError(request: "rules: no acknowledgement", errno: EIO) }
    }

    /// A base chain, that is, a chain attached to a netfilter hook. It may belong to any program.
    package struct BaseChain: Hashable, Sendable {
        /// The chain's family, table and name.
        package var place: ChainID
        /// The netfilter hook: 0 for prerouting, 1 for input, 2 for forward.
        package var hook: UInt8
        /// Whether the chain's policy is `drop`.
        package var drops: Bool

        package init(_ place: ChainID, hook: UInt8, drops: Bool = false) {
            (self.place, self.hook, self.drops) = (place, hook, drops)
        }
    }

    /// Lists the chains of all tables that see this family's packets. `base` has only the filter chains on the
    /// prerouting, input and forward hooks.
    package func chains(_ family: IPFamily) throws(NetlinkError) -> (all: [ChainID], base: [BaseChain]) {
        let replies = try NetlinkSocket(family: NETLINK_NETFILTER).dump(
            RuleReader.request(NFT_MSG_GETCHAIN, AF_UNSPEC, flags: Int(NLM_F_DUMP)), "list chains")
        var (all, base): ([ChainID], [BaseChain]) = ([], [])
        for reply in replies {
            // The payload's first byte is the table's family. `inet` tables see both IPv4 and IPv6.
            guard let tableFamily = reply.payload.first.flatMap(ChainID.family),
                ["inet", family.keyword].contains(tableFamily)
            else { continue }
            let chain = reply.attributes(after: MemoryLayout<nfgenmsg>.size)
            let place = ChainID(
                tableFamily, Self.text(chain[UInt16(NFTA_CHAIN_TABLE.rawValue)]),
                Self.text(chain[UInt16(NFTA_CHAIN_NAME.rawValue)]))
            all.append(place)
            // Skip NAT and route chains, which are not used for filtering.
            guard let hook = chain[UInt16(NFTA_CHAIN_HOOK.rawValue)],
                Self.text(chain[UInt16(NFTA_CHAIN_TYPE.rawValue)]) == "filter"
            else { continue }
            let number = NetlinkReply(type: 0, payload: hook).attributes(after: 0)[UInt16(NFTA_HOOK_HOOKNUM.rawValue)]
            // The hook number is big-endian. Hooks 0 to 2 are prerouting, input and forward.
            guard let number = number?.last, number <= 2 else { continue }
            // The policy `NF_DROP` is 0.
            let drops = chain[UInt16(NFTA_CHAIN_POLICY.rawValue)] == [0, 0, 0, 0]
            base.append(BaseChain(place, hook: number, drops: drops))
        }
        return (all, base)
    }

    /// Returns the handles of a table's rules. A rewritten rule gets a new handle, so they reveal changes.
    package func rules(_ family: String, _ table: String) throws(NetlinkError) -> [[UInt8]] {
        guard let number = KernelTable(keyword: family, table)?.family else { return [] }
        var request = RuleReader.request(NFT_MSG_GETRULE, number, flags: Int(NLM_F_DUMP))
        request.attribute(Int(NFTA_RULE_TABLE.rawValue), text: table)
        return try NetlinkSocket(family: NETLINK_NETFILTER).dump(request, "list rules", into: [[UInt8]]()) {
            $0.append($1.attributes(after: MemoryLayout<nfgenmsg>.size)[UInt16(NFTA_RULE_HANDLE.rawValue)] ?? [])
        }
    }

    private static func text(_ bytes: [UInt8]?) -> String {
        String(decoding: (bytes ?? []).prefix { $0 != 0 }, as: UTF8.self)
    }

    /// Parses acknowledgements. Each has the sequence number of its message and an errno, which is 0 for success.
    private static func acknowledgements(_ bytes: ArraySlice<UInt8>) -> [(sequence: UInt32, code: Int32)] {
        var parsed: [(UInt32, Int32)] = []
        let headerBytes = MemoryLayout<nlmsghdr>.size
        var offset = bytes.startIndex
        while offset + headerBytes + 4 <= bytes.endIndex {
            let header = bytes[offset...].withUnsafeBytes { $0.loadUnaligned(as: nlmsghdr.self) }
            guard Int(header.nlmsg_len) >= headerBytes + 4 else { break }
            if header.nlmsg_type == UInt16(NLMSG_ERROR) {
                let code = bytes[(offset + headerBytes)...].withUnsafeBytes { $0.loadUnaligned(as: Int32.self) }
                parsed.append((header.nlmsg_seq, -code))
            }
            // Messages are aligned to 4 bytes.
            offset += (Int(header.nlmsg_len) + 3) & ~3
        }
        return parsed
    }
}
