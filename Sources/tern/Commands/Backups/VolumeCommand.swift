// `tern volume`: gives up the data of a claim that is lost or deleted.
import Admin
import ArgumentParser
import Program

struct VolumeCommand: ParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "volume", abstract: "Accept the loss of a claim's data, or erase the data of a deleted claim.",
        subcommands: [AcceptLoss.self, Erase.self])

    struct Claim: ParsableArguments {
        @Argument(help: "The PersistentVolumeClaim, as NAMESPACE/CLAIM.") var claim: String

        func validate() throws { _ = try volume() }

        func volume() throws -> ClaimVolume {
            guard let volume = ClaimVolume(claim) else {
                throw ValidationError("name the claim as NAMESPACE/CLAIM, such as shop/data, not '\(claim)'")
            }
            return volume
        }
    }

    struct AcceptLoss: DestroyingCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            abstract: "Let the pods of a claim whose data is lost start with an empty volume.",
            discussion: """
                It counts once, for the loss that 'tern doctor' shows now. If the volume's node has left the cluster, \
                the claim is created again, so that its pod can start on another node.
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
            abstract: "Erase the volume of a deleted claim now, which its node would keep for a day.",
            discussion: "It never touches the volume of a claim that exists.")
        @OptionGroup var claim: Claim
        @OptionGroup var consent: ConsentOptions
        @OptionGroup(title: ClusterOptions.title) var cluster: APIOptions

        func run() async throws {
            try await claim.volume().erase(try cluster.target(changes: true), consent: consent.value)
        }
    }
}
