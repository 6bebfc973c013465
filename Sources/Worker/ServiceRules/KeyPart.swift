// The field types from which the keys of nftables sets and maps are built, with the type numbers that the `nft` program
// uses.
import API
import KernelNetwork

enum KeyPart {
    /// An IP address, a protocol number (TCP, UDP or SCTP), and a port.
    case address, transport, port
    /// The index of an endpoint, from 0 to the number of endpoints minus 1.
    case endpointIndex

    /// Returns nft's data type number, the size in bytes, and the byte order (1 for host, 2 for network).
    func dataType(_ family: IPFamily) -> (type: UInt32, bytes: UInt32, byteOrder: UInt8) {
        switch self {
        case .address: (family == .v4 ? 7 : 8, UInt32(family.addressBytes), 2)
        case .transport: (12, 4, 2)
        case .port: (13, 4, 2)
        case .endpointIndex: (4, 4, 1)
        }
    }

    /// The data type number as a part of a longer key. `nft` up to 1.0.2 takes each part's size from its type, and
    /// aborts on `integer`, which has none. So an index is declared as a `mark`; later versions use `typeofExpression`
    /// instead.
    func typeInConcatenation(_ family: IPFamily) -> UInt32 { self == .endpointIndex ? 19 : dataType(family).type }

    /// Encodes the `typeof` expression that `nft` stores in a set's user data and needs to print the set, such as `ip
    /// daddr . meta l4proto . th dport . numgen random mod 65536`.
    static func typeofExpression(_ parts: [KeyPart], _ family: IPFamily) -> [UInt8] {
        let all = parts.enumerated().flatMap { index, part in
            userDataAttribute(UInt8(index), part.typeofExpression(family))
        }
        return expression(concatExpression, all)
    }

    // The numbers of nft's expression types.
    private static let concatExpression: UInt32 = 13
    private static let payloadExpression: UInt32 = 7
    private static let metaExpression: UInt32 = 9
    private static let numgenExpression: UInt32 = 23

    private func typeofExpression(_ family: IPFamily) -> [UInt8] {
        switch self {
        // `ip daddr` or `ip6 daddr`.
        case .address: family == .v4 ? Self.payload(header: 12, field: 12) : Self.payload(header: 13, field: 9)
        // `th dport`.
        case .port: Self.payload(header: 11, field: 2)
        // The meta key 16 is `l4proto`.
        case .transport: Self.expression(Self.metaExpression, Self.userDataAttribute(0, 16))
        // The mode (1 is random), the modulus and the offset.
        case .endpointIndex:
            Self.expression(
                Self.numgenExpression,
                Self.userDataAttribute(0, 1) + Self.userDataAttribute(1, 65536) + Self.userDataAttribute(2, 0))
        }
    }

    /// A payload expression names a protocol header and a field in it, both by nft's internal numbers.
    private static func payload(header: UInt32, field: UInt32) -> [UInt8] {
        expression(payloadExpression, userDataAttribute(0, header) + userDataAttribute(1, field))
    }

    /// Encodes an expression: attribute 0 has its type, and attribute 1 its content.
    private static func expression(_ expressionType: UInt32, _ content: [UInt8]) -> [UInt8] {
        userDataAttribute(0, expressionType) + userDataAttribute(1, content)
    }

    static func userDataAttribute(_ type: UInt8, _ value: UInt32) -> [UInt8] {
        userDataAttribute(type, RuleExpression.hostOrderBytes(value))
    }

    /// Encodes one attribute of nft's user data: type, length and value.
    static func userDataAttribute(_ type: UInt8, _ value: [UInt8]) -> [UInt8] { [type, UInt8(value.count)] + value }
}
