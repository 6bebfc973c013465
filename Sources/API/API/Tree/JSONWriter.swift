// Serializes a tree as compact JSON, like Go's encoder: `<`, `>`, `&`, U+2028 and U+2029 are escaped too. Members keep
// their order. This is the hot path of every response that is not served from stored bytes.

extension JSON {
    /// Appends the text of this value.
    package func write(into out: inout [UInt8]) {
        switch self {
        case .null: out.append(contentsOf: StaticBytes.null)
        case .bool(let value): out.append(contentsOf: value ? StaticBytes.trueText : StaticBytes.falseText)
        case .int(let value): JSONWriter.write(value, into: &out)
        case .double(let value): JSONWriter.write(value, into: &out)
        case .string(let value): JSONWriter.write(value, into: &out)
        case .array(let values): JSONWriter.write(values, into: &out)
        case .object(let object): JSONWriter.write(object, into: &out)
        }
    }

    package func serialized() -> [UInt8] {
        var out: [UInt8] = []
        out.reserveCapacity(1024)
        write(into: &out)
        return out
    }

    /// The JSON text.
    package var text: String { String(decoding: serialized(), as: UTF8.self) }
}

private enum StaticBytes {
    static let null = Array("null".utf8)
    static let trueText = Array("true".utf8)
    static let falseText = Array("false".utf8)
    static let hexDigits = Array("0123456789abcdef".utf8)
}

package enum JSONWriter {
    /// Writes an array. The opening bracket serves as the separator before the first element; likewise for objects.
    static func write(_ values: [JSON], into out: inout [UInt8]) {
        var separator = UInt8(ascii: "[")
        for value in values {
            out.append(separator)
            value.write(into: &out)
            separator = UInt8(ascii: ",")
        }
        if values.isEmpty { out.append(separator) }
        out.append(UInt8(ascii: "]"))
    }

    static func write(_ object: JSONObject, into out: inout [UInt8]) {
        var separator = UInt8(ascii: "{")
        for member in object.members {
            out.append(separator)
            write(member.key, into: &out)
            out.append(UInt8(ascii: ":"))
            member.value.write(into: &out)
            separator = UInt8(ascii: ",")
        }
        if object.isEmpty { out.append(separator) }
        out.append(UInt8(ascii: "}"))
    }

    static func write(_ value: Int64, into out: inout [UInt8]) {
        if value >= 0 && value < 10 {
            out.append(UInt8(ascii: "0") &+ UInt8(truncatingIfNeeded: value))
            return
        }
        // An Int64 has at most 19 digits and a sign. They are written from the end.
        withUnsafeTemporaryAllocation(of: UInt8.self, capacity: 20) { digits in
            var magnitude = value.magnitude
            var position = 20
            repeat {
                position -= 1
                digits[position] = UInt8(ascii: "0") &+ UInt8(truncatingIfNeeded: magnitude % 10)
                magnitude /= 10
            } while magnitude > 0
            if value < 0 {
                position -= 1
                digits[position] = UInt8(ascii: "-")
            }
            out.append(contentsOf: digits[position...])
        }
    }

    /// Writes a whole number below 9e18 as an integer, and any other finite number with its shortest digits. As in Go,
    /// only numbers below 1e-6 or from 1e21 have an exponent, without a leading zero. NaN and infinity become `null`.
    static func write(_ value: Double, into out: inout [UInt8]) {
        guard value.isFinite else {
            out.append(contentsOf: StaticBytes.null)
            return
        }
        if value == value.rounded(), abs(value) < 9e18 {
            write(Int64(value), into: &out)
            return
        }
        let text = value.description.replacing("e-0", with: "e-")
        out.append(contentsOf: withoutExponent(text).utf8)
    }

    /// Turns `9.3e+18` and `1.5e-5` into plain digits, and returns numbers outside 1e-6..<1e21 unchanged.
    private static func withoutExponent(_ text: String) -> String {
        let parts = text.split(separator: "e")
        guard parts.count == 2, let power = Int(parts[1]), (-6...20).contains(power) else { return text }
        let sign = text.hasPrefix("-") ? "-" : ""
        let digits = String(parts[0].filter(\.isNumber))
        if power < 0 { return "\(sign)0.\(String(repeating: "0", count: -power - 1))\(digits)" }
        guard digits.count <= power + 1 else { return text }
        return sign + digits + String(repeating: "0", count: power + 1 - digits.count)
    }

    /// Writes a string with quotes and escapes.
    package static func write(_ text: String, into out: inout [UInt8]) {
        var text = text
        text.withUTF8 { bytes in
            out.append(UInt8(ascii: "\""))
            // The bytes from `start` to `position` need no escape and are not yet written.
            var start = 0
            var position = 0
            while position < bytes.count {
                if mayNeedEscape(bytes[position]) && (bytes[position] != 0xE2 || isLineSeparator(bytes, position)) {
                    out.append(contentsOf: UnsafeBufferPointer(rebasing: bytes[start..<position]))
                    position += writeEscape(bytes, position, into: &out)
                    start = position
                } else {
                    position += 1
                }
            }
            out.append(contentsOf: UnsafeBufferPointer(rebasing: bytes[start...]))
            out.append(UInt8(ascii: "\""))
        }
    }

    /// Whether a byte may need an escape; 0xE2 begins U+2028 and U+2029.
    @inline(__always)
    private static func mayNeedEscape(_ byte: UInt8) -> Bool {
        if byte > UInt8(ascii: "\\") { return byte == 0xE2 }
        if byte > UInt8(ascii: ">") { return byte == UInt8(ascii: "\\") }
        if byte < 0x20 { return true }
        return byte == UInt8(ascii: "\"") || byte == UInt8(ascii: "&") || byte == UInt8(ascii: "<")
            || byte == UInt8(ascii: ">")
    }

    /// Whether the 0xE2 at `i` begins U+2028 or U+2029, which are E2 80 A8 and E2 80 A9 in UTF-8.
    private static func isLineSeparator(_ bytes: UnsafeBufferPointer<UInt8>, _ i: Int) -> Bool {
        i + 2 < bytes.count && bytes[i + 1] == 0x80 && bytes[i + 2] & 0xFE == 0xA8
    }

    /// Writes the escape of the byte at `i`; returns how many bytes it stands for.
    private static func writeEscape(_ bytes: UnsafeBufferPointer<UInt8>, _ i: Int, into out: inout [UInt8]) -> Int {
        out.append(UInt8(ascii: "\\"))
        switch bytes[i] {
        case UInt8(ascii: "\""), UInt8(ascii: "\\"): out.append(bytes[i])
        case 8: out.append(UInt8(ascii: "b"))
        case 9: out.append(UInt8(ascii: "t"))
        case 10: out.append(UInt8(ascii: "n"))
        case 12: out.append(UInt8(ascii: "f"))
        case 13: out.append(UInt8(ascii: "r"))
        case 0xE2:
            // `u202` and the last digit, 8 or 9.
            out.append(contentsOf: [
                UInt8(ascii: "u"), 0x32, 0x30, 0x32, StaticBytes.hexDigits[Int(bytes[i + 2] & 0x0F)]
            ])
            return 3
        default:
            // `u00` and two hexadecimal digits.
            out.append(contentsOf: [
                UInt8(ascii: "u"), 0x30, 0x30, StaticBytes.hexDigits[Int(bytes[i] >> 4)],
                StaticBytes.hexDigits[Int(bytes[i] & 15)]
            ])
        }
        return 1
    }
}
