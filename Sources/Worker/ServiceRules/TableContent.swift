// What an nftables table contains, read back from the kernel and reduced to hashes. Two readings are equal unless a
// program has changed the table. Elements that packets add, as for session affinity, are left out.
import API
import CLinux
import KernelNetwork

package struct TableID: Hashable, Sendable, CustomStringConvertible {
    package var family: IPFamily
    package var name: String

    package init(_ family: IPFamily, _ name: String) { (self.family, self.name) = (family, name) }

    /// As `nft` writes it, such as `ip tern-proxy`.
    package var description: String { "\(family.keyword) \(name)" }
}

struct TableContent: Equatable, Sendable {
    private static let readingsMax = 3

    /// The table's handle, which is new for each table of that name, and its flags; nil if there is no such table.
    var identity: Int?
    /// The hook and policy of each base chain.
    var hooks: [String: Int] = [:]
    /// The rules of each chain that has any.
    var rules: [String: Int] = [:]
    /// The elements of each named set or map that has any, as the sum of their hashes.
    var elements: [String: Int] = [:]

    /// Reads until no transaction came in between or two readings agree, because the table is read as several lists,
    /// which must describe one moment.
    static func read(_ table: TableID, _ reader: RuleReader, hasElements: Bool = true) throws(NetlinkError) -> Self {
        var last = TableContent()
        for count in 1...readingsMax {
            let generation = try reader.generation()
            var content = TableContent(identity: try identity(table, reader))
            if content.identity != nil {
                (content.hooks, content.rules) = (try hooks(table, reader), try rules(table, reader))
                if hasElements { content.elements = try elements(table, reader) }
            }
            if try reader.generation() == generation || (count > 1 && content == last) { return content }
            last = content
        }
        return last
    }

    static func identity(_ table: TableID, _ reader: RuleReader) throws(NetlinkError) -> Int? {
        try reader.list(NFT_MSG_GETTABLE, table.family.number, into: Int?.none) { identity, found in
            guard found.text(NFTA_TABLE_NAME.rawValue) == table.name else { return }
            identity = hash([found.value(NFTA_TABLE_HANDLE.rawValue), found.value(NFTA_TABLE_FLAGS.rawValue)])
        }
    }

    /// The rules of one chain, or of all.
    static func rules(
        _ table: TableID, of chain: String? = nil, _ reader: RuleReader
    ) throws(NetlinkError) -> [String:
        Int]
    {
        var names = [NFTA_RULE_TABLE.rawValue: table.name]
        names[NFTA_RULE_CHAIN.rawValue] = chain
        return try reader.list(NFT_MSG_GETRULE, table.family.number, names: names, into: [String: Int]()) { all, rule in
            let chain = rule.text(NFTA_RULE_CHAIN.rawValue)
            all[chain] = hash([rule.value(NFTA_RULE_EXPRESSIONS.rawValue)], after: all[chain])
        }
    }

    private static func hooks(_ table: TableID, _ reader: RuleReader) throws(NetlinkError) -> [String: Int] {
        try reader.list(NFT_MSG_GETCHAIN, table.family.number, into: [String: Int]()) { hooks, chain in
            let hook = chain.value(NFTA_CHAIN_HOOK.rawValue)
            guard !hook.isEmpty, chain.text(NFTA_CHAIN_TABLE.rawValue) == table.name else { return }
            hooks[chain.text(NFTA_CHAIN_NAME.rawValue)] = hash([hook, chain.value(NFTA_CHAIN_POLICY.rawValue)])
        }
    }

    private static func elements(_ table: TableID, _ reader: RuleReader) throws(NetlinkError) -> [String: Int] {
        let (family, ofTable) = (table.family.number, [NFTA_SET_TABLE.rawValue: table.name])
        let sets = try reader.list(NFT_MSG_GETSET, family, names: ofTable, into: [String]()) { sets, set in
            // No program can change an anonymous set without its rule.
            let flags = set.number(NFTA_SET_FLAGS.rawValue)
            guard flags & (NFT_SET_ANONYMOUS.rawValue | NFT_SET_TIMEOUT.rawValue) == 0 else { return }
            sets.append(set.text(NFTA_SET_NAME.rawValue))
        }
        var sums: [String: Int] = [:]
        for set in sets {
            let names = [NFTA_SET_ELEM_LIST_TABLE.rawValue: table.name, NFTA_SET_ELEM_LIST_SET.rawValue: set]
            // The kernel repeats elements while it resizes a set.
            let hashes = try reader.list(NFT_MSG_GETSETELEM, family, names: names, into: Set<Int>()) { hashes, reply in
                reply.value(NFTA_SET_ELEM_LIST_ELEMENTS.rawValue).forEachAttribute { _, element in
                    hashes.insert(hash(element: element))
                }
            }
            if !hashes.isEmpty { sums[set] = hashes.reduce(0, &+) }
        }
        return sums
    }

    private static func hash(element: ArraySlice<UInt8>) -> Int {
        let mapped = element.value(NFTA_SET_ELEM_DATA.rawValue)
        let verdict = mapped.value(NFTA_DATA_VERDICT.rawValue)
        return hash([
            element.value(NFTA_SET_ELEM_KEY.rawValue).value(NFTA_DATA_VALUE.rawValue),
            mapped.value(NFTA_DATA_VALUE.rawValue), verdict.value(NFTA_VERDICT_CODE.rawValue),
            verdict.value(NFTA_VERDICT_CHAIN.rawValue)
        ])
    }

    /// The hash that the element has when it is read back.
    static func hash(of element: SetElement) -> Int {
        var batch = RuleBatch(table: "")
        let start = batch.bytes.count
        element.encode(into: &batch)
        return hash(element: batch.bytes[start...].value(NFTA_LIST_ELEM.rawValue))
    }

    private static func hash(_ parts: [ArraySlice<UInt8>], after earlier: Int? = nil) -> Int {
        var hasher = Hasher()
        hasher.combine(earlier)
        for part in parts {
            hasher.combine(part.count)
            part.withUnsafeBytes { hasher.combine(bytes: $0) }
        }
        return hasher.finalize()
    }
}

/// A sequence of netlink attributes.
extension ArraySlice<UInt8> {
    func forEachAttribute(_ body: (_ type: UInt32, _ value: ArraySlice<UInt8>) -> Void) {
        var at = startIndex
        while at + 4 <= endIndex {
            let length = Int(self[at]) | Int(self[at + 1]) << 8
            guard length >= 4, at + length <= endIndex else { return }
            // The mask drops the flags `NLA_F_NESTED` and `NLA_F_NET_BYTEORDER`.
            body(UInt32(self[at + 2]) | UInt32(self[at + 3] & 0x3f) << 8, self[(at + 4)..<(at + length)])
            at += (length + 3) & ~3
        }
    }

    /// The value of an attribute; empty if there is none of this type.
    func value(_ type: UInt32) -> ArraySlice<UInt8> {
        var found: ArraySlice<UInt8> = []
        forEachAttribute { if $0 == type { found = $1 } }
        return found
    }

    func text(_ type: UInt32) -> String { String(decoding: value(type).prefix { $0 != 0 }, as: UTF8.self) }

    /// The value of an attribute in network byte order; 0 if there is none of this type.
    func number(_ type: UInt32) -> UInt32 { value(type).reduce(0) { $0 << 8 | UInt32($1) } }
}
