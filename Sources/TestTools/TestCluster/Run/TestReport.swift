// The result of a test as text, as JUnit XML and as a page. No I/O.
import ChaosCore

package struct TestReport: Sendable {
    /// The raw value is the exit status.
    package enum Ending: Int32, Sendable { case passed, testFailed, ternFailed }

    private static let namesShownMax: Int = 10
    let arguments: [String]
    let plan: TestPlan
    let date: String
    var rounds: [RoundResult] = []
    var length: Moment = 0
    var requests: Series = Series()
    /// nil in a test without a budget.
    var search: FaultSearch?

    package var ending: Ending {
        if rounds.contains(where: { $0.obstacle != nil }) { return .ternFailed }
        return rounds.contains(where: \.hasFailed) || !untested.isEmpty ? .testFailed : .passed
    }

    /// The faults that the user has named, and that have struck in none of their rounds.
    private var untested: [TestFault] {
        guard !plan.isDefault else { return [] }
        return plan.faults.filter { fault in
            let own = rounds.filter { round in
                round.planned.map { $0.fault == fault || $0.fault == fault.searched(at: $0.write) } == true
            }
            return !own.isEmpty && own.allSatisfy { $0.hasMissed && !$0.hasFailed }
        }
    }

    private var headline: String {
        let (failed, passed) = (rounds.filter(\.hasFailed).map(\.name), rounds.count(where: \.hasPassed))
        let skipped = rounds.count - failed.count - passed
        let shown = failed.prefix(Self.namesShownMax) + (failed.count > Self.namesShownMax ? ["..."] : [])
        let parts: [String?] = [
            "tern test: \(passed) of \(rounds.count) rounds passed with seed \(plan.seed)",
            skipped == 0 ? nil : "\(skipped) skipped",
            failed.isEmpty ? nil : "\(failed.count) failed: \(shown.joined(separator: ", "))",
            untested.isEmpty ? nil : "nothing was tested by \(untested.map(\.description).joined(separator: ", "))"
        ]
        return parts.compactMap(\.self).joined(separator: "; ")
    }

    private var coverage: [String] { search?.coverage(of: rounds.filter { !$0.hasMissed }.compactMap(\.planned)) ?? [] }

    /// The last lines of a test.
    var conclusion: [String] {
        coverage.prefix(1).map { "tern test: in \(length / 1000) s, \($0)" } + coverage.dropFirst().map { "  " + $0 }
            + [headline]
    }

    /// The command line with this test's seed, and with `faults` in place of the user's.
    func command(faults: String? = nil) -> String {
        let own = ["--seed=\(plan.seed)"] + (faults.map { ["--faults=\($0)"] } ?? [])
        let replaced = own.map { $0.prefix { $0 != "=" } }
        var (rest, kept) = (arguments.drop { $0 == "run" }, [String]())
        // Every other option has one value.
        while let word = rest.first, word != "--" {
            let option = rest.prefix(word.contains("=") || word == "--keep" ? 1 : 2)
            if !replaced.contains(word.prefix { $0 != "=" }) { kept += option }
            rest = rest.dropFirst(option.count)
        }
        let words: [String] = ["tern", "test"] + own + kept + Array(rest)
        return words.map(shellWord).joined(separator: " ")
    }

    /// For a terminal. A round with nothing but known findings needs no second explanation.
    func text(of round: RoundResult, explains: Bool) -> String {
        let cells = round.cells
        let head =
            "tern test: \(cells[0]): \(cells[4]) (writes \(cells[1]), restarts \(cells[2]), \(cells[3]))"
            + (round.cause.map { ": \($0)" } ?? "")
        return ([head] + round.failures + (explains ? details(of: round, \.excerpt) : [])).joined(separator: "\n  ")
    }

    private func details(of round: RoundResult, _ lines: (RoundResult.Exhibit) -> [String]) -> [String] {
        let exhibits = round.exhibits.flatMap { lines($0).isEmpty ? [] : [$0.title] + lines($0).map { "  " + $0 } }
        let repetition = command(faults: round.planned?.fault.description ?? "none")
        return exhibits + [
            "seed \(plan.seed), last fault: \(round.strikes.last?.title ?? "none")", "repeat it: \(repetition)"
        ]
    }

    package var junit: String {
        var cases = rounds.map { round in
            var item = JUnitReport.Case(
                name: round.name, milliseconds: round.milliseconds, failures: round.explanation,
                output: details(of: round, \.lines).joined(separator: "\n"))
            if !round.hasFailed, round.hasMissed { item.skipReason = "the fault found no target" }
            return item
        }
        if search != nil || !untested.isEmpty {
            let failures = untested.map { "\($0) found no target" }
            cases.append(
                JUnitReport.Case(name: "coverage", failures: failures, output: coverage.joined(separator: "\n")))
        }
        return JUnitReport(suite: "tern test", cases: cases).xml
    }

    package var html: String {
        let record = RunRecord(
            command: command(), date: date, length: length, requests: requests,
            strikes: rounds.flatMap(\.strikes).sorted { $0.began < $1.began }, checks: checks)
        let facts: [(name: String, value: String)] = [
            ("masters", "\(plan.targets.masters.count)"), ("simulated nodes", "\(plan.targets.workers.count)")
        ]
        let failed = rounds.filter(\.hasFailed)
        let ordered = failed + rounds.filter { !$0.hasFailed }
        var summary = ReportPage.Summary(
            headline: headline, facts: facts + coverage.enumerated().map { ($0 == 0 ? "coverage" : "", $1) },
            headings: RoundResult.headings, rows: ordered.map { ($0.cells, $0.hasPassed) })
        for (index, round) in failed.enumerated() { summary.reasons[index] = (round.explanation[0], index) }
        var page = ReportPage(record, summary)
        var explained: Set<[String]> = []
        page.logs = failed.map { round in
            defer { explained.formUnion(round.signatures()) }
            let isNews = round.obstacle != nil || !round.signatures().isSubset(of: explained)
            return ("Round: \(round.name)", round.explanation + details(of: round, \.lines), isNews)
        }
        return page.html
    }

    /// Rounds overlap, so each finding names its round.
    private var checks: [Check] {
        var (own, idle) = (Findings(), Findings())
        for round in rounds { if let obstacle = round.obstacle { own.add(round.began, round.name, obstacle) } }
        for fault in untested { idle.add(length, "\(fault)", "it found no target") }
        let promises: [Check] = Promise.allCases.compactMap { promise in
            let judged = rounds.filter { $0.breaches[promise] != nil }
            guard !judged.isEmpty else { return nil }
            var (findings, seen) = (Findings(), Set<Breach>())
            for round in judged {
                for breach in round.breaches[promise] ?? [] where seen.insert(breach).inserted {
                    let at = round.strikes.first?.began ?? round.began
                    findings.add(at, breach.object, "\(breach.text), first in the round \(round.name)")
                }
            }
            let broken = judged.count { $0.breaches[promise]?.isEmpty == false }
            let summary = "\(broken == 0 ? "held in all" : "broken in \(broken) of") \(judged.count) rounds"
            return Check(name: promise.rawValue, summary: summary, findings: findings)
        }
        return promises
            + (idle.isEmpty ? [] : [Check(name: "each fault is injected", summary: "broken", findings: idle)])
            + [Check(name: "Tern works", summary: "its masters start and recover", findings: own)]
    }
}
