// CEL durations, stored in nanoseconds and written in Go's notation (`1h30m`, `1.5s`).

package struct CELDuration: Sendable, Hashable {
    package let nanoseconds: Int64

    package init(nanoseconds: Int64) { self.nanoseconds = nanoseconds }

    /// U+00B5 is the micro sign, and U+03BC the Greek letter mu.
    private static let units: [(name: String, nanoseconds: Int64)] = [
        ("ns", 1), ("us", 1_000), ("\u{B5}s", 1_000), ("\u{3BC}s", 1_000), ("ms", 1_000_000), ("s", 1_000_000_000),
        ("m", 60_000_000_000), ("h", 3_600_000_000_000)
    ]

    /// Parses Go's notation, signed numbers with fractions and units; nil for anything else and beyond 292 years.
    package init?(_ text: String) {
        var rest = Array(text.utf8)[...]
        var isNegative = false
        if let sign = rest.first, sign == UInt8(ascii: "-") || sign == UInt8(ascii: "+") {
            isNegative = sign == UInt8(ascii: "-")
            rest = rest.dropFirst()
        }
        if rest.elementsEqual("0".utf8) {
            nanoseconds = 0
            return
        }
        guard !rest.isEmpty else { return nil }
        var total: Int128 = 0
        while !rest.isEmpty {
            guard let component = Self.parseComponent(&rest) else { return nil }
            total += component
            // The magnitude of `Int64.min` is one more than `Int64.max`.
            if total > Int128(Int64.max) + 1 { return nil }
        }
        guard let exact = Int64(exactly: isNegative ? -total : total) else { return nil }
        nanoseconds = exact
    }

    /// Parses one number with its unit, and returns it in nanoseconds.
    private static func parseComponent(_ rest: inout ArraySlice<UInt8>) -> Int128? {
        let whole = rest.prefix { $0.isASCIIDigit }
        rest = rest[whole.endIndex...]
        var fraction: ArraySlice<UInt8> = []
        if rest.first == UInt8(ascii: ".") {
            fraction = rest.dropFirst().prefix { $0.isASCIIDigit }
            rest = rest[(rest.startIndex + 1 + fraction.count)...]
        }
        // An `Int64` has at most 19 digits.
        guard !whole.isEmpty || !fraction.isEmpty, whole.count <= 19 else { return nil }
        let name = rest.prefix { $0 != UInt8(ascii: ".") && !$0.isASCIIDigit }
        rest = rest[name.endIndex...]
        guard let unit = units.first(where: { name.elementsEqual($0.name.utf8) }) else { return nil }
        var value = whole.reduce(Int128(0)) { $0 * 10 + Int128($1.digitValue) } * Int128(unit.nanoseconds)
        var scale = Int128(unit.nanoseconds)
        for digit in fraction.prefix(18) {
            value += Int128(digit.digitValue) * scale / 10
            scale /= 10
        }
        return value
    }

    /// Also parses the extra forms that fields with the format `duration` allow: `3 days`, `2w`.
    init?(lenient text: String) {
        if let duration = CELDuration(text) {
            self = duration
            return
        }
        let lenientUnits: [(names: [String], nanoseconds: Int64)] = [
            (["ns", "nano"], 1), (["us", "\u{B5}s", "micro"], 1_000), (["ms", "milli"], 1_000_000),
            (["s", "sec"], 1_000_000_000), (["m", "min"], 60_000_000_000), (["h", "hr", "hour"], 3_600_000_000_000),
            (["d", "day"], 86_400_000_000_000), (["w", "wk", "week"], 604_800_000_000_000)
        ]
        var total: Int64?
        var rest = text.lowercased()[...]
        while let start = rest.firstIndex(where: { $0.isASCII && $0.isNumber }) {
            let digits = rest[start...].prefix { $0.isASCII && $0.isNumber }
            let afterDigits = rest[digits.endIndex...].drop { $0 == " " || $0 == "\t" }
            let unit = afterDigits.prefix { ($0.isASCII && $0.isLetter) || $0 == "\u{B5}" }
            rest = rest[max(unit.endIndex, digits.endIndex)...]
            guard !unit.isEmpty else { continue }
            // The last name of a unit also matches as a prefix, so that `days` and `seconds` are accepted.
            let match = lenientUnits.first { names, _ in
                names.contains(String(unit)) || names.last.map { unit.hasPrefix($0) } ?? false
            }
            guard let match, let amount = Int64(digits) else { continue }
            total = (total ?? 0) &+ amount &* match.nanoseconds
        }
        guard let total else { return nil }
        nanoseconds = total
    }

    /// Seconds with as many digits as needed: `90s`, `1.5s`.
    package var text: String {
        GoNumber.fixed(Double(nanoseconds / 1_000_000_000) + Double(nanoseconds % 1_000_000_000) / 1e9) + "s"
    }
}
