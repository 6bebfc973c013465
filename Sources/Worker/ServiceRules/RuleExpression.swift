// The expressions of an nftables rule as the kernel executes them: load into a register, compare, look up, act. They
// are encoded as the `nft` program encodes them, so that `nft list ruleset` can print the rules.
import API
import CLinux
import KernelNetwork

/// An nftables verdict. `returnFromChain` is `return`.
package enum Verdict: Hashable, Sendable {
    case drop, accept, returnFromChain
    case jump(String), goto(String)

    func encode(into batch: inout RuleBatch) {
        batch.nest(NFTA_DATA_VERDICT.rawValue) {
            $0.number(NFTA_VERDICT_CODE.rawValue, code)
            if case .jump(let chain) = self { $0.text(NFTA_VERDICT_CHAIN.rawValue, chain) }
            if case .goto(let chain) = self { $0.text(NFTA_VERDICT_CHAIN.rawValue, chain) }
        }
    }

    private var code: UInt32 {
        switch self {
        case .drop: 0
        case .accept: 1
        case .jump: UInt32(bitPattern: NFT_JUMP.rawValue)
        case .goto: UInt32(bitPattern: NFT_GOTO.rawValue)
        case .returnFromChain: UInt32(bitPattern: NFT_RETURN.rawValue)
        }
    }
}

/// The netfilter hook to which a base chain is attached. The raw values of `Point` are the kernel's hook numbers.
struct ChainHook {
    enum Point: UInt32 { case prerouting, input, forward, output, postrouting }
    var type: String
    var point: Point
    var priority: Int32
}

enum RuleExpression {
    /// The registers that hold values while a rule runs.
    enum Register {
        /// The first two 16-byte registers.
        case first, second
        /// The 4-byte register at the given offset from the start, used to concatenate the fields of a key. The
        /// offset is the size of `addresses` IP addresses plus `words` times 4 bytes. Offset 0 overlaps `first`.
        case atOffset(addresses: Int = 0, words: Int = 0)

        /// The kernel's register number. The 4-byte registers are numbered from 8.
        func number(_ family: IPFamily) -> UInt32 {
            switch self {
            case .first: 1
            case .second: 2
            case .atOffset(let addresses, let words): UInt32(8 + addresses * family.addressBytes / 4 + words)
            }
        }
    }
    enum Field {
        case source, destination, destinationPort
        /// The field's location in a packet: its header (1 for network, 2 for transport), offset and length.
        func location(_ family: IPFamily) -> (base: UInt32, offset: UInt32, length: UInt32) {
            let length = UInt32(family.addressBytes)
            let start: UInt32 = family == .v4 ? 12 : 8
            return switch self {
            case .source: (1, start, length)
            case .destination: (1, start + length, length)
            case .destinationPort: (2, 2, 2)
            }
        }
    }

    case load(Field, Register = .first)
    case loadProtocol(Register = .first)
    case loadMark
    /// Sets the packet mark to the first register.
    case storeMark
    case loadConnectionState
    case loadConnectionStatus
    /// Loads the address type from the routing table (`fib ... type`), such as local or unicast.
    case loadAddressType(of: Field)
    /// Ends the rule unless the first register equals these bytes or, without `isEqual`, differs from them.
    case compare([UInt8], isEqual: Bool = true)
    /// Replaces the first register with `(register & mask) ^ xor`.
    case bits(mask: [UInt8], xor: [UInt8])
    /// Looks up the first register in a set or map. `id` identifies an anonymous map of the same batch; otherwise it is
    /// 0.
    case lookup(String, map: MapResult = .none, isInverted: Bool = false, id: UInt32 = 0)
    /// Loads a constant into a register.
    case value([UInt8], Register)
    /// Loads a random number from 0 to `below` minus 1.
    case random(below: UInt32, Register = .first)
    /// Adds the value in the first register to a set, or refreshes its timeout.
    case remember(in: String, milliseconds: UInt64)
    /// Destination NAT to the address in the first register and the port in the given register. `isPortSpecified`
    /// sets the flag `NF_NAT_RANGE_PROTO_SPECIFIED`.
    case dnat(port: Register, isPortSpecified: Bool)
    case masquerade
    /// Rejects with a TCP reset, or otherwise with ICMP "port unreachable".
    case reject(withReset: Bool)
    case verdict(Verdict)

