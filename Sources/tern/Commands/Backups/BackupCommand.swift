// `tern backup`: saves the cluster to one file, and lists the backups that exist.
import Admin
import ArgumentParser
import Program
import System

struct BackupCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "backup", abstract: "Save the cluster's data and identity to one file, or list the backups.",
        usage: "tern backup <directory> [--keep <keep>]\ntern backup list [<directory>]",
        subcommands: [Create.self, List.self], defaultSubcommand: Create.self)

    struct Create: ReportingCommand, DestroyingCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "create",
            abstract: "Save the cluster's data and identity to one file. The word 'create' may be left out.",
            discussion: """
                Run it on a master. The file holds the identity's keys: keep it where only administrators can read \
                it, and a copy on another machine. After 'tern offsite enable' it is encrypted to that command's \
                public key. 'tern restore' restores the cluster from it.
                """)
        @Argument(help: "The directory for the file.") var directory: String
        @Option(help: "Keep only this many backups in the directory. [default: all]") var keep: Int?
        @OptionGroup var consent: ConsentOptions
        @Option(name: .output, help: .form) var form: CommandReport.Form = .text
        @OptionGroup(title: ClusterOptions.title) var cluster: ClusterOptions
        @OptionGroup(title: ClusterOptions.title) var store: StoreOption

        func validate() throws {
            if let keep, keep < 1 { throw ValidationError("--keep is 1 or more") }
        }

        func report() async throws -> CommandReport {
            let target = try cluster.target(changes: true, store: store)
            guard Files.status(directory) == nil || Files.exists("\(directory)/.") else {
                throw CommandFailure("\(directory) is no folder")
            }
            // A person may have mistyped a command. A new folder destroys nothing, so a script is not asked.
            let isNew = !directory.contains("/") && !Files.exists(directory)
            if (isNew && Terminal.takesInput && Terminal.showsErrors) || consent.dryRun {
                try consent.value.obtain(
                    "This saves the cluster's data and keys in the \(isNew ? "new " : "")folder \(directory)."
                        + (keep.map { " It deletes all but the newest \($0) backups there." } ?? ""))
            }
            return try await LocalBackups(target, directory: directory).create(keep: keep)
        }
    }

    struct List: ReportingCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "list",
            abstract: "List the backups of this machine and the offsite ones, with their age.",
            discussion: "Exits with 1 if the offsite backups cannot be listed.")
        @Argument(
            help:
                "The directory with the local backups. [default: /var/backups/tern; .tern/backups of a development cluster]"
        )
        var directory: String?
        @Option(name: .output, help: .form) var form: CommandReport.Form = .text
        @OptionGroup(title: ClusterOptions.title) var cluster: ClusterOptions
        @OptionGroup(title: ClusterOptions.title) var store: StoreOption

        func report() async throws -> CommandReport {
            try await LocalBackups(try cluster.target(changes: false, store: store), directory: directory).list()
        }
    }
}
