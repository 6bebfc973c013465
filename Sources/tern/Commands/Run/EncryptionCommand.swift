// `tern encryption`: shows how values are stored, turns encryption at rest on, and changes its keys.
import Admin
import ArgumentParser
import Program

struct EncryptionCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "encryption", abstract: "Encryption at rest: show it, turn it on, change keys.",
        subcommands: [Status.self, Enable.self, Rotate.self, Prune.self])

    struct Options: ParsableArguments {
        @OptionGroup(title: ClusterOptions.title) var cluster: ClusterOptions
        @OptionGroup(title: ClusterOptions.title) var store: StoreOption

        func encryption(changes: Bool) throws -> EncryptionAtRest {
            try EncryptionAtRest(try cluster.target(changes: changes, store: store))
        }
    }

    struct Status: ReportingCommand {
        static let configuration = CommandConfiguration(
            commandName: "status",
            abstract: "Count the stored values by resource and key, as they are in the store.")
        @Option(name: .output, help: .form) var form: CommandReport.Form = .text
        @OptionGroup var options: Options

        func report() async throws -> CommandReport { try await options.encryption(changes: false).status() }
    }

    struct Enable: ActingCommand {
        static let configuration = CommandConfiguration(
            commandName: "enable",
            abstract: "Make a key for a cluster that does not encrypt yet.")
        @OptionGroup var options: Options

        func run() throws { try options.encryption(changes: true).enable() }
    }

    struct Rotate: ActingCommand {
        static let configuration = CommandConfiguration(
            commandName: "rotate", abstract: "Add a new key, which encrypts from now on.")
        @OptionGroup var options: Options

        func run() throws { try options.encryption(changes: true).rotate() }
    }

    struct Prune: DestroyingCommand {
        static let configuration = CommandConfiguration(
            commandName: "prune", abstract: "Remove the keys that no stored value needs.")
        @OptionGroup var consent: ConsentOptions
        @OptionGroup var options: Options

        func run() async throws { try await options.encryption(changes: true).prune(consent: consent.value) }
    }
}
