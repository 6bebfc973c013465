// The findings that an operator has accepted. They are a ConfigMap, so they are part of every backup, and a master
// reads them from its own copy. Each key is the name of a finding; its value has one subject on each line, or `*`.
// ` until ` and a time may follow.
import API

package struct AcceptedFindings: Hashable, Sendable {
    package static let namespace: String = "kube-system"
    package static let name: String = "tern-accepted-findings"
    /// Stands for every subject.
    package static let everySubject: String = "*"
    /// Masters exchange the list in each round, so entries beyond these limits are not read.
    package static let entriesMax: Int = 200
    package static let subjectBytesMax: Int = 512

    package struct Entry: Hashable, Sendable {
        package var name: String
        package var subject: String
        /// In seconds since 1970; nil if the acceptance does not expire.
        package var end: Double?

        init(name: String, subject: String, end: Double?) { (self.name, self.subject, self.end) = (name, subject, end) }

        init(name: String, line: Substring) {
            let text = String(line.drop(while: \.isWhitespace).reversed().drop(while: \.isWhitespace).reversed())
            let cut = text.ranges(of: Self.separator).last
            let end = cut.flatMap { Timestamp.parse(String(text[$0.upperBound...])) }
            self.init(
                name: name, subject: end == nil ? text : String(text[..<(cut?.lowerBound ?? text.endIndex)]), end: end)
        }

        private static let separator: String = " until "
        var line: String { subject + (end.map { Self.separator + Timestamp.text($0) } ?? "") }
    }

    /// In the order of names and subjects.
    package private(set) var all: [Entry] = []

    package init() {}

    package init(configMap: JSON) { self.init(entries: configMap["data"]) }

    init(entries: JSON?) {
        let found: [Entry] = (entries?.stringMap ?? [:]).flatMap { (name: String, subjects: String) -> [Entry] in
            subjects.split(whereSeparator: \.isNewline).filter { $0.utf8.count <= Self.subjectBytesMax }.map {
                Entry(name: name, line: $0)
            }
        }
        all = Array(Self.sorted(found).prefix(Self.entriesMax))
    }

    private static func sorted(_ entries: [Entry]) -> [Entry] {
        Set(entries).sorted { ($0.name, $0.line) < ($1.name, $1.line) }
    }

    /// The `data` of the ConfigMap.
    package var entries: JSON {
        let byName: [String: [Entry]] = Dictionary(grouping: all, by: \.name)
        return JSON(byName.mapValues { $0.map(\.line).joined(separator: "\n") })
    }

    package var configMap: JSON {
        ["metadata": ["name": .string(Self.name), "namespace": .string(Self.namespace)], "data": entries]
    }

    package func covers(_ finding: HealthFinding) -> Bool {
        guard FindingName(rawValue: finding.name)?.canBeAccepted != false else { return false }
        return all.contains {
            $0.name == finding.name && [Self.everySubject, finding.subject, finding.part].contains($0.subject)
        }
    }

    /// Without a subject, it accepts the finding for all.
    package mutating func accept(_ name: FindingName, subject: String? = nil, until end: Double? = nil) {
        takeBack(name.rawValue, subject: subject ?? Self.everySubject)
        all = Self.sorted(all + [Entry(name: name.rawValue, subject: subject ?? Self.everySubject, end: end)])
    }

    /// Without the entries that have expired.
    package func inForce(at now: Double) -> AcceptedFindings {
        var current = self
        current.all.removeAll { $0.end ?? .infinity <= now }
        return current
    }

    /// Without a subject, it removes every entry of this name.
    package mutating func takeBack(_ name: String, subject: String? = nil) {
        all.removeAll { $0.name == name && (subject == nil || $0.subject == subject) }
    }
}
