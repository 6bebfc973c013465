// The forms in which a verdict is shown: marked with what is accepted, in order and bounded, as JSON and as text.
import API
import System

extension Verdict {
    /// The path at which each master serves its verdict.
    package static let path: String = "/tern/health"
    /// The path at which a master serves its verdict together with the status of every master.
    package static let mastersPath: String = "/tern/masters"
    /// So many findings of one name are listed. One more, with the subject `others`, counts the rest.
    package static let listedPerNameMax: Int = 20
    private static let others: String = "others"

    /// Marks the accepted findings, puts the worst first, and bounds their number.
    package func accepting(_ accepted: AcceptedFindings) -> Verdict {
        var byName: [String: [HealthFinding]] = [:]
        for var finding in findings {
            finding.isAccepted = finding.isAccepted || accepted.covers(finding)
            byName[finding.name, default: []].append(finding)
        }
        return Verdict(findings: byName.values.flatMap { Self.bounded($0) }.sorted(by: Self.precedes))
    }

    private static func precedes(_ left: HealthFinding, _ right: HealthFinding) -> Bool {
        func rank(_ finding: HealthFinding) -> Int { finding.isAccepted ? 0 : -finding.level.rank }
        return (rank(left), left.name, left.subject) < (rank(right), right.name, right.subject)
    }

    /// `findings` have the same name. A list that was bounded before stays as it is.
    private static func bounded(_ findings: [HealthFinding]) -> [HealthFinding] {
        guard findings.count > listedPerNameMax + 1 else { return findings }
        let sorted: [HealthFinding] = findings.sorted(by: precedes)
        var rest: HealthFinding = sorted[listedPerNameMax]
        rest.evidence = "\(sorted.count - listedPerNameMax) more, such as \(rest.subject): \(rest.evidence)"
        rest.subject = others
        return Array(sorted.prefix(listedPerNameMax)) + [rest]
    }

    /// Nothing is known about the cluster, so it cannot be said to work.
    package var isMissing: Bool { findings.contains { FindingName(rawValue: $0.name)?.area == .verdict } }

    package var stopsWrites: Bool { findings.contains { FindingName(rawValue: $0.name)?.stopsWrites == true } }

    package var tree: JSON { ["verdict": .string(level.rawValue), "findings": .array(findings.map(\.tree))] }

    /// Reads the answer of `/tern/health?format=json`; nil if it has no findings, as for a client without the right.
    package init?(_ tree: JSON) {
        guard let findings = tree["findings"]?.array else { return nil }
        self.init(findings: findings.map { HealthFinding($0) })
    }

    /// The word on the first line, then two lines for each finding.
    package var text: String { ([level.rawValue] + findings.map(\.text)).joined(separator: "\n") }
}

extension HealthFinding {
    /// The subject without its machine: `scheduler` for `scheduler@m2`.
    package var part: String { String(subject.unicodeScalars.prefix { $0 != "@" }) }

    package var tree: JSON {
        [
            "name": .string(name), "subject": .string(subject), "level": .string(level.rawValue),
            "since": .string(Timestamp.text(since)), "evidence": .string(evidence), "remedy": .string(remedy),
            "accepted": .bool(isAccepted)
        ]
    }

    /// A level that only a newer master knows is not ok.
    init(_ tree: JSON) {
        self.init(
            name: tree["name"]?.string ?? "", subject: tree["subject"]?.string ?? "",
            level: HealthLevel(rawValue: tree["level"]?.string ?? "") ?? .atRisk,
            since: tree["since"]?.string.flatMap(Timestamp.parse) ?? 0, evidence: tree["evidence"]?.string ?? "",
            remedy: tree["remedy"]?.string ?? "", isAccepted: tree["accepted"]?.bool ?? false)
    }

    /// The evidence has the words of nodes, which must not act on a terminal.
    package var text: String {
        let head: String = "\(name) \(subject) (\(isAccepted ? "accepted" : level.rawValue)"
        let line: String = "\(head), since \(Timestamp.text(since))): \(evidence)".escapingControls
        return isAccepted ? line : "\(line)\n    -> \(remedy.escapingControls)"
    }
}
