// `tern history`: what has happened to the cluster. It needs no majority.
import Admin
import ArgumentParser
import Program

struct HistoryCommand: ReportingCommand {
    static let configuration = CommandConfiguration(
        commandName: "history",
        abstract: "Show what has happened in the last 30 days. ",
        discussion: """
            It lists elections, lost and returned machines, evictions, failovers of the virtual IP, repairs, restores, \
            upgrades and findings, oldest first.
            """)
    @Option(help: "Show only entries newer than this, such as 7d, 12h or 30m. [default: 30d]") var since: TimeLength?
    @Flag(name: .shortAndLong, help: "Go on printing new entries. With -o json, each entry is one line.")
    var follow: Bool = false
    @Option(name: .output, help: .form) var form: CommandReport.Form = .text
    @OptionGroup(title: ClusterOptions.title) var cluster: APIOptions

    func validate() throws {
        if let since, since.milliseconds < 0 { throw ValidationError("--since must not be negative") }
    }

    func report() async throws -> CommandReport { try await cluster.target(changes: false).history(since: since) }

    func run() async throws {
        guard follow else { return try await showReport() }
        try await cluster.target(changes: false).followHistory(since: since, form: form)
    }
}
