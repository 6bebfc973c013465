// Formats strings and values as Go does, for messages that clients show or match.

/// Go's notations.
package enum Go {
    /// Quotes and escapes a string like Go's `strconv.Quote`.
    package static func quote(_ text: String) -> String {
        var out = "\""
        for scalar in text.unicodeScalars {
            switch scalar {
            case "\"": out += "\\\""
            case "\\": out += "\\\\"
            case "\n": out += "\\n"
            case "\t": out += "\\t"
            case "\r": out += "\\r"
            case "\u{07}": out += "\\a"
            case "\u{08}": out += "\\b"
            case "\u{0C}": out += "\\f"
            case "\u{0B}": out += "\\v"
            case _ where scalar.value < 0x20 || scalar.value == 0x7F: out += "\\x" + hex(scalar.value, 2)
            case "\u{FEFF}", "\u{FFFD}": out += scalar == "\u{FFFD}" ? "\u{FFFD}" : "\\ufeff"
            default: out.unicodeScalars.append(scalar)
            }
        }
        return out + "\""
    }

    /// Formats a JSON value like Go's `%v`: `map[a:1 b:x]`, `[1 2]`, `<nil>`.
    package static func value(_ json: JSON) -> String {
        switch json {
        case .null: "<nil>"
        case .bool(let value): value ? "true" : "false"
        case .int(let value): String(value)
        case .double(let value): String(value)
        case .string(let value): value
        case .array(let values): "[" + values.map(value).joined(separator: " ") + "]"
        case .object(let object):
            "map["
                + object.members.sorted { $0.key < $1.key }.map { "\($0.key):\(value($0.value))" }.joined(
                    separator: " ") + "]"
        }
    }

    /// Lower-case hexadecimal, padded with zeros to at least `digits` digits.
    static func hex(_ value: UInt32, _ digits: Int) -> String {
        let text = String(value, radix: 16)
        return String(repeating: "0", count: max(0, digits - text.count)) + text
    }
}

extension Go {
    /// The name that Go's decoder gives to the type of a JSON value.
    package static func jsonType(_ json: JSON) -> String {
        switch json {
        case .null: "null"
        case .bool: "bool"
        case .int, .double: "number"
        case .string: "string"
        case .array: "array"
        case .object: "object"
        }
    }
}
