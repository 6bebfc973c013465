// The field types from which the keys of nftables sets and maps are built, with the type numbers that the `nft` program
// uses.
import API
import Network

enum KeyPart {
    case address, transport, port
    /// The index of an endpoint, from 0 to the number of endpoints minus 1.
    case count

    /// Returns nft's data type number, the size in bytes, and the byte order (1 for host, 2 for network).
    func kind(_ family: IPFamily) -> (type: UInt32, bytes: UInt32, order: UInt8) {
        switch self {
        case .address: (family == .v4 ? 7 : 8, UInt32(family.addressBytes), 2)
        case .transport: (12, 4, 2)
        case .port: (13, 4, 2)
        case .count: (4, 4, 1)
        }
    }

    /// Encodes the `typeof` expression that `nft` stores in a set's user data and needs to print the set, such as `ip
    /// daddr . meta l4proto . th dport . numgen random mod 65536`.
    static func example(_ parts: [KeyPart], _ family: IPFamily) -> [UInt8] {
        let all = parts.enumerated().flatMap { at, part in note(UInt8(at), part.example(family)) }
        return expression(13, all)
    }

    private func example(_ family: IPFamily) -> [UInt8] {
        switch self {
        // A payload expression names a protocol header and a field in it, both by nft's internal numbers.
        case .address: Self.expression(7, Self.note(0, family == .v4 ? 12 : 13) + Self.note(1, family == .v4 ? 12 : 9))
        case .port: Self.expression(7, Self.note(0, 11) + Self.note(1, 2))
        case .transport: Self.expression(9, Self.note(0, 16))
        case .count: Self.expression(23, Self.note(0, 1) + Self.note(1, 65536) + Self.note(2, 0))
        }
    }

    private static func expression(_ kind: UInt32, _ content: [UInt8]) -> [UInt8] { note(0, kind) + note(1, content) }

    static func note(_ type: UInt8, _ value: UInt32) -> [UInt8] { note(type, RuleExpression.ofHost(value)) }

    /// Encodes one attribute of nft's user data: type, length and value.
    static func note(_ type: UInt8, _ value: [UInt8]) -> [UInt8] { [type, UInt8(value.count)] + value }
}
