// `tern status` and `tern leader`: the state of the masters.
import Admin
import ArgumentParser
import Program

struct StatusCommand: ReportingCommand {
    static let configuration = CommandConfiguration(
        commandName: "status", abstract: "Show the masters, their leader and the cluster's health status.",
        discussion: "Exits with 1 only when the cluster refuses writes, or no master answers.")
    @Flag(help: "Act as a Nagios plugin: exit with 0 for ok, 1 for at risk, 2 for failing and 3 for unknown.")
    var nagios: Bool = false
    @Option(name: .output, help: .form) var form: CommandReport.Form = .text
    @OptionGroup(title: ClusterOptions.title) var cluster: APIOptions

    func validate() throws {
        guard !nagios || form == .text else { throw ValidationError("--nagios prints text, so leave out -o json") }
    }

    func report() async throws -> CommandReport {
        guard nagios else { return try await cluster.target(changes: false).status() }
        return await NagiosCheck.run { try cluster.target(changes: false) }
    }
}

struct LeaderCommand: ReportingCommand {
    static let configuration = CommandConfiguration(
        commandName: "leader", abstract: "Print the leader's name; exit with 1 if there is no leader.")
    @Option(name: .output, help: .form) var form: CommandReport.Form = .text
    @OptionGroup(title: ClusterOptions.title) var cluster: APIOptions

    func report() async throws -> CommandReport { try await cluster.target(changes: false).leader() }
}
