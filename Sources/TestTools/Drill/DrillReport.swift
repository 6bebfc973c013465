// The result of a drill as text, JSON, JUnit XML and a page. All come from this value. No I/O.
import API
import ChaosCore

package struct DrillReport: Sendable {
    /// The cluster that a drill ran on.
    package struct Subject: Sendable {
        let masters: [(name: String, host: String)]
        /// The hash of the cluster's CA, as in a join command.
        let authority: String
        let versions: [String]
        let sharedAddress: String?

        package init(
            masters: [(name: String, host: String)], authority: String, versions: [String], sharedAddress: String?
        ) {
            (self.masters, self.authority, self.sharedAddress) = (masters, authority, sharedAddress)
            self.versions = Set(versions).sorted()
        }
    }

    /// nil without an earlier drill of this cluster.
    package var comparison: DrillComparison?
    private let subject: Subject
    private let record: RunRecord
    private let steps: [DrillStep]

    package init(_ subject: Subject, _ record: RunRecord, _ steps: [DrillStep]) {
        (self.subject, self.record, self.steps) = (subject, record, steps)
    }

    package var hasPassed: Bool { record.failed == 0 }
    private var verdict: String { hasPassed ? "The drill passed" : "The drill FAILED" }

    /// The lines that follow those of the steps.
    package var text: String {
        let checks: [String] = record.checks.flatMap { check in
            ["\(check.name): \(check.summary)"] + Self.reasons(check).map { "  FAILED: \($0)" }
        }
        let untested: [String] = subject.sharedAddress == nil ? ["virtual IP: none is set, so none was tested"] : []
        let compared: [String] = comparison.map { $0.lines + [""] } ?? []
        return ([""] + compared + checks + untested + ["\(verdict)."]).joined(separator: "\n")
    }

    package var tree: JSON {
        let checks: [JSON] = record.checks.map { check in
            [
                "name": .string(check.name), "summary": .string(check.summary), "passed": .bool(check.hasPassed),
                "reasons": .array(Self.reasons(check).map { .string($0) })
            ]
        }
        let masters: [JSON] = subject.masters.map { ["name": .string($0.name), "host": .string($0.host)] }
        var cluster: JSON = [
            "masters": .array(masters), "caHash": .string(subject.authority),
            "versions": .array(subject.versions.map { .string($0) })
        ]
        cluster["sharedAddress"] = subject.sharedAddress.map { .string($0) }
        var tree: JSON = [
            "passed": .bool(hasPassed), "date": .string(record.date), "cluster": cluster,
            "steps": .array(steps.map(\.tree)), "checks": .array(checks)
        ]
        tree["comparison"] = comparison?.tree
        return tree
    }

    /// The JSON of a drill that did not begin.
    package static func tree(refusal: String) -> JSON {
        ["passed": false, "refused": .string(refusal), "steps": [], "checks": []]
    }

    /// A step has its number and not its machine in its name, because CI follows a case by name from run to run.
    package var junit: String {
        var cases: [JUnitReport.Case] = steps.map(\.testCase)
        for index in cases.indices { cases[index].name = "\(index + 1). \(cases[index].name)" }
        return JUnitReport(suite: "tern drill", cases: cases + record.checks.map { JUnitReport.Case($0) }).xml
    }

    /// CI must not take the file of an earlier drill for the result of one that did not begin.
    package static func junit(refusal: String) -> String {
        JUnitReport(suite: "tern drill", cases: [JUnitReport.Case(name: "the drill begins", failures: [refusal])]).xml
    }

    /// The files of a drill that has not ended, which stay if it is killed.
    package static var unfinished: (junit: String, html: String) {
        var findings = Findings()
        findings.add(0, "tern drill", "it still runs, or was killed")
        let check = Check(name: "the drill ends", summary: "it has no result", findings: findings)
        let record = RunRecord(command: "", date: "", length: 0, requests: Series(), strikes: [], checks: [check])
        let summary = ReportPage.Summary(headline: "The drill has not ended", facts: [], headings: [], rows: [])
        return (
            JUnitReport(suite: "tern drill", cases: [JUnitReport.Case(check)]).xml, ReportPage(record, summary).html
        )
    }

    package var html: String {
        let facts: [(name: String, value: String)] = [
            ("masters", subject.masters.map { "\($0.name) (\($0.host))" }.joined(separator: ", ")),
            ("hash of the CA", subject.authority), ("version", subject.versions.joined(separator: ", ")),
            ("virtual IP", subject.sharedAddress ?? "none")
        ]
        let passed: Int = steps.count { $0.faults.isEmpty }
        let headings: [String] = DrillStep.headings(
            hasAddress: subject.sharedAddress != nil, hasProbes: steps.contains { !$0.outages.isEmpty })
        let summary = ReportPage.Summary(
            headline: "\(verdict): \(passed) of \(steps.count) steps passed", facts: facts,
            headings: headings.map { $0.lowercased() },
            rows: steps.map { (cells: $0.cells, hasPassed: $0.faults.isEmpty) })
        var page = ReportPage(record, summary)
        page.comparison = comparison.map { ($0.title, $0.headings.map { $0.lowercased() }, $0.rows) }
        return page.html
    }

    private static func reasons(_ check: Check) -> [String] { check.findings.kept.map { "\($0.object): \($0.text)" } }
}
