// `tern token`: manages the bootstrap tokens with which machines join. They are Secrets of kube-system in upstream's
// format; the controllers delete expired ones.
import API
import APIClient
import ArgumentParser
import Controllers
import NodeSetup
import Operations

struct TokenCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "token", abstract: "Create, list and delete the tokens with which machines join.",
        subcommands: [Create.self, List.self, Delete.self])

    struct Create: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "create", abstract: "Make a token and print how a machine joins with it.")
        @OptionGroup var cluster: ClusterAccess
        @Option(help: "How long it is valid: 30m, 24h, 7d; 0: no expiry. [default: 24h, for masters 2h]")
        var ttl: String?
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

        func run() async throws {
            let ttl = ttl ?? (join == .master ? "2h" : "24h")
            guard let seconds = BootstrapTokenSecret.seconds(ttl) else {
                throw ValidationError("--ttl is a time such as 30m, 1h30m or 7d, not \(ttl)")
            }
            let limits = try limits()
            let connection = try cluster.open()
            if let join {
                let command = try await connection.joinCommand(
                    join.service, identity: cluster.identityDirectory, seconds: seconds, description: description,
                    limits: limits)
                await connection.client.shutdown()
                return printLine(command)
            }
            var random = SystemRandomNumberGenerator()
            let token = BootstrapTokenSecret.random(using: &random)
            let expiration = seconds == 0 ? nil : Timestamp.text(Timestamp.nowSeconds() + Double(seconds))
            let secret = BootstrapTokenSecret.object(
                token, expiration: expiration, description: description, limits: limits)
            _ = try await connection.client.create(.secrets, namespace: "kube-system", secret)
            await connection.client.shutdown()
            if quiet { return printLine(token) }
            let hash = try NodeJoin.hash(ofAuthority: connection.authorityPEM)
            printLine("tern worker --server \(connection.servers) --token \(token) \\")
            printLine("  --ca-cert-hash \(hash) --name $(hostname) --data-dir /var/lib/tern --node-ip ADDRESS")
        }
    }

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(commandName: "list", abstract: "List the tokens.")
        @OptionGroup var cluster: ClusterAccess

        func run() async throws {
            let connection = try cluster.open()
            let secrets = try await connection.client.list(
                .secrets, namespace: "kube-system",
                ListOptions(fieldSelector: "type=\(BootstrapTokenSecret.type)")
            ).items
            await connection.client.shutdown()
            printLine("TOKEN                     EXPIRES                DESCRIPTION")
            for secret in secrets { printLine(BootstrapTokenSecret.row(secret)) }
        }
    }

    struct Delete: AsyncParsableCommand {
        static let configuration = CommandConfiguration(commandName: "delete", abstract: "Delete tokens.")
        @OptionGroup var cluster: ClusterAccess
        @Argument(help: "Tokens, or their IDs: the part before the dot.")
        var tokens: [String]

        func run() async throws {
            let connection = try cluster.open()
            for token in tokens {
                let id = token.split(separator: ".").first.map(String.init) ?? ""
                try await connection.client.delete(
                    .secrets, namespace: "kube-system", name: "bootstrap-token-\(id)", DeleteOptions())
                printLine("token \(id) deleted")
            }
            await connection.client.shutdown()
        }
    }
}

/// The role of a machine that joins.
enum JoiningRole: String, ExpressibleByArgument, CaseIterable {
    case worker, master
    var service: ServiceFlags.Role { self == .master ? .master : .worker }
}
