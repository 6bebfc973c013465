// `tern turn`: the cluster's one turn, which whoever takes a machine out of service holds (decision 0080).
import Admin
import ArgumentParser
import Daemons
import Health
import Program
import Turns

struct TurnCommand: ParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "turn",
        abstract: "Show, take and release the maintenance lock.",
        discussion: "Upgrades, changes of flags and keys, removals, reboots and drills take the lock automatically.",
        subcommands: [Show.self, Ask.self, Take.self, Release.self, Resume.self], defaultSubcommand: Show.self)

    struct Show: ReportingCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "show",
            abstract: "Show who holds the maintenance lock.",
            discussion: "Exits with 1 if the lock is overdue.")
        @Option(name: .output, help: .form) var form: CommandReport.Form = .text
        @OptionGroup(title: ClusterOptions.title) var cluster: APIOptions

        func report() async throws -> CommandReport { try await TurnSteps(try cluster.target(changes: false)).show() }
    }

    struct Ask: ReportingCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "ask",
            abstract: "Say whether a machine may go out of service now, without taking the maintenance lock.",
            discussion: "Exits with 1 if it may not.")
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
            abstract: "Take the maintenance lock for a machine, if the cluster can spare that machine.",
            discussion: "The lock is held until 'tern turn release'. Repeat the command to give the work more time.")
        @Argument(help: "The name of a master or node.") var machine: String
        @Option(help: "The reason, shown in the health status and the history.") var reason: String
        @Option(name: .customLong("for"), help: "After this time the lock is overdue, and alerts fire.")
        var length: TimeLength = TimeLength(seconds: 3600)
        @Option(help: "How long to wait for the lock.") var timeout: TimeLength = TimeLength(seconds: 0)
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
            abstract: "Release the maintenance lock once its machine is back, or abandon the command that holds it.")
        @Argument(
            help: """
                The machine or ID from 'tern turn take'. Without it, any holder's lock is released after a \
                confirmation.
                """)
        var name: String?
        @Option(help: "How long to wait for the machine to come back; 0 releases the lock at once.")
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
                """
                Finish an interrupted upgrade, key rotation, reboot or poweroff, or undo an interrupted change of \
                flags. Run it on any master.
                """)
        @Option(help: "How long a machine may take to come back.") var timeout: TimeLength = TimeLength(seconds: 300)
        @OptionGroup(title: ClusterOptions.title) var cluster: ClusterOptions

        func run() async throws { try await cluster.target(changes: true).resumeWork(seconds: timeout.seconds) }
    }
}
