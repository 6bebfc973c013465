// The CEL `format` library of named string formats. For example, `format.dns1123Label().validate(name)` returns the
// validation errors, if any.
//
// An overload lists the function's name, cel-go's overload ID, the parameter types, the result type and the body.
// `.member` makes a method, whose first parameter is the receiver. A body's first parameter is the `Frame`, the state
// of the evaluation; the call's arguments follow. `StringLibrary.string` unwraps a string value.
import API

/// A named string format. The cases are named as in expressions.
package enum NamedFormat: String, Sendable, CaseIterable {
    case dns1123Label, dns1123Subdomain, dns1035Label, qualifiedName
    case dns1123LabelPrefix, dns1123SubdomainPrefix, dns1035LabelPrefix, labelValue
    case uri, uuid, byte, date, datetime

    /// Upstream's name of the value.
    var displayName: String {
        switch self {
        case .uri: "URI"
        case .uuid, .byte, .date, .datetime: rawValue
        default:
            rawValue.hasPrefix("dns")
                ? "DNS" + rawValue.dropFirst(3) : rawValue.prefix(1).uppercased() + rawValue.dropFirst()
        }
    }

    /// The length of upstream's regular expression for this format. A check costs as much as a match with it.
    var patternSize: Int {
        switch self {
        case .dns1123Label, .dns1035Label, .dns1123LabelPrefix, .dns1035LabelPrefix: 30
        case .dns1123Subdomain, .dns1123SubdomainPrefix, .qualifiedName: 60
        case .labelValue: 40
        case .uri: 1103
        case .uuid: 70
        case .byte: 84
        case .date, .datetime: 71
        }
    }

    func validationErrors(_ text: String) -> [String] {
        switch self {
        case .dns1123Label: Names.dnsLabel(text)
        case .dns1123Subdomain: Names.dnsSubdomain(text)
        case .dns1035Label: Names.dns1035Label(text)
        case .qualifiedName: Names.qualifiedName(text)
        case .dns1123LabelPrefix: Names.dnsLabel(Self.maskTrailingDash(text))
        case .dns1123SubdomainPrefix: Names.dnsSubdomain(Self.maskTrailingDash(text))
        case .dns1035LabelPrefix: Names.dns1035Label(Self.maskTrailingDash(text))
        case .labelValue: Names.labelValue(text)
        case .uri: Self.urlErrors(text)
        case .uuid: Self.isUUID(text) ? [] : ["does not match the UUID format"]
        case .byte: Base64.bytes(text) == nil ? ["invalid base64"] : []
        case .date: text.utf8.count == 10 && CELTimestamp(text + "T00:00:00Z") != nil ? [] : ["invalid date"]
        case .datetime: CELTimestamp(text) == nil ? ["invalid datetime"] : []
        }
    }

    /// Replaces a trailing dash with a letter. A `generateName` prefix may end with a dash, because the server appends
    /// characters.
    private static func maskTrailingDash(_ text: String) -> String {
        text.utf8.count > 1 && text.hasSuffix("-") ? text.dropLast() + "a" : text
    }

    private static func urlErrors(_ text: String) -> [String] {
        do { _ = try URLReference(text) } catch { return [error.message] }
        return []
    }

    /// Accepts 32 hexadecimal digits, with or without the four dashes.
    private static func isUUID(_ text: String) -> Bool {
        let bytes = Array(text.utf8)
        let dashOffsets = [8, 13, 18, 23]
        if bytes.count == 36 {
            return bytes.indices.allSatisfy {
                dashOffsets.contains($0) ? bytes[$0] == UInt8(ascii: "-") : bytes[$0].isASCIIHexDigit
            }
        }
        return bytes.count == 32 && bytes.allSatisfy { $0.isASCIIHexDigit }
    }
}

enum FormatLibrary {
    private static let type = CELType.object("kubernetes.NamedFormat")

    static let overloads: [Overload] = constructorOverloads + validationOverloads

    private static let constructorOverloads: [Overload] = NamedFormat.allCases.map { format in
        Overload("format.\(format.rawValue)", "format.\(format.rawValue)", [], type, .nullary { .format(format) })
    }

    private static let validationOverloads: [Overload] = [
        Overload(
            "format.named", "format-named", [.string], .optional(type),
            .unary { _, name in
                .optional(NamedFormat(rawValue: try StringLibrary.string(name)).map(CELValue.format))
            }),
        .member(
            "validate", "format-validate", [type, .string], .optional(.list(.string)), costFormula: .validation,
            .binary {
                _, format, text in
                guard case .format(let format) = format else { throw CELFailure.noSuchOverload }
                let errors = format.validationErrors(try StringLibrary.string(text))
                return .optional(errors.isEmpty ? nil : .list(.values(errors.map(CELValue.string))))
            })
    ]
}
