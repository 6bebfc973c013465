// The field types from which the keys of nftables sets and maps are built, with the type numbers that the `nft` program
// uses.
import API
import Network

enum KeyPart {
    case address, transport, port
    /// A number below that of the endpoints.
    case count

    /// Number of the type, its bytes, and whether it is kept in the machine's byte order (1) or the network's (2).
    func kind(_ family: IPFamily) -> (type: UInt32, bytes: UInt32, order: UInt8) {
        switch self {
        case .address: (family == .v4 ? 7 : 8, UInt32(family.addressBytes), 2)
        case .transport: (12, 4, 2)
        case .port: (13, 4, 2)
        case .count: (4, 4, 1)
        }
    }

    /// An expression that gives keys of these parts, as a note on the set: `ip daddr . meta l4proto . th dport . numgen
    /// random mod 65536`.
    static func example(_ parts: [KeyPart], _ family: IPFamily) -> [UInt8] {
        let all = parts.enumerated().flatMap { at, part in note(UInt8(at), part.example(family)) }
        return expression(13, all)
    }

    private func example(_ family: IPFamily) -> [UInt8] {
        switch self {
        // A field by its header and its number there.
        case .address: Self.expression(7, Self.note(0, family == .v4 ? 12 : 13) + Self.note(1, family == .v4 ? 12 : 9))
        case .port: Self.expression(7, Self.note(0, 11) + Self.note(1, 2))
        case .transport: Self.expression(9, Self.note(0, 16))
        case .count: Self.expression(23, Self.note(0, 1) + Self.note(1, 65536) + Self.note(2, 0))
        }
    }

    private static func expression(_ kind: UInt32, _ content: [UInt8]) -> [UInt8] { note(0, kind) + note(1, content) }

    static func note(_ type: UInt8, _ value: UInt32) -> [UInt8] { note(type, RuleExpression.ofHost(value)) }

    static func note(_ type: UInt8, _ value: [UInt8]) -> [UInt8] { [type, UInt8(value.count)] + value }
}
