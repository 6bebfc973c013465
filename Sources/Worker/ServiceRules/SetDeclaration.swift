// Encodes the declarations of the sets and maps in the proxy's nftables table, and their elements.
import API
import CLinux
import KernelNetwork

struct SetDeclaration {
    /// The type of a map's values; `none` declares a set.
    enum Value { case none, verdict, addressAndPort }
    var name: String
    /// The fields that are concatenated to form the key.
    var key: [KeyPart]
    var value = Value.none
    /// Whether the map is constant, belongs to one rule, and is deleted with it.
    var isAnonymous = false
    /// The lifetime of the elements that packets add; 0 if only the proxy adds elements.
    var timeoutMilliseconds: UInt64 = 0

    /// `id` lets later messages of the batch refer to an anonymous map; it is 0 for a named one.
    func encode(into out: inout RuleBatch, id: UInt32) {
        // 3 is `NFT_SET_ANONYMOUS | NFT_SET_CONSTANT`.
        var flags: UInt32 = isAnonymous ? 3 : 0
        if value != .none { flags |= NFT_SET_MAP.rawValue }
        if timeoutMilliseconds > 0 { flags |= NFT_SET_TIMEOUT.rawValue | NFT_SET_EVAL.rawValue }
        out.number(NFTA_SET_FLAGS.rawValue, flags)
        // The type of a concatenated key packs the types of its parts, 6 bits each.
        let parts = key.map { $0.dataType(out.family) }
        let types = key.count == 1 ? [parts[0].type] : key.map { $0.typeInConcatenation(out.family) }
        out.number(NFTA_SET_KEY_TYPE.rawValue, types.reduce(0) { ($0 << 6) | $1 })
        out.number(NFTA_SET_KEY_LEN.rawValue, parts.reduce(0) { $0 + $1.bytes })
        switch value {
        case .none: break
        case .verdict:
            // The data type `NFT_DATA_VERDICT`.
            out.number(NFTA_SET_DATA_TYPE.rawValue, 0xffff_ff00)
            out.number(NFTA_SET_DATA_LEN.rawValue, 0)
        case .addressAndPort:
            let (address, port) = (KeyPart.address.dataType(out.family), KeyPart.port.dataType(out.family))
            out.number(NFTA_SET_DATA_TYPE.rawValue, (address.type << 6) | port.type)
            out.number(NFTA_SET_DATA_LEN.rawValue, address.bytes + port.bytes)
        }
        out.number(NFTA_SET_ID.rawValue, id)
        if timeoutMilliseconds > 0 { out.number64(NFTA_SET_TIMEOUT.rawValue, timeoutMilliseconds) }
        out.attribute(NFTA_SET_USERDATA.rawValue, userData(out.family))
    }

    /// The set's user data, which `nft` needs to print it. The attribute types are 0 for the key's byte order, 1 for
    /// the value's byte order, 3 for the key's `typeof` expression and 4 for the value's.
    private func userData(_ family: IPFamily) -> [UInt8] {
        let byteOrder = key.count == 1 ? UInt32(key[0].dataType(family).byteOrder) : 0
        let keyOrder = KeyPart.userDataAttribute(0, byteOrder)
        guard key.contains(.endpointIndex), !isAnonymous else { return keyOrder }
        // `nft` has no named type for a plain number, so describe the key and the value with `typeof` expressions.
        return keyOrder + KeyPart.userDataAttribute(1, 0)
            + KeyPart.userDataAttribute(3, KeyPart.typeofExpression(key, family))
            + KeyPart.userDataAttribute(4, KeyPart.typeofExpression([.address, .port], family))
    }
}

/// An element of a set or map: the bytes of its key and, in a map, its value.
struct SetElement: Hashable {
    enum Value: Hashable { case none, verdict(Verdict), bytes([UInt8]) }
    var key: [UInt8]
    var value = Value.none

    func encode(into out: inout RuleBatch) {
        out.nest(NFTA_LIST_ELEM.rawValue) { element in
            element.nest(NFTA_SET_ELEM_KEY.rawValue) { $0.attribute(NFTA_DATA_VALUE.rawValue, key) }
            switch value {
            case .none: break
            case .verdict(let verdict): element.nest(NFTA_SET_ELEM_DATA.rawValue) { verdict.encode(into: &$0) }
            case .bytes(let bytes):
                element.nest(NFTA_SET_ELEM_DATA.rawValue) { $0.attribute(NFTA_DATA_VALUE.rawValue, bytes) }
            }
        }
    }
}
