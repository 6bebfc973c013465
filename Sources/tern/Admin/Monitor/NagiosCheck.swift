// The verdict as the result of a Nagios plugin: an exit code, a summary in the first line, and the findings below it.
import API
import Health
import Program

package enum NagiosCheck {
    /// `choose` throws if no cluster can be chosen. Any failure is UNKNOWN, because 1 would mean WARNING.
    package static func run(_ choose: () throws -> ClusterTarget) async -> CommandReport {
        do {
            let target: ClusterTarget = try choose()
            let (verdict, works) = try await target.survey().health(at: target.environment)
            return report(verdict, works: works)
        } catch { return report("UNKNOWN", .unknown, "\(error)", details: []) }
    }

    /// `works` is false if the cluster refuses writes. A moment without a leader is an election, and only a warning.
    static func report(_ verdict: Verdict, works: Bool) -> CommandReport {
        var counted = Verdict(findings: verdict.findings.filter { !$0.isAccepted })
        for index in counted.findings.indices where works {
            if counted.findings[index].name == FindingName.noMajority.rawValue {
                counted.findings[index].level = .atRisk
            }
        }
        let names: String = counted.findings.map { "\($0.name) (\($0.subject))" }.joined(separator: ", ")
        let summary: String = counted.level.rawValue + (names.isEmpty ? "" : ": \(names)")
        let details: [String] = counted.findings.map(\.text)
        switch counted.level {
        case .ok: return report("OK", .success, summary, details: details)
        case .atRisk where counted.isMissing: return report("UNKNOWN", .unknown, summary, details: details)
        case .atRisk: return report("WARNING", .failure, summary, details: details)
        case .failing: return report("CRITICAL", .critical, summary, details: details)
        }
    }

    /// Nagios takes all that follows a `|` for performance data.
    private static func report(
        _ state: String, _ status: ExitStatus, _ summary: String, details: [String]
    ) -> CommandReport {
        let lines: [String] = ["TERN \(state) - \(summary)"] + details
        return CommandReport(lines: lines.map { $0.replacing("|", with: "/") }, [:], status: status)
    }
}
