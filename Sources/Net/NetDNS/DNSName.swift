// A domain name as labels: compared without case, printed with dots. At most 255 bytes on the wire, 63 a label (RFC
// 1035 §2.3.4).

/// A domain name; the root is the empty list of labels.
package struct DNSName: Hashable, Sendable, CustomStringConvertible {
    package static let wireBytesMax = 255
    package static let labelBytesMax = 63

    /// Lower-case labels, first to last, without the root.
    package let labels: [String]

    /// A name from its labels; nil if a label is empty or too long, or if the whole name is too long.
    package init?(labels: [String]) {
        guard labels.allSatisfy({ !$0.isEmpty && $0.utf8.count <= Self.labelBytesMax }) else { return nil }
        // On the wire each label has a length byte, and a zero byte ends the name.
        let wireBytes = labels.reduce(1) { $0 + 1 + $1.utf8.count }
        guard wireBytes <= Self.wireBytesMax else { return nil }
        self.labels = labels.map(Self.lowercased)
    }

    /// DNS ignores the case of A to Z only (RFC 4343 §3); lower-casing other letters may change their length.
    private static func lowercased(_ label: String) -> String {
        let uppercase = UInt8(ascii: "A")...UInt8(ascii: "Z")
        guard label.utf8.contains(where: { uppercase.contains($0) }) else { return label }
        let caseOffset = UInt8(ascii: "a") - UInt8(ascii: "A")
        let bytes: [UInt8] = label.utf8.map { uppercase.contains($0) ? $0 + caseOffset : $0 }
        return String(decoding: bytes, as: UTF8.self)
    }

    /// Parses a name such as `web.default.svc.cluster.local`, with or without the final dot.
    package init?(_ text: String) {
        let trimmed = text.hasSuffix(".") ? String(text.dropLast()) : text
        let labels =
            trimmed.isEmpty ? [] : trimmed.split(separator: ".", omittingEmptySubsequences: false).map(String.init)
        self.init(labels: labels)
    }

    package var description: String { labels.joined(separator: ".") + "." }

    /// The labels before `zone`; nil when the name is not in it.
    package func labels(below zone: DNSName) -> [String]? {
        guard labels.count >= zone.labels.count, Array(labels.suffix(zone.labels.count)) == zone.labels else {
            return nil
        }
        return Array(labels.dropLast(zone.labels.count))
    }
}
