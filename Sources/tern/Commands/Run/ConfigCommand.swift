// `tern config`: shows and changes the flags that the cluster keeps for its masters and workers (decision 0062).
import Admin
import ArgumentParser
import Daemons
import Operations
import Program
import System

extension ClusterConfig.Scope: ExpressibleByArgument {
    package init?(argument: String) { self.init(text: argument) }
}

struct ConfigCommand: ParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "config", abstract: "Show and change the flags of all masters, all workers or one machine.",
        discussion: """
            Run it on a master. Each machine checks a change first. Then they restart one at a time, and go back if \
            one does not return. Flags in a machine's own files in /etc/tern win.
            """,
        subcommands: [Show.self, Change.self, Unset.self, Apply.self, Check.self], defaultSubcommand: Show.self)
    private static var scopeHelp: ArgumentHelp { "masters, workers, master/NAME or worker/NAME." }

    struct Waiting: ParsableArguments {
        @Option(help: "How long a machine may take to come back.")
        var timeout: TimeLength = TimeLength(seconds: 120)
        @OptionGroup(title: ClusterOptions.title) var cluster: ClusterOptions

        func validate() throws {
            guard (10...3600).contains(timeout.seconds) else {
                throw ValidationError("--timeout must be from 10s to 1h")
            }
        }

        func rollout() async throws -> ConfigRollout {
            try await ConfigRollout(try cluster.target(changes: true), seconds: timeout.seconds)
        }
    }

    struct Show: ReportingCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "show",
            abstract: "Show the stored flags, and whether each machine runs with them.",
            discussion: "Exits with 1 if a machine has other flags, or does not answer.")

        @Option(name: .output, help: .form) var form: CommandReport.Form = .text
        @OptionGroup(title: ClusterOptions.title) var cluster: ClusterOptions

        func report() async throws -> CommandReport {
            try await ConfigRollout(try cluster.target(changes: false), seconds: 0).show()
        }
    }

    struct Change: AsyncParsableCommand, ActingCommand, PassesFlags {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "set", abstract: "Add or change flags: tern config set masters -- --event-ttl 24h",
            discussion: "The cluster keeps a copy of each file that a flag names. Repeat the command after an edit.")

        static let passedFlags: String = "tern master' or 'tern worker"

        @Argument(help: scopeHelp) var scope: ClusterConfig.Scope
        @OptionGroup var waiting: Waiting
        @Argument(parsing: .postTerminator, help: "Flags of 'tern master' or 'tern worker'.") var flags: [String] = []

        func run() async throws {
            guard !flags.isEmpty else { throw ValidationError("the flags follow after '--'") }
            if scope.role == .master { try MasterCommand.refuseKubernetesFlags(flags) }
            let change: MachineConfig = try SettingsFiles.attached(to: try MachineConfig(arguments: flags)) {
                try Files.read($0, limit: ClusterConfig.bytesMax)
            }
            try await waiting.rollout().set(change, in: scope)
        }
    }

    struct Unset: AsyncParsableCommand, ActingCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "unset",
            abstract: "Remove flags: tern config unset masters event-ttl")

        @Argument(help: scopeHelp) var scope: ClusterConfig.Scope
        @Argument(help: "The flags, without their dashes.") var names: [String]
        @OptionGroup var waiting: Waiting

        func run() async throws { try await waiting.rollout().unset(Set(names.map(MachineConfig.name)), in: scope) }
    }

    struct Apply: AsyncParsableCommand, ActingCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "apply",
            abstract: "Give every machine the stored flags, as after a restore or an interrupted change.")

        @OptionGroup var waiting: Waiting

        func run() async throws { try await waiting.rollout().apply() }
    }

    /// A service runs this, so that the check has its rights and cannot end it.
    struct Check: ActingCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "check",
            abstract: "Read the flags of a service and their files, and start nothing.", shouldDisplay: false)

        @Argument var scope: ClusterConfig.Scope
        @Argument(parsing: .postTerminator) var flags: [String] = []

        func run() throws { try ServiceStart.rehearse(scope.role, flags) }
    }
}
