// `tern member`: lists and changes the members of the replicated store.
import Admin
import ArgumentParser
import Program

struct MemberCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "member", abstract: "List, add, remove and recover members of the replicated store.",
        subcommands: [List.self, Transfer.self, Add.self, Remove.self, Promote.self, Recover.self, Certificate.self])

    struct Options: ParsableArguments {
        @OptionGroup(title: ClusterOptions.title) var endpoint: EndpointOptions
        @OptionGroup(title: ClusterOptions.title) var cluster: ClusterOptions

        func store() async throws -> StoreClient { try await endpoint.store(cluster.request(changes: true)) }
    }

    /// A member's ID in hexadecimal.
    private static func number(_ text: String) throws -> UInt64 {
        guard let id = UInt64(text, radix: 16) else {
            throw ValidationError("no member's number: \(text). 'tern member list' shows them")
        }
        return id
    }

    struct List: ReportingCommand {
        static let configuration = CommandConfiguration(
            commandName: "list",
            abstract: "List the members of this cluster, or of the one at --endpoint.")
        @Option(name: .output, help: .form) var form: CommandReport.Form = .text
        @OptionGroup(title: ClusterOptions.title) var endpoint: EndpointOptions
        @OptionGroup(title: ClusterOptions.title) var cluster: APIOptions

        func validate() throws {
            guard endpoint.endpoint == nil || (cluster.user.kubeconfig == nil && cluster.user.context == nil) else {
                throw ValidationError("--endpoint names a store, which takes no --kubeconfig or --context")
            }
        }

        func report() async throws -> CommandReport {
            guard endpoint.endpoint != nil else {
                return try await StoreMembers.list(try cluster.target(changes: false))
            }
            return try await StoreMembers.list(try await endpoint.store(cluster.keys.request(changes: false)))
        }
    }

    struct Transfer: AsyncParsableCommand, ActingCommand {
        static let configuration = CommandConfiguration(
            commandName: "transfer", abstract: "Hand leadership to another master.")
        @Argument(help: "The new leader. [default: the leader chooses]")
        var name: String?
        @OptionGroup(title: ClusterOptions.title) var cluster: APIOptions

        func run() async throws {
            try await StoreMembers.transferLeadership(to: name, try cluster.target(changes: true))
        }
    }

    struct Add: ReportingCommand {
        static let configuration = CommandConfiguration(
            commandName: "add",
            abstract: """
                Add a member as a learner; it becomes a voter when it has caught up. Start it with \
                --initial-cluster-state existing.
                """
        )
        @Argument(help: "The URL at which the other members reach the new one: https://host:2380") var peerURL: String
        @Flag(help: "Keep the member a learner (it gets the data but does not vote) until 'tern member promote'.")
        var learner = false
        @Flag(
            help: """
                Add a witness: a member that votes but stores no keys. A cluster can have one witness at most, and \
                must also have at least two members that store data.
                """) var witness = false
        @Option(name: .output, help: .form) var form: CommandReport.Form = .text
        @OptionGroup var options: Options

        func report() async throws -> CommandReport {
            try await StoreMembers.add(peerURL, isLearner: learner, isWitness: witness, try await options.store())
        }
    }

    struct Remove: DestroyingCommand {
        static let configuration = CommandConfiguration(commandName: "remove", abstract: "Remove a member permanently.")
        @Argument(help: "The member's ID, as 'tern member list' or 'etcdctl member list' shows it.") var id: String
        @OptionGroup var consent: ConsentOptions
        @OptionGroup var options: Options

        func run() async throws {
            try await StoreMembers.remove(try number(id), try await options.store(), consent: consent.value)
        }
    }

    struct Certificate: ReportingCommand {
        static let configuration = CommandConfiguration(
            commandName: "certificate",
            abstract: "Write a client certificate for a master's store, for tools such as etcdctl.",
            discussion: "Makes ca.crt, client.crt and client.key: for --cacert, --cert and --key.")
        @Option(help: "The directory for the files; existing ones are overwritten.") var directory = "."
        @Option(help: "The client's name, as logs show it.") var name = "tern-admin"
        @Option(name: .customShort("o", allowingJoined: true), help: .form) var form: CommandReport.Form = .text
        @OptionGroup(title: ClusterOptions.title) var cluster: IdentityOptions

        func report() throws -> CommandReport {
            try StoreMembers.writeCertificate(name: name, to: directory, try cluster.target(changes: true))
        }
    }

    struct Promote: AsyncParsableCommand, ActingCommand {
        static let configuration = CommandConfiguration(commandName: "promote", abstract: "Make a learner a voter.")
        @Argument(help: "The member's ID.") var id: String
        @OptionGroup var options: Options

        func run() async throws { try await StoreMembers.promote(try number(id), try await options.store()) }
    }
}
