// Parses metrics in the text format of Prometheus, as far as `tern doctor` needs them: names, labels, values. No I/O.

package struct MetricsText: Sendable {
    package struct Sample: Hashable, Sendable {
        package var labels: [String: String]
        package var value: Double
    }
    /// The size limit in bytes; the rest of a longer text is ignored.
    package static let bytesMax = 16 << 20
    package private(set) var samples: [String: [Sample]] = [:]

    /// Parses Prometheus' text format. Lines without a sample are ignored.
    package init(_ text: String) {
        for line in text.utf8.prefix(Self.bytesMax).split(separator: UInt8(ascii: "\n"))
        where line.first != UInt8(ascii: "#") {
            let line = Substring(line)
            guard let space = line.lastIndex(of: " "), let value = Double(line[line.index(after: space)...]) else {
                continue
            }
            let series = line[..<space]
            let name = series.prefix { $0 != "{" }
            samples[String(name), default: []].append(
                Sample(labels: Self.labels(series.dropFirst(name.count)), value: value))
        }
    }

    /// Parses `{a="b",c="d"}`. The labels that are needed here have no quotes in their values.
    private static func labels(_ text: Substring) -> [String: String] {
        var result: [String: String] = [:]
        for part in text.drop(while: { $0 == "{" }).split(separator: "\",") {
            guard let equals = part.firstIndex(of: "=") else { continue }
            let value = part[part.index(after: equals)...].filter { $0 != "\"" && $0 != "}" }
            result[String(part[..<equals])] = value
        }
        return result
    }

    /// The value of a metric without labels, or of its first sample.
    package subscript(name: String) -> Double? { samples[name]?.first?.value }
}
