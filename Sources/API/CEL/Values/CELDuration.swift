// CEL durations, stored in nanoseconds and written in Go's notation (`1h30m`, `1.5s`).

import System

package struct CELDuration: Sendable, Hashable {
    package let nanoseconds: Int64

    package init(nanoseconds: Int64) { self.nanoseconds = nanoseconds }

    /// Parses Go's notation, signed numbers with fractions and units; nil for anything else and beyond 292 years.
    package init?(_ text: String) {
        guard let parsed = GoDuration.nanoseconds(text) else { return nil }
        nanoseconds = parsed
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
