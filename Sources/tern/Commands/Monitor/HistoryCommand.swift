// `tern history`: what has happened to the cluster. It needs no majority.
import Admin
import ArgumentParser
import Program

struct HistoryCommand: ReportingCommand {
    static let configuration = CommandConfiguration(
        commandName: "history",
        abstract: "Show what has happened in the last 30 days. ",
        discussion: """
            It lists elections, lost and returned machines, evictions, moves of the shared address, repairs, restores, \
            upgrades and findings, oldest first.
            """)
    @Option(help: "Show only the last part, such as 7d, 12h or 30m. [default: 30d]") var since: TimeLength?
    @Option(name: .output, help: .form) var form: CommandReport.Form = .text
    @OptionGroup(title: ClusterOptions.title) var cluster: APIOptions

    func validate() throws {
        if let since, since.milliseconds < 0 { throw ValidationError("--since must not be negative") }
    }

    func report() async throws -> CommandReport { try await cluster.target(changes: false).history(since: since) }
}
