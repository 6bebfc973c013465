// `tern keys`: replaces the cluster's CAs and its service-account key without downtime.
import Admin
import ArgumentParser
import Operations
import Program

extension ClusterKey: ExpressibleByArgument {}

struct KeysCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "keys", abstract: "Replace the cluster's CAs and keys without downtime.",
        discussion: """
            Run it on a master. 'replace' brings a new key to every master, one after the other, and to every node; \
            'finish' stops trusting the old one. Each may be interrupted and repeated.

            cluster           the CA of the API, of nodes and of kubeconfigs
            store             the CA of the replicated store
            front-proxy       the CA that aggregated API servers use to authenticate the masters
            service-accounts  the key that signs service-account tokens
            """,
        subcommands: [Status.self, Replace.self, Finish.self, Extend.self], defaultSubcommand: Status.self)

    struct Status: ReportingCommand {
        static let configuration = CommandConfiguration(
            commandName: "status", abstract: "Show the progress of each key's replacement, and the remaining steps.")
        @Option(name: .output, help: .form) var form: CommandReport.Form = .text
        @OptionGroup(title: ClusterOptions.title) var cluster: ClusterOptions

        func report() async throws -> CommandReport {
            try await ClusterKeys(try cluster.target(changes: false)).status()
        }
    }

    struct Replace: AsyncParsableCommand, ActingCommand {
        static let configuration = CommandConfiguration(
            commandName: "replace", abstract: "Make a new key, distribute it to every machine, and sign with it.")
        @Argument(help: "cluster, store, front-proxy or service-accounts.") var key: ClusterKey
        @Option(help: "How long to wait for nodes after each step, as a time such as 10m or in seconds.")
        var timeout = TimeLength(seconds: 600)
        @OptionGroup(title: ClusterOptions.title) var cluster: ClusterOptions

        func run() async throws {
            try await ClusterKeys(try cluster.target(changes: true)).replace(key, seconds: timeout.seconds)
        }
    }

    struct Finish: DestroyingCommand {
        static let configuration = CommandConfiguration(
            commandName: "finish", abstract: "Stop trusting the old key and everything that it signed.")
        @Argument(help: "cluster, store, front-proxy or service-accounts.") var key: ClusterKey
        @Option(help: "How long to wait for nodes: 10m, or seconds.")
        var timeout = TimeLength(seconds: 600)
        @OptionGroup var consent: ConsentOptions
        @OptionGroup(title: ClusterOptions.title) var cluster: ClusterOptions

        func run() async throws {
            try await ClusterKeys(try cluster.target(changes: true)).finish(
                key, seconds: timeout.seconds, consent: consent.value)
        }
    }

    struct Extend: ActingCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "extend",
            abstract: "Renew expired CA certificates for ten years. No master needs to be running.")
        @OptionGroup(title: ClusterOptions.title) var cluster: IdentityOptions

        func run() throws { try ClusterKeys(try cluster.target(changes: true)).extend() }
    }
}
