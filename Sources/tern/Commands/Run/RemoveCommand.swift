// `tern remove`: takes a machine out of its cluster, and erases its credentials.
import Admin
import ArgumentParser
import Program

struct RemoveCommand: DestroyingCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "remove", abstract: "Take a machine out of the cluster, and erase its keys and data.",
        discussion: """
            For a master, run it on that master. For a worker or a lost machine, run it on any master. The pods move \
            away first. Volumes and backups stay on the machine. You can repeat an interrupted command.
            """)
    @Argument(help: "The name of the master or node.") var name: String
    @Flag(help: "Remove a machine that is permanently down, without erasing it.") var lost: Bool = false
    @Flag(help: "Only erase this stopped machine, without contacting its cluster.") var local: Bool = false
    @Flag(help: "Go on although the node has local volumes, or pods that must not be evicted.")
    var acceptDataLoss: Bool = false
    @Option(help: "How long the pods may take to leave.") var timeout: TimeLength = TimeLength(seconds: 300)
    @OptionGroup var consent: ConsentOptions
    @OptionGroup(title: ClusterOptions.title) var cluster: ClusterOptions

    func validate() throws {
        guard !lost || !local else { throw ValidationError("--lost and --local exclude each other") }
        guard !local || (cluster.identity.pkiDir == nil && cluster.server == nil) else {
            throw ValidationError("--local asks no cluster, so it takes neither --pki-dir nor --server")
        }
        guard (1...86_400).contains(timeout.seconds) else { throw ValidationError("--timeout must be from 1s to 24h") }
    }

    func run() async throws {
        var removal = MachineRemoval(name, cluster.request(changes: true), consent: consent.value)
        (removal.acceptDataLoss, removal.timeoutSeconds) = (acceptDataLoss, timeout.seconds)
        if local {
            try removal.eraseStopped(cluster.identity.machine.services)
        } else {
            try await removal.run(isLost: lost)
        }
    }
}