    /// The effect of a successful lookup: nothing (a set), applying the element's verdict, or loading its value into
    /// the first register.
    enum MapResult { case none, verdict, value }

    /// The address type `RTN_LOCAL`, for comparison after `loadAddressType`.
    static let localAddressType = hostOrderBytes(UInt32(2))

    /// Encodes a number in host byte order, in which the kernel stores marks and connection states.
    static func hostOrderBytes(_ value: UInt32) -> [UInt8] { withUnsafeBytes(of: value) { Array($0) } }

    func encode(into list: inout RuleBatch) {
        list.nest(NFTA_LIST_ELEM.rawValue) {
            $0.text(NFTA_EXPR_NAME.rawValue, name)
            $0.nest(NFTA_EXPR_DATA.rawValue) { encodeData(&$0) }
        }
    }

    private var name: String {
        switch self {
        case .load: "payload"
        case .loadProtocol, .loadMark, .storeMark: "meta"
        case .loadConnectionState, .loadConnectionStatus: "ct"
        case .loadAddressType: "fib"
        case .compare: "cmp"
        case .bits: "bitwise"
        case .lookup: "lookup"
        case .value, .verdict: "immediate"
        case .random: "numgen"
        case .remember: "dynset"
        case .dnat: "nat"
        case .masquerade: "masq"
        case .reject: "reject"
        }
    }

    /// Encodes the attributes of loads and comparisons, and leaves all others to `encodeAction`. A register given as 1
    /// is the first register, and 0 is the verdict register.
    private func encodeData(_ out: inout RuleBatch) {
        switch self {
        case .load(let field, let register):
            let location = field.location(out.family)
            out.number(NFTA_PAYLOAD_DREG.rawValue, register.number(out.family))
            out.number(NFTA_PAYLOAD_BASE.rawValue, location.base)
            out.number(NFTA_PAYLOAD_OFFSET.rawValue, location.offset)
            out.number(NFTA_PAYLOAD_LEN.rawValue, location.length)
        case .loadProtocol(let register):
            out.number(NFTA_META_KEY.rawValue, NFT_META_L4PROTO.rawValue)
            out.number(NFTA_META_DREG.rawValue, register.number(out.family))
        case .loadMark, .storeMark:
            out.number(NFTA_META_KEY.rawValue, NFT_META_MARK.rawValue)
            if case .loadMark = self { out.number(NFTA_META_DREG.rawValue, 1) }
            if case .storeMark = self { out.number(NFTA_META_SREG.rawValue, 1) }
        case .loadConnectionState: encodeConntrackLoad(NFT_CT_STATE, &out)
        case .loadConnectionStatus: encodeConntrackLoad(NFT_CT_STATUS, &out)
        case .loadAddressType(let field):
            let flag = field == .source ? NFTA_FIB_F_SADDR : NFTA_FIB_F_DADDR
            out.number(NFTA_FIB_FLAGS.rawValue, flag.rawValue)
            out.number(NFTA_FIB_RESULT.rawValue, NFT_FIB_RESULT_ADDRTYPE.rawValue)
            out.number(NFTA_FIB_DREG.rawValue, 1)
        case .compare(let value, let isEqual):
            out.number(NFTA_CMP_SREG.rawValue, 1)
            out.number(NFTA_CMP_OP.rawValue, isEqual ? NFT_CMP_EQ.rawValue : NFT_CMP_NEQ.rawValue)
            out.nest(NFTA_CMP_DATA.rawValue) { $0.attribute(NFTA_DATA_VALUE.rawValue, value) }
        case .bits(let mask, let xor):
            out.number(NFTA_BITWISE_SREG.rawValue, 1)
            out.number(NFTA_BITWISE_DREG.rawValue, 1)
            out.number(NFTA_BITWISE_LEN.rawValue, UInt32(mask.count))
            out.nest(NFTA_BITWISE_MASK.rawValue) { $0.attribute(NFTA_DATA_VALUE.rawValue, mask) }
            out.nest(NFTA_BITWISE_XOR.rawValue) { $0.attribute(NFTA_DATA_VALUE.rawValue, xor) }
        default: encodeAction(&out)
        }
    }

