// `tern replace`: prints the command with which a new machine takes the place of a lost one.
import Admin
import ArgumentParser
import Program

struct ReplaceCommand: ReportingCommand, DestroyingCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "replace", abstract: "Print the command with which a new machine takes the place of a lost one.",
        discussion: "Run it on a master. The new machine gets the name, roles, labels and taints of the lost one.")

    @Argument(help: "The name of the lost master or node.") var name: String
    @OptionGroup var consent: ConsentOptions
    @Option(name: .output, help: .form) var form: CommandReport.Form = .text
    @OptionGroup(title: ClusterOptions.title) var cluster: ClusterOptions

    func report() async throws -> CommandReport {
        try await cluster.target(changes: true).replacement(of: name, consent: consent.value)
    }
}
