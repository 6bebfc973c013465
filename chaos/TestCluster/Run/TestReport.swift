// The result of a test as text, as JUnit XML and as a page. No I/O.
import ChaosCore

package struct TestReport: Sendable {
    /// The raw value is the exit status.
    package enum Ending: Int32, Sendable { case passed, testFailed, ternFailed }

    let arguments: [String]
    let plan: TestPlan
    let date: String
    var rounds: [RoundResult] = []
    var length: Moment = 0
    var requests: Series = Series()

    package var ending: Ending {
        rounds.contains { $0.obstacle != nil } ? .ternFailed : rounds.allSatisfy(\.hasPassed) ? .passed : .testFailed
    }

    package var headline: String {
        let failed = rounds.filter { !$0.hasPassed }.map(\.name)
        return "tern test: \(rounds.count - failed.count) of \(rounds.count) rounds passed with seed \(plan.seed)"
            + (failed.isEmpty ? "" : "; failed: \(failed.joined(separator: ", "))")
    }

    /// The command line with this test's seed, and with `faults` in place of the user's.
    func command(faults: String? = nil) -> String {
        let own = ["--seed=\(plan.seed)"] + (faults.map { ["--faults=\($0)"] } ?? [])
        let replaced = own.map { $0.prefix { $0 != "=" } }
        var (rest, kept) = (arguments.drop { $0 == "run" }, [String]())
        // Every option has one value.
        while let word = rest.first, word != "--" {
            let option = rest.prefix(word.contains("=") ? 1 : 2)
            if !replaced.contains(word.prefix { $0 != "=" }) { kept += option }
            rest = rest.dropFirst(option.count)
        }
        let words: [String] = ["tern", "test"] + own + kept + Array(rest)
        return words.map(Self.quoted).joined(separator: " ")
    }

    private static func quoted(_ word: String) -> String {
        let isPlain = !word.isEmpty && word.allSatisfy { $0.isLetter || $0.isNumber || "-_./:=@,+".contains($0) }
        return isPlain ? word : "'\(word.replacing("'", with: #"'\''"#))'"
    }

    func text(of round: RoundResult) -> String {
        let cells = round.cells
        let head = "tern test: \(cells[0]): \(cells[4]) (writes \(cells[1]), restarts \(cells[2]), \(cells[3]))"
        return ([head] + (round.hasPassed ? [] : round.failures + details(of: round))).joined(separator: "\n  ")
    }

    private func details(of round: RoundResult) -> [String] {
        func part(_ title: String, _ lines: [String]) -> [String] {
            lines.isEmpty ? [] : [title] + lines.map { "  " + $0 }
        }
        let repetition = command(faults: round.fault?.description ?? "none")
        return part("writes:", round.excerpt) + part("the operator's last output:", round.operatorOutput) + [
            "seed \(plan.seed), last fault: \(round.strikes.last?.title ?? "none")", "repeat it: \(repetition)"
        ]
    }

    package var junit: String {
        let cases = rounds.map { round in
            JUnitReport.Case(
                name: round.name, milliseconds: round.milliseconds, failures: round.failures,
                output: (Array(round.cells.suffix(1)) + details(of: round)).joined(separator: "\n"))
        }
        return JUnitReport(suite: "tern test", cases: cases).xml
    }

    package var html: String {
        let record = RunRecord(
            command: command(), date: date, length: length, requests: requests, strikes: rounds.flatMap(\.strikes),
            checks: checks)
        let summary = ReportPage.Summary(
            headline: headline,
            facts: [("masters", "\(plan.targets.masters.count)"), ("simulated nodes", "\(plan.targets.workers.count)")],
            headings: RoundResult.headings, rows: rounds.map { ($0.cells, $0.hasPassed) })
        var page = ReportPage(record, summary)
        page.logs = rounds.map { ("Round: \($0.name)", $0.failures + details(of: $0), !$0.hasPassed) }
        return page.html
    }

    private var checks: [Check] {
        var own = Findings()
        for round in rounds { if let obstacle = round.obstacle { own.add(length, round.name, obstacle) } }
        let promises: [Check] = Promise.allCases.compactMap { promise in
            let judged = rounds.compactMap { $0.findings[promise] }
            guard !judged.isEmpty else { return nil }
            return Check(
                name: promise.rawValue, summary: "in \(judged.count(where: \.isEmpty)) of \(judged.count) rounds",
                findings: judged.reduce(into: Findings()) { $0.add($1) })
        }
        return promises + [Check(name: "Tern works", summary: "its masters start and recover", findings: own)]
    }
}