    private func encodeAction(_ out: inout RuleBatch) {
        switch self {
        case .lookup(let set, let map, let isInverted, let id):
            out.text(NFTA_LOOKUP_SET.rawValue, set)
            out.number(NFTA_LOOKUP_SREG.rawValue, 1)
            if map != .none { out.number(NFTA_LOOKUP_DREG.rawValue, map == .verdict ? 0 : 1) }
            if id != 0 { out.number(NFTA_LOOKUP_SET_ID.rawValue, id) }
            if isInverted { out.number(NFTA_LOOKUP_FLAGS.rawValue, UInt32(NFT_LOOKUP_F_INV.rawValue)) }
        case .value(let value, let register):
            out.number(NFTA_IMMEDIATE_DREG.rawValue, register.number(out.family))
            out.nest(NFTA_IMMEDIATE_DATA.rawValue) { $0.attribute(NFTA_DATA_VALUE.rawValue, value) }
        case .verdict(let verdict):
            out.number(NFTA_IMMEDIATE_DREG.rawValue, 0)
            out.nest(NFTA_IMMEDIATE_DATA.rawValue) { verdict.encode(into: &$0) }
        case .random(let below, let register):
            out.number(NFTA_NG_DREG.rawValue, register.number(out.family))
            out.number(NFTA_NG_MODULUS.rawValue, below)
            out.number(NFTA_NG_TYPE.rawValue, NFT_NG_RANDOM.rawValue)
            out.number(NFTA_NG_OFFSET.rawValue, 0)
        case .remember(let set, let milliseconds):
            out.text(NFTA_DYNSET_SET_NAME.rawValue, set)
            out.number(NFTA_DYNSET_OP.rawValue, NFT_DYNSET_OP_UPDATE.rawValue)
            out.number(NFTA_DYNSET_SREG_KEY.rawValue, 1)
            out.number64(NFTA_DYNSET_TIMEOUT.rawValue, milliseconds)
        case .dnat(let port, let isPortSpecified):
            out.number(NFTA_NAT_TYPE.rawValue, NFT_NAT_DNAT.rawValue)
            out.number(NFTA_NAT_FAMILY.rawValue, UInt32(out.family.number))
            out.number(NFTA_NAT_REG_ADDR_MIN.rawValue, 1)
            out.number(NFTA_NAT_REG_PROTO_MIN.rawValue, port.number(out.family))
            // 2 is `NF_NAT_RANGE_PROTO_SPECIFIED`.
            if isPortSpecified { out.number(NFTA_NAT_FLAGS.rawValue, 2) }
        // 0x10 is `NF_NAT_RANGE_PROTO_RANDOM_FULLY`.
        case .masquerade: out.number(NFTA_MASQ_FLAGS.rawValue, 0x10)
        case .reject(let withReset):
            out.number(NFTA_REJECT_TYPE.rawValue, withReset ? 1 : 0)
            // The code for "port unreachable" is 3 in ICMP and 4 in ICMPv6.
            out.attribute(NFTA_REJECT_ICMP_CODE.rawValue, [withReset ? 0 : (out.family == .v4 ? 3 : 4)])
        default: preconditionFailure("\(self) is not an action")
        }
    }

    private func encodeConntrackLoad(_ key: nft_ct_keys, _ out: inout RuleBatch) {
        out.number(NFTA_CT_KEY.rawValue, key.rawValue)
        out.number(NFTA_CT_DREG.rawValue, 1)
    }
}
