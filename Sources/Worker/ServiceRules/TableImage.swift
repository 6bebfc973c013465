// A whole nftables table as the kernel encodes it. An image is read in one network namespace and can be written in any,
// so it carries a compiled script to the node, and restores a table. Expressions and user data are copied, never
// parsed. It has chains, sets and rules; Tern's tables have no other objects.
import CLinux
import KernelNetwork

package struct TableImage: Sendable {
    private typealias Attributes = ArraySlice<UInt8>

    private struct SetImage {
        var declaration: Attributes
        var elements: [Element]
    }

    private struct Element: Hashable {
        var attributes: [UInt32: Attributes] = [:]

        init(_ listed: Attributes) {
            listed.forEachAttribute { if TableImage.ofElement.contains($0) { attributes[$0] = Array($1)[...] } }
        }

        var key: Attributes { attributes[NFTA_SET_ELEM_KEY.rawValue]?.value(NFTA_DATA_VALUE.rawValue) ?? [] }
        /// An interval consists of two elements: its first value, and the value after its last.
        var isEnd: Bool {
            let flags = attributes[NFTA_SET_ELEM_FLAGS.rawValue]?.last ?? 0
            return UInt32(flags) & NFT_SET_ELEM_INTERVAL_END.rawValue != 0
        }

        func precedes(_ other: Element) -> Bool {
            key == other.key ? isEnd && !other.isEnd : key.lexicographicallyPrecedes(other.key)
        }
    }

    /// A set whose elements differ in so many readings in a row cannot be copied.
    private static let readingsMax = 10

    // The attributes that define an object. The others are the kernel's own, such as handles and counts of references.
    private static let ofChain: [UInt32] = [
        NFTA_CHAIN_TABLE, NFTA_CHAIN_NAME, NFTA_CHAIN_HOOK, NFTA_CHAIN_POLICY, NFTA_CHAIN_TYPE
    ].map(\.rawValue)
    private static let ofSet: [UInt32] = [
        NFTA_SET_TABLE, NFTA_SET_NAME, NFTA_SET_FLAGS, NFTA_SET_KEY_TYPE, NFTA_SET_KEY_LEN, NFTA_SET_DATA_TYPE,
        NFTA_SET_DATA_LEN, NFTA_SET_POLICY, NFTA_SET_DESC, NFTA_SET_TIMEOUT, NFTA_SET_GC_INTERVAL, NFTA_SET_USERDATA
    ].map(\.rawValue)
    private static let ofElement: [UInt32] = [
        NFTA_SET_ELEM_KEY, NFTA_SET_ELEM_KEY_END, NFTA_SET_ELEM_DATA, NFTA_SET_ELEM_FLAGS, NFTA_SET_ELEM_TIMEOUT,
        NFTA_SET_ELEM_USERDATA
    ].map(\.rawValue)
    private static let ofRule: [UInt32] = [
        NFTA_RULE_TABLE, NFTA_RULE_CHAIN, NFTA_RULE_EXPRESSIONS, NFTA_RULE_USERDATA
    ].map(\.rawValue)

    package let table: KernelTable
    /// False for the image of a table that does not exist. Writing it removes the table.
    private var exists = false
    private var chains: [Attributes] = []
    private var sets: [SetImage] = []
    private var rules: [Attributes] = []

    package init(absent table: KernelTable) { self.table = table }

    /// Reads a table that exists in the reader's network namespace.
    init(_ table: KernelTable, _ reader: RuleReader) throws {
        func list(_ message: nf_tables_msg_types, _ tableAttribute: UInt32) throws(NetlinkError) -> [Attributes] {
            try reader.list(message, table.family, names: [tableAttribute: table.name], into: [Attributes]()) {
                // The kernel lists the chains of all tables.
                if $1.text(tableAttribute) == table.name { $0.append($1) }
            }
        }
        (self.table, exists) = (table, true)
        chains = try list(NFT_MSG_GETCHAIN, NFTA_CHAIN_TABLE.rawValue)
        rules = try list(NFT_MSG_GETRULE, NFTA_RULE_TABLE.rawValue)
        for set in try list(NFT_MSG_GETSET, NFTA_SET_TABLE.rawValue) {
            let elements = try Self.elements(of: set.text(NFTA_SET_NAME.rawValue), table, reader)
            sets.append(SetImage(declaration: set, elements: elements.sorted { $0.precedes($1) }))
        }
    }

    /// Reads until two readings agree. The kernel resizes a new set in the background, and a dump then skips elements
    /// without counting as interrupted.
    private static func elements(
        of set: String, _ table: KernelTable, _ reader: RuleReader
    ) throws -> Set<Element> {
        let names = [NFTA_SET_ELEM_LIST_TABLE.rawValue: table.name, NFTA_SET_ELEM_LIST_SET.rawValue: set]
        var last: Set<Element>?
        for _ in 0..<readingsMax {
            let found = try reader.list(NFT_MSG_GETSETELEM, table.family, names: names, into: Set<Element>()) {
                all, reply in
                reply.value(NFTA_SET_ELEM_LIST_ELEMENTS.rawValue).forEachAttribute { all.insert(Element($1)) }
            }
            if found == last { return found }
            last = found
        }
        throw NFTablesError.keepsChanging(set: set, table: table.name)
    }

    /// Replaces the tables in the caller's network namespace, in one transaction.
    package static func write(_ images: [TableImage]) throws(NetlinkError) {
        guard !images.isEmpty else { return }
        var batch = RuleBatch(table: "")
        for image in images { image.write(&batch) }
        let (bytes, last) = batch.finish()
        try NetfilterSocket().commit(bytes, last: last)
    }

    private func write(_ batch: inout RuleBatch) {
        let family = table.family
        func name(_ out: inout RuleBatch) { out.text(NFTA_TABLE_NAME.rawValue, table.name) }
        // Add the table before deleting it, so that the deletion cannot fail.
        batch.append(NFT_MSG_NEWTABLE, family: family, name)
        batch.append(NFT_MSG_DELTABLE, family: family, flags: 0, name)
        guard exists else { return }
        batch.append(NFT_MSG_NEWTABLE, family: family, name)
        for chain in chains { batch.append(NFT_MSG_NEWCHAIN, family: family) { $0.copy(Self.ofChain, of: chain) } }
        for set in sets {
            batch.append(NFT_MSG_NEWSET, family: family) {
                $0.copy(Self.ofSet, of: set.declaration)
                // The kernel demands an ID, but rules find the set by its name.
                $0.number(NFTA_SET_ID.rawValue, 0)
            }
            writeElements(of: set, &batch)
        }
        for rule in rules {
            batch.append(NFT_MSG_NEWRULE, family: family, flags: NLM_F_CREATE | NLM_F_APPEND) {
                $0.copy(Self.ofRule, of: rule)
            }
        }
    }

    private func writeElements(of set: SetImage, _ batch: inout RuleBatch) {
        var remaining = set.elements[...]
        while !remaining.isEmpty {
            // Both elements of an interval go into one message, in which the kernel checks it for overlaps.
            let isSplit = remaining.dropFirst(RuleBatch.elementsPerMessage).first?.isEnd == true
            let chunk = remaining.prefix(RuleBatch.elementsPerMessage + (isSplit ? 1 : 0))
            remaining = remaining.dropFirst(chunk.count)
            batch.append(NFT_MSG_NEWSETELEM, family: table.family) { out in
                out.text(NFTA_SET_ELEM_LIST_TABLE.rawValue, table.name)
                out.text(NFTA_SET_ELEM_LIST_SET.rawValue, set.declaration.text(NFTA_SET_NAME.rawValue))
                out.nest(NFTA_SET_ELEM_LIST_ELEMENTS.rawValue) { list in
                    for element in chunk { list.nest(NFTA_LIST_ELEM.rawValue) { Self.write(element, &$0) } }
                }
            }
        }
    }

    private static func write(_ element: Element, _ out: inout RuleBatch) {
        for type in ofElement { if let value = element.attributes[type] { out.attribute(type, Array(value)) } }
    }
}

extension RuleBatch {
    /// Appends those of the `attributes` that have one of the `types`.
    fileprivate mutating func copy(_ types: [UInt32], of attributes: ArraySlice<UInt8>) {
        attributes.forEachAttribute { if types.contains($0) { attribute($0, Array($1)) } }
    }
}
