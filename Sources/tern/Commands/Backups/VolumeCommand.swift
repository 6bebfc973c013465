// `tern volume`: lists, restores and moves the volumes of claims, and gives up data that is lost or deleted.
import API
import Admin
import ArgumentParser
import Program

struct VolumeCommand: ParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "volume", abstract: "List, restore, move or give up the data of claims.",
        subcommands: [List.self, Copies.self, Restore.self, Move.self, AcceptLoss.self, Erase.self])

    struct Claim: ParsableArguments {
        @Argument(help: "The PersistentVolumeClaim, as NAMESPACE/CLAIM.") var claim: String

        func validate() throws { _ = try volume() }

        func volume() throws -> ClaimVolume { try Self.volume(claim) }

        static func volume(_ claim: String) throws -> ClaimVolume {
            guard let volume = ClaimVolume(claim) else {
                throw ValidationError("name the claim as NAMESPACE/CLAIM, such as shop/data, not '\(claim)'")
            }
            return volume
        }
    }

    struct List: ReportingCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "list",
            abstract: "Show each claim with its node, size, usage and the age of its last copy.")
        @Option(name: .output, help: .form) var form: CommandReport.Form = .text
        @OptionGroup(title: ClusterOptions.title) var cluster: APIOptions

        func report() async throws -> CommandReport { try await cluster.target(changes: false).volumeList() }
    }

    struct Copies: ReportingCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "copies",
            abstract: "Show the copies of a claim in the offsite backup.")
        @OptionGroup var claim: Claim
        @Option(name: .output, help: .form) var form: CommandReport.Form = .text
        @OptionGroup(title: ClusterOptions.title) var cluster: ClusterOptions

        func report() async throws -> CommandReport {
            try await OffsiteBackups(try cluster.target(changes: false)).copies(of: try claim.volume())
        }
    }

    struct Restore: DestroyingCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "restore",
            abstract: "Restore a claim's data from the offsite backup.",
            discussion: """
                The claims that were copied at the same moment are restored with it. Their pods are deleted, and their \
                successors wait for the data. A node keeps what is replaced for a day.
                """)
        @Argument(help: "The PersistentVolumeClaim, as NAMESPACE/CLAIM.") var claim: String?
        @Flag(help: "Restore every claim whose data is lost, or whose node is down.") var lost: Bool = false
        @Option(help: "Take the last copy up to this time: 2026-01-31T13:00:00Z, or seconds since 1970.") var at:
            String?
        @Option(help: "Take the last copy from at least this long ago: 2h, 3d.") var ago: TimeLength?
        @Option(help: "The node for the data. [default: the volume's current node if it is ready, otherwise another]")
        var to: String?
        @Option(name: .customLong("as"), help: "Create a claim of this name, and leave the present one as it is.")
        var newName: String?
        @OptionGroup var consent: ConsentOptions
        @OptionGroup(title: ClusterOptions.title) var cluster: ClusterOptions

        func validate() throws { _ = try request() }

        private func request() throws -> VolumeRestoreRequest {
            guard lost == (claim == nil) else { throw ValidationError("name one claim, or give --lost") }
            guard at == nil || ago == nil else { throw ValidationError("say when: one of --at and --ago") }
            guard newName.map({ !lost && ClaimVolume("default/\($0)") != nil }) ?? true else {
                throw ValidationError("--as is the name of a claim without its namespace, and does not go with --lost")
            }
            var request: VolumeRestoreRequest = VolumeRestoreRequest(try claim.map(Claim.volume))
            (request.node, request.newName) = (to, newName)
            request.time = ago.map { Int64(Timestamp.nowSeconds()) - Int64($0.seconds) }
            if let at {
                guard let time = UnixTime.milliseconds(at) else { throw ValidationError("--at: invalid time: \(at)") }
                request.time = time / 1000
            }
            return request
        }

        func run() async throws {
            try await OffsiteBackups(try cluster.target(changes: true)).restore(try request(), consent: consent.value)
        }
    }

    struct Move: DestroyingCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "move",
            abstract: "Move a claim's volume to another node, with the other volumes of its pods.",
            discussion: "The pods stop only for the last changes. You can interrupt and repeat the command.")
        @OptionGroup var claim: Claim
        @Option(help: "The node for the data. [default: the ready one with the fewest volumes]") var to: String?
        @Flag(help: "Stop the pods for the whole move. The move then needs no free space on their current node.")
        var stopFirst: Bool = false
        @OptionGroup var consent: ConsentOptions
        @OptionGroup(title: ClusterOptions.title) var cluster: APIOptions

        func run() async throws {
            try await VolumeMove(try claim.volume(), to: to, stopsFirst: stopFirst).run(
                try cluster.target(changes: true), consent: consent.value)
        }
    }

    struct AcceptLoss: DestroyingCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "accept-loss",
            abstract: "Let the pods of a claim whose data is lost start with an empty volume.",
            discussion: """
                The command applies only to the loss that 'tern doctor' shows now. If the volume's node has left the \
                cluster, the claim is created again, so that its pod can start on another node.
                """)
        @OptionGroup var claim: Claim
        @OptionGroup var consent: ConsentOptions
        @OptionGroup(title: ClusterOptions.title) var cluster: APIOptions

        func run() async throws {
            try await claim.volume().acceptLoss(try cluster.target(changes: true), consent: consent.value)
        }
    }

    struct Erase: DestroyingCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "erase",
            abstract: "Erase the volume of a deleted claim now. Otherwise its node keeps it for a day.",
            discussion: "It also erases what a restore or a move has replaced, but never data in use.")
        @OptionGroup var claim: Claim
        @OptionGroup var consent: ConsentOptions
        @OptionGroup(title: ClusterOptions.title) var cluster: APIOptions

        func run() async throws {
            try await claim.volume().erase(try cluster.target(changes: true), consent: consent.value)
        }
    }
}
