// Formats numbers as Go does, for CEL's `string(1e6)` and `'%.2f'.format([x])`.
import Glibc

enum GoNumber {
    /// Formats a number like `%g`, with the fewest digits that identify it.
    static func shortest(_ value: Double) -> String {
        guard let decimal = Decimal(value) else { return nonFiniteText(value) }
        let exponent = decimal.pointPosition - 1
        return exponent < -4 || exponent >= 6 ? decimal.scientific : decimal.plain
    }

    /// Formats a number without an exponent, with the fewest digits that identify it.
    static func fixed(_ value: Double) -> String { Decimal(value)?.plain ?? nonFiniteText(value) }

    /// Formats a number like `%f`, with this precision.
    static func fixed(_ value: Double, digits: Int) -> String { printf(value, "%.*f", digits) }

    /// Formats a number like `%e`, with this precision.
    static func scientific(_ value: Double, digits: Int) -> String { printf(value, "%.*e", digits) }

    private static func nonFiniteText(_ value: Double) -> String { value.isNaN ? "NaN" : value < 0 ? "-Inf" : "+Inf" }

    private static func printf(_ value: Double, _ format: String, _ digits: Int) -> String {
        if !value.isFinite { return nonFiniteText(value) }
        // A `Double` has at most 309 digits before the point.
        var buffer = [CChar](repeating: 0, count: 400 + digits)
        let length = withVaList([Int32(digits), value]) { vsnprintf(&buffer, buffer.count, format, $0) }
        return String(decoding: buffer.prefix(max(0, Int(length))).map(UInt8.init(bitPattern:)), as: UTF8.self)
    }

    /// The shortest digits of a finite number, and the position of the point among them: 12.5 has the ASCII digits
    /// `125` and the position 2.
    private struct Decimal {
        var digits: [UInt8]
        var pointPosition: Int
        let isNegative: Bool

        init?(_ value: Double) {
            guard value.isFinite else { return nil }
            isNegative = value.sign == .minus
            let text = value.magnitude.description
            let parts = text.split(separator: "e")
            let mantissa = parts[0].split(separator: ".", omittingEmptySubsequences: false)
            digits = Array(mantissa[0].utf8) + (mantissa.count > 1 ? Array(mantissa[1].utf8) : [])
            pointPosition = mantissa[0].utf8.count + (parts.count > 1 ? Int(parts[1]) ?? 0 : 0)
            let leadingZeros = digits.prefix { $0 == UInt8(ascii: "0") }.count
            digits.removeFirst(leadingZeros)
            pointPosition -= leadingZeros
            while digits.last == UInt8(ascii: "0") { digits.removeLast() }
            if digits.isEmpty { (digits, pointPosition) = ([UInt8(ascii: "0")], 1) }
        }

        private var sign: String { isNegative ? "-" : "" }

        var plain: String {
            func text(_ digits: ArraySlice<UInt8>) -> String { String(decoding: digits, as: UTF8.self) }
            if pointPosition <= 0 {
                return sign + "0." + String(repeating: "0", count: -pointPosition) + text(digits[...])
            }
            if pointPosition >= digits.count {
                return sign + text(digits[...]) + String(repeating: "0", count: pointPosition - digits.count)
            }
            return sign + text(digits[..<pointPosition]) + "." + text(digits[pointPosition...])
        }

        var scientific: String {
            let exponent = pointPosition - 1
            let fraction = digits.count > 1 ? "." + String(decoding: digits[1...], as: UTF8.self) : ""
            let exponentDigits = exponent.magnitude < 10 ? "0\(exponent.magnitude)" : "\(exponent.magnitude)"
            return "\(sign)\(digits[0].digitValue)\(fraction)e\(exponent < 0 ? "-" : "+")\(exponentDigits)"
        }
    }
}
