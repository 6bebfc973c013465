// The name of a chain in the kernel's nftables.

/// Identifies an nftables chain by family, table and name.
package struct ChainID: Hashable, Sendable {
    /// The family as `nft` writes it.
    package var family: String
    package var table: String
    package var chain: String

    package init(_ family: String, _ table: String, _ chain: String) {
        (self.family, self.table, self.chain) = (family, table, chain)
    }

    /// Converts an `NFPROTO_*` number to its nftables name. The numbers are written out because `linux/netfilter.h`
    /// conflicts with the C library's headers.
    static func family(_ number: UInt8) -> String? {
        [1: "inet", 2: "ip", 3: "arp", 5: "netdev", 7: "bridge", 10: "ip6"][number]
    }
}
