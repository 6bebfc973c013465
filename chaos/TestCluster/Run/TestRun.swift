// A whole test: rounds without faults show what the program does, and then each fault gets a round of its own.
import API
import Synchronization

package struct TestRun: Sendable {
    private let site: TestSite
    private let tell: @Sendable (String) -> Void
    /// Gets the unfinished report before each round, so that an interrupted test leaves one.
    package var keep: @Sendable (TestReport) throws -> Void = { _ in }

    /// `tell` gets the result of each round.
    package init(
        _ settings: TestSettings, in directory: TestDirectory, masters: any TestMasters,
        tell: @escaping @Sendable (String) -> Void
    ) throws {
        let credentials = try TestCredentials(masters.authority)
        site = TestSite(settings: settings, directory: directory, masters: masters, credentials: credentials)
        self.tell = tell
    }

    /// `arguments` are those after `tern test`, for the commands that repeat rounds.
    package func run(arguments: [String]) async throws -> TestReport {
        let settings = site.settings
        var report = TestReport(arguments: arguments, plan: settings.plan, date: Timestamp.text(Timestamp.nowSeconds()))
        let first = try await play(Round("no faults", site), &report)
        guard report.ending == .passed, !settings.plan.isEmpty else { return report }
        var (writes, expected): (Int, ExpectedState?) = (first.result.writes, nil)
        if settings.operatorScript != nil {
            let second = try await play(Round("no faults, again", site), &report)
            guard report.ending == .passed else { return report }
            writes = min(writes, second.result.writes)
            expected = ExpectedState(
                first: first.state, second: second.state, resources: first.log.resources.union(second.log.resources),
                exemptions: settings.exemptions)
        }
        for planned in settings.plan.rounds(writes: writes) where report.ending != .ternFailed {
            _ = try await play(Round("\(planned.fault)", site, fault: planned, expected: expected), &report)
        }
        return report
    }

    private func play(_ round: Round, _ report: inout TestReport) async throws -> Round {
        var (round, unfinished) = (round, report)
        unfinished.rounds.append(round.result)
        unfinished.rounds[report.rounds.count].obstacle = "the test was interrupted in this round"
        try keep(unfinished)
        await round.run()
        try Task.checkCancellation()
        report.rounds.append(round.result)
        (report.length, report.requests) = (site.clock.now, site.clock.requests.withLock { $0 })
        tell(report.text(of: round.result))
        return round
    }
}
