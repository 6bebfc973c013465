// The D-Bus types and values that the kubelet needs. Signatures come from another process, so unknown types and
// excessive nesting are rejected. No I/O.

package struct BusError: Error, Sendable, Equatable, CustomStringConvertible {
    package var description: String
    /// The D-Bus error name, such as `org.freedesktop.systemd1.UnitExists`; empty for a local error.
    package var name = ""
    package init(_ description: String, name: String = "") { (self.description, self.name) = (description, name) }
}

/// One complete type of a signature.
package indirect enum BusType: Sendable, Equatable {
    /// `int` and `uint` have 32 bits, and `long` is unsigned with 64. `path` is an object path, `file` a descriptor.
    case byte, bool, int, uint, long, string, path, signature, file, variant
    case array(BusType)
    case structure([BusType])

    /// The maximum nesting depth. It is lower than the specification's, but more than real messages use.
    static let depthMax = 16

    private static let basicTypes: [(code: UInt8, type: BusType)] = [
        (UInt8(ascii: "y"), .byte), (UInt8(ascii: "b"), .bool), (UInt8(ascii: "i"), .int), (UInt8(ascii: "u"), .uint),
        (UInt8(ascii: "t"), .long), (UInt8(ascii: "s"), .string), (UInt8(ascii: "o"), .path),
        (UInt8(ascii: "g"), .signature), (UInt8(ascii: "h"), .file), (UInt8(ascii: "v"), .variant)
    ]

    /// The type in the notation of a D-Bus signature: `a(sv)`.
    package var text: String {
        switch self {
        case .array(let element): return "a" + element.text
        case .structure(let types): return "(" + types.map(\.text).joined() + ")"
        default:
            let code = Self.basicTypes.first { $0.type == self }?.code
            return code.map { String(UnicodeScalar($0)) } ?? ""
        }
    }

    /// The alignment of a value of this type, in bytes.
    var alignment: Int {
        switch self {
        case .byte, .signature, .variant: 1
        case .long, .structure: 8
        default: 4
        }
    }

    /// Parses a signature into its complete types.
    package static func parse(_ signature: String) throws(BusError) -> [BusType] {
        var rest = Array(signature.utf8)[...]
        var types: [BusType] = []
        while !rest.isEmpty { types.append(try parseType(&rest, depth: 0)) }
        return types
    }

    private static func parseType(_ rest: inout ArraySlice<UInt8>, depth: Int) throws(BusError) -> BusType {
        guard depth <= depthMax, let code = rest.popFirst() else {
            throw BusError("a signature is truncated or nested too deeply")
        }
        if let known = basicTypes.first(where: { $0.code == code }) { return known.type }
        switch code {
        case UInt8(ascii: "a"): return .array(try parseType(&rest, depth: depth + 1))
        case UInt8(ascii: "("):
            var types: [BusType] = []
            while rest.first != UInt8(ascii: ")") { types.append(try parseType(&rest, depth: depth + 1)) }
            rest.removeFirst()
            guard !types.isEmpty else { throw BusError("a structure without fields") }
            return .structure(types)
        default: throw BusError("unsupported type code \(UnicodeScalar(code))")
        }
    }
}

/// An argument of a message, or a part of one.
package enum BusValue: Sendable, Equatable {
    case byte(UInt8)
    case bool(Bool)
    case int(Int32)
    case uint(UInt32)
    case long(UInt64)
    case string(String)
    case path(String)
    case signature(String)
    /// The index of a file descriptor that is passed along with the message.
    case file(UInt32)
    indirect case variant(BusValue)
    /// An array with its element type, which is needed even if the array is empty.
    case array(BusType, [BusValue])
    case structure([BusValue])

    package var type: BusType {
        switch self {
        case .byte: .byte
        case .bool: .bool
        case .int: .int
        case .uint: .uint
        case .long: .long
        case .string: .string
        case .path: .path
        case .signature: .signature
        case .file: .file
        case .variant: .variant
        case .array(let element, _): .array(element)
        case .structure(let values): .structure(values.map(\.type))
        }
    }

    package var text: String? {
        switch self {
        case .string(let text), .path(let text), .signature(let text): text
        default: nil
        }
    }
}
