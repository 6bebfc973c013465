// `tern turn`: the cluster's one turn, which whoever takes a machine out of service holds (decision 0080).
import Admin
import ArgumentParser
import Daemons
import Health
import Program
import Turns

struct TurnCommand: ParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "turn", abstract: "Show, take and release the turn, without which no machine goes out of service.",
        discussion: "Upgrades, changes of flags and keys, removals, reboots and drills take the turn by themselves.",
        subcommands: [Show.self, Ask.self, Take.self, Release.self, Resume.self], defaultSubcommand: Show.self)

    struct Show: ReportingCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "show",
            abstract: "Show who holds the turn.", discussion: "Exits with 1 if the turn is overdue.")
        @Option(name: .output, help: .form) var form: CommandReport.Form = .text
        @OptionGroup(title: ClusterOptions.title) var cluster: APIOptions

        func report() async throws -> CommandReport { try await TurnSteps(try cluster.target(changes: false)).show() }
    }

    struct Ask: ReportingCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "ask",
            abstract: "Say whether a machine may go now, and take nothing.", discussion: "Exits with 1 if it may not.")
        @Argument(help: "The name of a master or node.") var machine: String
        @Option(name: .output, help: .form) var form: CommandReport.Form = .text
        @OptionGroup(title: ClusterOptions.title) var cluster: APIOptions

        func report() async throws -> CommandReport {
            try await TurnSteps(try cluster.target(changes: false)).mayGo(machine)
        }
    }

    struct Take: ReportingCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "take",
            abstract: "Announce work on a machine, if the cluster can do without it.",
            discussion: "The turn stays until 'tern turn release'. Repeat the command to give the work more time.")
        @Argument(help: "The name of a master or node.") var machine: String
        @Option(help: "What is done, as the verdict and the history show it.") var reason: String
        @Option(name: .customLong("for"), help: "After this time the work is overdue, and alerts fire.")
        var length: TimeLength = TimeLength(seconds: 3600)
        @Option(help: "How long to wait for the turn.") var timeout: TimeLength = TimeLength(seconds: 0)
        @Option(name: .output, help: .form) var form: CommandReport.Form = .text
        @OptionGroup(title: ClusterOptions.title) var cluster: APIOptions

        func validate() throws {
            guard (1...TurnRequest.secondsMax).contains(length.seconds) else {
                throw ValidationError("--for is from 1s to 30d")
            }
        }

        func report() async throws -> CommandReport {
            try await TurnSteps(try cluster.target(changes: true)).announce(
                machine, reason: reason, seconds: length.seconds, waitSeconds: timeout.seconds)
        }
    }

    struct Release: DestroyingCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "release",
            abstract: "End announced work once its machine is back, or give up the work of a command.")
        @Argument(help: "The machine or ID of your announced work. Without it, the command asks, and ends any work.")
        var name: String?
        @Option(help: "How long to wait for the machine of announced work; 0 releases the turn without it.")
        var timeout: TimeLength = TimeLength(seconds: 600)
        @OptionGroup var consent: ConsentOptions
        @OptionGroup(title: ClusterOptions.title) var cluster: APIOptions

        func run() async throws {
            try await TurnSteps(try cluster.target(changes: true)).release(
                name, waitSeconds: timeout.seconds, consent: consent.value)
        }
    }

    struct Resume: AsyncParsableCommand, ActingCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "resume",
            abstract:
                "Finish the work of a command that has stopped, or undo its change of flags. Run it on any master.")
        @Option(help: "How long a machine may take to come back.") var timeout: TimeLength = TimeLength(seconds: 300)
        @OptionGroup(title: ClusterOptions.title) var cluster: ClusterOptions

        func run() async throws { try await cluster.target(changes: true).resumeWork(seconds: timeout.seconds) }
    }
}
