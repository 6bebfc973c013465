// The entry point of the `tern` executable. Only this module reads flags, files and the environment; all others get
// validated values.
import API
import ArgumentParser
import Glibc
import KVEtcd
import NetPKI
import Operations
import System

@main
struct Tern: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "tern",
        abstract: "A Kubernetes-compatible cluster whose control plane is replicated by Raft.",
        version: ProgramBuild.version,
        groupedSubcommands: [
            CommandGroup(
                name: "Cluster",
                subcommands: [
                    InitCommand.self, JoinCommand.self, RemoveCommand.self, ReplaceCommand.self, ConfigCommand.self,
                    StatusCommand.self, LeaderCommand.self, TokenCommand.self,
                    KubeconfigCommand.self, DashboardCommand.self, ImageCommand.self, UpgradeCommand.self,
                    KeysCommand.self, EncryptionCommand.self, StopCommand.self, MasterCommand.self, WorkerCommand.self,
                    AdoptCommand.self, VersionCommand.self, AddressCommand.self, GuardCommand.self, CanaryCommand.self,
                    EnvtestCommand.self
                ]),
            CommandGroup(
                name: "Backup and repair",
                subcommands: [
                    DoctorCommand.self, DrillCommand.self, TraceCommand.self, BackupCommand.self, OffsiteCommand.self,
                    RestoreCommand.self, UndeleteCommand.self, HistoryCommand.self
                ]),
            CommandGroup(name: "Store", subcommands: [KVCommand.self, MemberCommand.self, SnapshotCommand.self]),
            CommandGroup(
                name: "Development cluster",
                subcommands: [
                    UpCommand.self, DownCommand.self, KillCommand.self, StartCommand.self, RestartCommand.self,
                    PauseCommand.self, ResumeCommand.self, IsolateCommand.self, HealCommand.self, HostCommand.self,
                    TimedFaultCommand.self, TestCommand.self, SimCommand.self, GatewayCommand.self
                ])
        ])

    static func main() async {
        var arguments = Array(CommandLine.arguments.dropFirst())
        do {
            try requireKnownCommand(arguments.first ?? "")
            if arguments.first == MasterCommand.configuration.commandName {
                try MasterCommand.refuseKubernetesFlags(arguments)
            }
            arguments = try translated(arguments)
            if let role = arguments.first.flatMap(ServiceFlags.Role.init) {
                arguments.insert(contentsOf: try RunningConfig.begin(role, own: Array(arguments.dropFirst())), at: 1)
            }
        } catch { exit(withError: error) }
        do {
            var command = try await asyncParseAsRoot(arguments)
            if var asynchronous = command as? any AsyncParsableCommand {
                try await asynchronous.run()
            } else {
                try command.run()
            }
        } catch { exit(withError: withAdviceOnRights(error, arguments.first ?? "")) }
    }

    /// Adds the remedy to the error for a file that this user may not read. A master has a user of its own.
    private static func withAdviceOnRights(_ error: any Error, _ command: String) -> any Error {
        var code = (error as? FileError)?.code
        if case .file(_, let number)? = error as? PKIError { code = number }
        guard code == EACCES, geteuid() != 0, command != MasterCommand.configuration.commandName else { return error }
        return CommandFailure("\(error): run this with sudo")
    }

    /// Throws for an unknown command, and suggests the one that was probably meant.
    private static func requireKnownCommand(_ word: String) throws {
        let names = configuration.subcommands.compactMap { $0.configuration.commandName }
        guard !word.isEmpty, !word.hasPrefix("-"), word != "help", !names.contains(word) else { return }
        let hint = CommandHint.suggestion(word, among: names).map { " Did you mean '\($0)'?" } ?? ""
        throw ValidationError("there is no command 'tern \(word)'.\(hint)")
    }

    /// Translates the arguments of two commands: `tern kv` accepts etcd's Go-style flags and variables, and `tern
    /// worker` a kubelet's configuration file.
    private static func translated(_ arguments: [String]) throws -> [String] {
        if arguments.first == WorkerCommand.configuration.commandName {
            let settings = try KubeletSettings(Array(arguments.dropFirst()))
            for warning in settings.warnings { printError("warning: \(warning)") }
            return Array(arguments.prefix(1)) + settings.arguments
        }
        guard arguments.first == KVCommand.configuration.commandName else { return arguments }
        let flags: EtcdFlags
        do throws(EtcdFlagError) {
            flags = try EtcdFlags(arguments: Array(arguments.dropFirst()), environment: processEnvironment())
        } catch { throw ValidationError("\(error)") }
        for warning in flags.warnings { printError("warning: \(warning)") }
        return Array(arguments.prefix(1)) + flags.arguments
    }
}
