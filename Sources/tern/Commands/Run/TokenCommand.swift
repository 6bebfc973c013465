// `tern token`: manages the bootstrap tokens with which machines join.
import API
import Admin
import ArgumentParser
import Controllers
import Machine
import NodeSetup
import Operations
import Program

struct TokenCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "token", abstract: "Create, list and delete the tokens with which machines join.",
        subcommands: [Create.self, List.self, Delete.self, Secret.self])

    struct Create: ReportingCommand {
        static let configuration = CommandConfiguration(
            commandName: "create", abstract: "Make a token and print how a machine joins with it.")
        @Option(help: "How long it is valid: 30m, 24h, 7d; 0: no expiry. [default: 24h, for masters 2h]")
        var ttl: TimeLength?
        @Option(help: "A description of the token.")
        var description = ""
        @Flag(help: "Print the token alone.")
        var quiet = false
        @Option(help: "worker or master: print the whole command 'tern join' for such a machine.")
        var join: JoiningRole?
        @Option(help: "The name of the only worker that may join with it.")
        var node: String?
        @Option(help: "How many workers may join with it. [default: any number]")
        var uses: Int?
        @Option(name: .output, help: .form) var form: CommandReport.Form = .text
        @OptionGroup(title: ClusterOptions.title) var cluster: APIOptions

        /// The token's restrictions from `--node` and `--uses`.
        private func limits() throws -> TokenLimits {
            guard join != .master || (node == nil && uses == nil) else {
                throw ValidationError("--node and --uses are for tokens of workers")
            }
            if let uses, !(1...TokenLimits.usesMax).contains(uses) {
                throw ValidationError("--uses is a number from 1 to \(TokenLimits.usesMax)")
            }
            return TokenLimits(node: try node.map { try NodeName.normalized($0) }, uses: uses)
        }

        func validate() throws {
            // Less than a second must not become 0, which means no expiry.
            guard let ttl, ttl.milliseconds != 0, ttl.milliseconds < 1000 else { return }
            throw ValidationError("--ttl is a time such as 30m, 1h30m or 7d, from 1s on, or 0")
        }

        func report() async throws -> CommandReport {
            let (limits, tokens) = (try limits(), JoinTokens(try cluster.target(changes: true)))
            if quiet, join != nil {
                printError("warning: --quiet has no effect with --join, which prints the whole command")
            }
            let seconds = ttl.map { $0.milliseconds / 1000 } ?? (join == .master ? MasterTicket.secondsDefault : 86_400)
            return try await tokens.create(
                for: join?.service, seconds: seconds, description: description, limits: limits, showsTokenAlone: quiet)
        }
    }

    struct Secret: ReportingCommand {
        static let configuration = CommandConfiguration(
            commandName: "secret", abstract: "Print a new secret for 'tern join --secret-file'. It needs no cluster.")
        @Option(help: "Derive the workers' secret from the masters' secret in this file; -: standard input.")
        var workersOf: String?
        @Option(name: .output, help: .form) var form: CommandReport.Form = .text

        func report() async throws -> CommandReport {
            let secret: ClusterSecret = try workersOf.map { try SecretFile.clusterSecret($0).forWorkers } ?? .random()
            return CommandReport(secret.text, ["secret": .string(secret.text), "role": .string(secret.role.rawValue)])
        }
    }

    struct List: ReportingCommand {
        static let configuration = CommandConfiguration(commandName: "list", abstract: "List the tokens.")
        @Option(name: .output, help: .form) var form: CommandReport.Form = .text
        @OptionGroup(title: ClusterOptions.title) var cluster: APIOptions

        func report() async throws -> CommandReport { try await JoinTokens(try cluster.target(changes: false)).list() }
    }

    struct Delete: DestroyingCommand {
        static let configuration = CommandConfiguration(commandName: "delete", abstract: "Delete tokens.")
        @Argument(help: "Tokens, or their IDs: the part before the dot.")
        var tokens: [String]
        @OptionGroup var consent: ConsentOptions
        @OptionGroup(title: ClusterOptions.title) var cluster: APIOptions

        func run() async throws {
            try await JoinTokens(try cluster.target(changes: true)).delete(tokens, consent: consent.value)
        }
    }
}

/// The role of a machine that joins.
enum JoiningRole: String, ExpressibleByArgument, CaseIterable {
    case worker, master
    var service: ServiceFlags.Role { self == .master ? .master : .worker }
}
