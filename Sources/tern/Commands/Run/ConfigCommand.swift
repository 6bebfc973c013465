// `tern config`: shows and changes the flags that the cluster keeps for its masters and workers (decision 0062).
import API
import APIClient
import ArgumentParser
import Operations
import Recovery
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
        var timeout: DurationArgument = DurationArgument(seconds: 120)

        func validate() throws {
            guard (10...3600).contains(timeout.seconds) else {
                throw ValidationError("--timeout must be from 10s to 1h")
            }
        }

        func rollout() async throws -> ConfigRollout { try await ConfigRollout(seconds: timeout.seconds) }
    }

    struct Show: AsyncParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            abstract: "Show the stored flags, and whether each machine runs with them.",
            discussion: "Exits with 1 if a machine has other flags, or does not answer.")

        func run() async throws {
            let rollout: ConfigRollout = try await ConfigRollout(seconds: 0)
            let stored: ClusterConfig = try await rollout.store.read()
            if stored.scopes.isEmpty { printLine("The cluster keeps no flags.") }
            for (scope, config) in stored.scopes.sorted(by: { "\($0.key)" < "\($1.key)" }) {
                printLine("\(scope):")
                for flag in config.flags {
                    let size: Int = flag.files.values.map(\.count).reduce(0, +)
                    printLine("  \(flag.argument)" + (flag.files.isEmpty ? "" : " (a copy of \(size) bytes)"))
                }
            }
            printLine("")
            var isSettled: Bool = true
            for member in try await rollout.members() {
                do {
                    let standing: ConfigStanding = try await rollout.send(.compareConfig, stored, to: member)
                    let note: String = ConfigRollout.note(standing, member).map { "; \($0)" } ?? ""
                    printLine("\(member.scope): \(standing.state.rawValue)\(note)")
                    if [.differs, .onTrial].contains(standing.state) { isSettled = false }
                } catch {
                    printLine("\(member.scope): unknown: \(error)")
                    isSettled = false
                }
            }
            await rollout.machines.connection.client.shutdown()
            guard isSettled else { throw CommandFailure("to give every machine the stored flags: tern config apply") }
        }
    }

    struct Change: AsyncParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "set", abstract: "Add or change flags: tern config set masters -- --event-ttl 24h",
            discussion: "The cluster keeps a copy of each file that a flag names. Repeat the command after an edit.")

        @Argument(help: scopeHelp) var scope: ClusterConfig.Scope
        @OptionGroup var waiting: Waiting
        @Argument(parsing: .postTerminator, help: "Flags of 'tern master' or 'tern worker'.") var flags: [String] = []

        func run() async throws {
            guard !flags.isEmpty else { throw ValidationError("the flags follow after '--'") }
            if scope.role == .master { try MasterCommand.refuseKubernetesFlags(flags) }
            let change: MachineConfig = try SettingsFiles.attached(to: try MachineConfig(arguments: flags)) {
                try Files.read($0, limit: ClusterConfig.bytesMax)
            }
            let rollout: ConfigRollout = try await waiting.rollout()
            // Flags that no machine has tried would first fail on one that joins.
            guard try await rollout.members().contains(where: { [$0.scope, .init($0.scope.role)].contains(scope) })
            else {
                throw CommandFailure("nothing was changed: the cluster has no \(scope)")
            }
            try await rollout.run { try $0.set(change, in: scope) }
        }
    }

    struct Unset: AsyncParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            abstract: "Remove flags: tern config unset masters event-ttl")

        @Argument(help: scopeHelp) var scope: ClusterConfig.Scope
        @Argument(help: "The flags, without their dashes.") var names: [String]
        @OptionGroup var waiting: Waiting

        func run() async throws {
            let removed: Set<String> = Set(names.map(MachineConfig.name))
            try await waiting.rollout().run { config in
                if let name = removed.subtracting(config.scopes[scope]?.names ?? []).min() {
                    throw CommandFailure("nothing was changed: the cluster keeps no --\(name) for \(scope)")
                }
                config.unset(removed, in: scope)
            }
        }
    }

    struct Apply: AsyncParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            abstract: "Give every machine the stored flags, as after a restore or an interrupted change.")

        @OptionGroup var waiting: Waiting

        func run() async throws { try await waiting.rollout().run { _ in } }
    }

    /// A service runs this, so that the check has its rights and cannot end it.
    struct Check: ParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            abstract: "Read the flags of a service and their files, and start nothing.", shouldDisplay: false)

        @Argument var scope: ClusterConfig.Scope
        @Argument(parsing: .postTerminator) var flags: [String] = []

        func run() throws {
            do {
                switch scope.role {
                case .master: try MasterCommand.parse(flags).check()
                case .worker: try WorkerCommand.parse(flags).check()
                }
            } catch { throw CommandFailure(Self.message(for: error)) }
        }
    }
}
