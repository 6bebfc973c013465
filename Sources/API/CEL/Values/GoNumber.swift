// Formats numbers as Go does, for CEL's `string(1e6)` and `'%.2f'.format([x])`.
import Glibc

enum GoNumber {
    /// Formats a number like `%g`, with the fewest digits that identify it.
    static func shortest(_ value: Double) -> String {
        guard let decimal = Decimal(value) else { return special(value) }
        let exponent = decimal.point - 1
        return exponent < -4 || exponent >= 6 ? decimal.scientific : decimal.plain
    }

    /// Formats a number without an exponent, with the fewest digits that identify it.
    static func fixed(_ value: Double) -> String { Decimal(value)?.plain ?? special(value) }

    /// Formats a number like `%f`, with this precision.
    static func fixed(_ value: Double, digits: Int) -> String { print(value, "%.*f", digits) }

    /// Formats a number like `%e`, with this precision.
    static func scientific(_ value: Double, digits: Int) -> String { print(value, "%.*e", digits) }

    private static func special(_ value: Double) -> String { value.isNaN ? "NaN" : value < 0 ? "-Inf" : "+Inf" }

    private static func print(_ value: Double, _ format: String, _ digits: Int) -> String {
        if !value.isFinite { return special(value) }
        var buffer = [CChar](repeating: 0, count: 400 + digits)
        let length = withVaList([Int32(digits), value]) { vsnprintf(&buffer, buffer.count, format, $0) }
        return String(decoding: buffer.prefix(max(0, Int(length))).map(UInt8.init(bitPattern:)), as: UTF8.self)
    }

    /// The shortest digits of a finite number, and the position of the point among them.
    private struct Decimal {
        var digits: [UInt8]
        var point: Int
        let isNegative: Bool

        init?(_ value: Double) {
            guard value.isFinite else { return nil }
            isNegative = value.sign == .minus
            let text = value.magnitude.description
            let parts = text.split(separator: "e")
            let mantissa = parts[0].split(separator: ".", omittingEmptySubsequences: false)
            digits = Array(mantissa[0].utf8) + (mantissa.count > 1 ? Array(mantissa[1].utf8) : [])
            point = mantissa[0].utf8.count + (parts.count > 1 ? Int(parts[1]) ?? 0 : 0)
            let zeros = digits.prefix { $0 == 48 }.count
            digits.removeFirst(zeros)
            point -= zeros
            while digits.last == 48 { digits.removeLast() }
            if digits.isEmpty { (digits, point) = ([48], 1) }
        }

        private var sign: String { isNegative ? "-" : "" }

        var plain: String {
            func text(_ digits: ArraySlice<UInt8>) -> String { String(decoding: digits, as: UTF8.self) }
            if point <= 0 { return sign + "0." + String(repeating: "0", count: -point) + text(digits[...]) }
            if point >= digits.count {
                return sign + text(digits[...]) + String(repeating: "0", count: point - digits.count)
            }
            return sign + text(digits[..<point]) + "." + text(digits[point...])
        }

        var scientific: String {
            let exponent = point - 1
            let fraction = digits.count > 1 ? "." + String(decoding: digits[1...], as: UTF8.self) : ""
            let power = exponent.magnitude < 10 ? "0\(exponent.magnitude)" : "\(exponent.magnitude)"
            return "\(sign)\(digits[0] - 48)\(fraction)e\(exponent < 0 ? "-" : "+")\(power)"
        }
    }
}
