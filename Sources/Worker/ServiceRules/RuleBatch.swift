// Encodes one nftables transaction as nfnetlink messages: a begin marker, messages for tables, chains, sets, elements
// and rules, and an end marker. The proxy uses this instead of libnftables, which reads all chains and sets of the
// machine before each command and so takes 0.1 s with 10,000 Services. No I/O.
import API
import CLinux
import KernelNetwork

package struct RuleBatch {
    /// The maximum number of set elements per message. Attribute lengths have only 16 bits, and one element can contain
    /// a chain name of up to 255 bytes.
    static let elementsPerMessage = 150

    /// Message types that frame a transaction.
    private static let (begin, end): (UInt16, UInt16) = (0x10, 0x11)

    private(set) var bytes: [UInt8] = []
    private let table: String
    /// The table's IP family, which determines the size of addresses.
    let family: IPFamily
    /// The sequence number of the next message. The begin marker has 0.
    private var sequence: UInt32 = 0
    private var lastSetID: UInt32 = 0
    /// The position in `bytes` at which the last message starts.
    private var lastMessageOffset = 0

    package init(table: String, family: IPFamily = .v4) {
        self.table = table
        self.family = family
        appendBatchMarker(Self.begin)
    }

    /// Whether the batch has no messages apart from the begin marker.
    package var isEmpty: Bool { sequence <= 1 }

    /// Completes the batch. Returns its bytes and the sequence number of the message that requests an acknowledgement.
    package mutating func finish() -> (bytes: [UInt8], last: UInt32) {
        // Only the last message before the end marker requests an acknowledgement.
        let last = sequence - 1
        // Flags are in bytes 6 and 7 of a message's header.
        bytes[lastMessageOffset + 6] |= UInt8(NLM_F_ACK)
        appendBatchMarker(Self.end)
        return (bytes, last)
    }

    // MARK: - Objects

    mutating func addTable() {
        message(NFT_MSG_NEWTABLE, flags: NLM_F_CREATE) { $0.text(NFTA_TABLE_NAME.rawValue, $0.table) }
    }

    mutating func deleteTable() {
        message(NFT_MSG_DELTABLE) { $0.text(NFTA_TABLE_NAME.rawValue, $0.table) }
    }

    /// Adds a chain unless it exists. With `hook` it is a base chain; other chains are reached only by `jump` or
    /// `goto`.
    mutating func addChain(_ name: String, hook: ChainHook? = nil) {
        message(NFT_MSG_NEWCHAIN, flags: NLM_F_CREATE) { batch in
            batch.text(NFTA_CHAIN_TABLE.rawValue, batch.table)
            batch.text(NFTA_CHAIN_NAME.rawValue, name)
            guard let hook else { return }
            batch.text(NFTA_CHAIN_TYPE.rawValue, hook.type)
            batch.nest(NFTA_CHAIN_HOOK.rawValue) {
                $0.number(NFTA_HOOK_HOOKNUM.rawValue, hook.point.rawValue)
                $0.number(NFTA_HOOK_PRIORITY.rawValue, UInt32(bitPattern: hook.priority))
            }
        }
    }

    /// Removes a chain's rules.
    mutating func flushChain(_ name: String) {
        message(NFT_MSG_DELRULE) {
            $0.text(NFTA_RULE_TABLE.rawValue, $0.table)
            $0.text(NFTA_RULE_CHAIN.rawValue, name)
        }
    }

    mutating func deleteChain(_ name: String) {
        message(NFT_MSG_DELCHAIN) {
            $0.text(NFTA_CHAIN_TABLE.rawValue, $0.table)
            $0.text(NFTA_CHAIN_NAME.rawValue, name)
        }
    }

    /// Appends a rule to a chain. The rule consists of the expressions of all `parts`, in order.
    mutating func addRule(_ chain: String, _ parts: [RuleExpression]...) {
        message(NFT_MSG_NEWRULE, flags: NLM_F_CREATE | NLM_F_APPEND) { batch in
            batch.text(NFTA_RULE_TABLE.rawValue, batch.table)
            batch.text(NFTA_RULE_CHAIN.rawValue, chain)
            batch.nest(NFTA_RULE_EXPRESSIONS.rawValue) { list in
                for expression in parts.joined() { expression.encode(into: &list) }
            }
        }
    }

    mutating func addSet(_ set: SetDeclaration) {
        message(NFT_MSG_NEWSET, flags: NLM_F_CREATE) {
            $0.text(NFTA_SET_TABLE.rawValue, $0.table)
            $0.text(NFTA_SET_NAME.rawValue, set.name)
            set.encode(into: &$0, id: 0)
        }
    }

    mutating func deleteSet(_ name: String) {
        message(NFT_MSG_DELSET) {
            $0.text(NFTA_SET_TABLE.rawValue, $0.table)
            $0.text(NFTA_SET_NAME.rawValue, name)
        }
    }

    /// Adds or deletes elements of a set or map. `id` is needed only for an anonymous map of this batch.
    mutating func changeElements(_ set: String, _ elements: [SetElement], areAdded: Bool, id: UInt32? = nil) {
        var remaining = elements[...]
        while !remaining.isEmpty {
            let chunk = remaining.prefix(Self.elementsPerMessage)
            remaining = remaining.dropFirst(chunk.count)
            message(areAdded ? NFT_MSG_NEWSETELEM : NFT_MSG_DELSETELEM, flags: areAdded ? NLM_F_CREATE : 0) { batch in
                batch.text(NFTA_SET_ELEM_LIST_TABLE.rawValue, batch.table)
                batch.text(NFTA_SET_ELEM_LIST_SET.rawValue, set)
                if let id { batch.number(NFTA_SET_ELEM_LIST_SET_ID.rawValue, id) }
                batch.nest(NFTA_SET_ELEM_LIST_ELEMENTS.rawValue) { list in
                    for element in chunk { element.encode(into: &list) }
                }
            }
        }
    }

    /// Adds an anonymous map with its elements, and returns the ID by which one later rule can refer to it.
    mutating func addAnonymousMap(_ declaration: SetDeclaration, _ elements: [SetElement]) -> UInt32 {
        lastSetID += 1
        let id = lastSetID
        message(NFT_MSG_NEWSET, flags: NLM_F_CREATE) {
            $0.text(NFTA_SET_TABLE.rawValue, $0.table)
            $0.text(NFTA_SET_NAME.rawValue, declaration.name)
            declaration.encode(into: &$0, id: id)
            $0.nest(NFTA_SET_DESC.rawValue) {
                $0.number(NFTA_SET_DESC_SIZE.rawValue, UInt32(clamping: elements.count))
            }
        }
        changeElements(declaration.name, elements, areAdded: true, id: id)
        return id
    }

    /// Appends a message for a table of any family. `body` appends all attributes, also the table's name.
    package mutating func append(
        _ type: nf_tables_msg_types, family: Int32, flags: Int32 = NLM_F_CREATE, _ body: (inout Self) -> Void
    ) {
        message(UInt16(NFNL_SUBSYS_NFTABLES) << 8 | UInt16(type.rawValue), flags, family, resource: 0, body)
    }

    // MARK: - Attributes

    /// Appends an attribute with a 32-bit number in network byte order.
    package mutating func number(_ type: UInt32, _ value: UInt32) {
        attribute(type, (0..<4).map { UInt8(truncatingIfNeeded: value >> (24 - 8 * $0)) })
    }

    /// Appends an attribute with a 64-bit number in network byte order.
    mutating func number64(_ type: UInt32, _ value: UInt64) {
        attribute(type, (0..<8).map { UInt8(truncatingIfNeeded: value >> (56 - 8 * $0)) })
    }

    package mutating func text(_ type: UInt32, _ value: String) {
        let start = beginAttribute(type)
        bytes += value.utf8
        bytes.append(0)
        endAttribute(start)
    }

    package mutating func attribute(_ type: UInt32, _ value: [UInt8]) {
        let start = beginAttribute(type)
        bytes += value
        endAttribute(start)
    }

    mutating func nest(_ type: UInt32, _ body: (inout Self) -> Void) {
        let start = beginAttribute(type | UInt32(NLA_F_NESTED))
        body(&self)
        endAttribute(start)
    }

    /// Begins an attribute and returns its offset, which `endAttribute` needs to fill in the length.
    private mutating func beginAttribute(_ type: UInt32) -> Int {
        bytes += [0, 0, UInt8(type & 0xff), UInt8(type >> 8 & 0xff)]
        return bytes.count - 4
    }

    private mutating func endAttribute(_ start: Int) {
        let length = bytes.count - start
        precondition(length <= 0xffff, "an attribute of \(length) bytes")
        bytes[start] = UInt8(length & 0xff)
        bytes[start + 1] = UInt8(length >> 8)
        while bytes.count % 4 != 0 { bytes.append(0) }
    }

    // MARK: - Messages

    private mutating func message(_ type: nf_tables_msg_types, flags: Int32 = 0, _ body: (inout Self) -> Void) {
        append(type, family: family.number, flags: flags, body)
    }

    private mutating func appendBatchMarker(_ type: UInt16) {
        message(type, 0, AF_UNSPEC, resource: UInt8(NFNL_SUBSYS_NFTABLES)) { _ in }
    }

    private mutating func message(
        _ type: UInt16, _ flags: Int32, _ family: Int32, resource: UInt8, _ body: (inout Self) -> Void
    ) {
        let start = bytes.count
        lastMessageOffset = start
        var header = nlmsghdr()
        header.nlmsg_type = type
        header.nlmsg_flags = UInt16(NLM_F_REQUEST) | UInt16(flags)
        header.nlmsg_seq = sequence
        withUnsafeBytes(of: header) { bytes += $0 }
        // The `nfgenmsg` header: family, version and a 16-bit resource ID.
        bytes += [UInt8(family), UInt8(NFNETLINK_V0), 0, resource]
        body(&self)
        // Fill in the header's length field, in little-endian order.
        let length = UInt32(bytes.count - start)
        for at in 0..<4 { bytes[start + at] = UInt8(truncatingIfNeeded: length >> (8 * at)) }
        sequence += 1
    }
}
