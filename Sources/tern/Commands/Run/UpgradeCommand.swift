// `tern upgrade`: shows and carries out the steps that bring a running cluster to this program's version.
import Admin
import ArgumentParser
import Program

struct UpgradeCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "upgrade", abstract: "Upgrade a cluster to the version of this program.",
        subcommands: [Plan.self, Apply.self])

    struct Plan: ReportingCommand {
        static let configuration = CommandConfiguration(
            commandName: "plan",
            abstract: "Show the order of the members, their commands, and problems that block the upgrade.",
            discussion: """
                Install the new package on a master first, which restarts nothing, and run this there. It looks at the \
                whole cluster and changes nothing. Exits with 1 while a problem blocks the next step.
                """)
        @Option(name: .output, help: .form) var form: CommandReport.Form = .text
        @OptionGroup var options: Options

        func report() async throws -> CommandReport { try await options.upgrade(changes: false).report() }
    }

    struct Apply: AsyncParsableCommand, ActingCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "apply", abstract: "Restart the members one at a time, until all run this version.",
            discussion: """
                Install the new package on every machine first. Each restart waits until the cluster is whole. The \
                command stops at the first problem, and can be repeated.
                """)

        @Option(help: "How long a member may take to come back.")
        var timeout: TimeLength = TimeLength(seconds: 300)
        @OptionGroup var options: Options

        func run() async throws { try await options.upgrade(changes: true).apply(seconds: timeout.seconds) }
    }

    struct Options: ParsableArguments {
        @Option(help: "Where the backups are. [default: /var/backups/tern; .tern/backups of a development cluster]")
        var backups: String?
        @OptionGroup(title: ClusterOptions.title) var cluster: ClusterOptions

        func upgrade(changes: Bool) async throws -> ClusterUpgrade {
            try await ClusterUpgrade(try cluster.target(changes: changes), backups: backups)
        }
    }
}
