// Writes metrics in Prometheus' text format, one family after the other. Labels are escaped here and nowhere else.
import Pods

struct MetricsText {
    enum Kind: String {
        case counter
        case gauge
    }

    private(set) var text = ""

    /// Appends a metric family. A family without samples is omitted.
    mutating func add(_ name: String, _ kind: Kind, _ help: String, _ samples: [Sample]) {
        guard !samples.isEmpty else { return }
        text += "# HELP \(name) \(help)\n# TYPE \(name) \(kind.rawValue)\n"
        for sample in samples {
            text += name + sample.labels + " " + sample.value
            if let at = sample.at { text += " \(at / 1_000_000)" }
            text += "\n"
        }
    }

    struct Sample {
        /// The formatted labels, `{a="b"}`; empty if there are none.
        var labels: String
        var value: String
        /// The wall-clock time of the sample; nil for the time of the scrape.
        var at: Nanoseconds?

        init(_ labels: String, _ value: Int64, at: Nanoseconds? = nil) {
            (self.labels, self.value, self.at) = (labels, String(value), at)
        }

        /// A sample in seconds, converted from nanoseconds without rounding.
        init(_ labels: String, seconds nanoseconds: Int64, at: Nanoseconds? = nil) {
            let (whole, rest) = max(0, nanoseconds).quotientAndRemainder(dividingBy: .second)
            // Adding a second and dropping the first digit pads the fraction to nine digits.
            let fraction = String(rest + .second).dropFirst()
            let digits = fraction.reversed().drop { $0 == "0" }.reversed()
            (self.labels, self.at) = (labels, at)
            value = digits.isEmpty ? String(whole) : "\(whole)." + String(digits)
        }
    }

    /// Formats labels as `{a="b",c="d"}`, sorted by name.
    static func labels(_ pairs: [(String, String)]) -> String {
        if pairs.isEmpty { return "" }
        return "{" + pairs.sorted { $0.0 < $1.0 }.map { "\($0)=\"\(escaped($1))\"" }.joined(separator: ",") + "}"
    }

    private static func needsEscape(_ byte: UInt8) -> Bool {
        byte == UInt8(ascii: "\"") || byte == UInt8(ascii: "\\") || byte == UInt8(ascii: "\n")
    }

    private static func escaped(_ value: String) -> String {
        guard value.utf8.contains(where: { needsEscape($0) }) else { return value }
        return value.reduce(into: "") { text, character in
            switch character {
            case "\\": text += "\\\\"
            case "\"": text += "\\\""
            case "\n": text += "\\n"
            default: text.append(character)
            }
        }
    }
}
