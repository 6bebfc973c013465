// The name of a table in the kernel's nftables, of any program and any family.

package struct KernelTable: Hashable, Sendable {
    /// The `NFPROTO_*` number, which for IPv4 and IPv6 is the address family.
    package var family: Int32
    package var name: String

    package init(family: Int32, _ name: String) { (self.family, self.name) = (family, name) }

    /// `keyword` is the family as `nft` writes it, such as `ip6`.
    package init?(keyword: String, _ name: String) {
        guard let number = (0...UInt8.max).first(where: { ChainID.family($0) == keyword }) else { return nil }
        self.init(family: Int32(number), name)
    }
}
