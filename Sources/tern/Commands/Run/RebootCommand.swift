// `tern reboot`: reboots machines one at a time.
import Admin
import ArgumentParser
import Daemons
import Program

struct RebootCommand: DestroyingCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "reboot", abstract: "Drain, reboot and uncordon machines, one at a time. Run it on a master.",
        discussion: "To reboot whatever needs it every night: systemctl enable --now tern-reboot.timer, on each master."
    )

    @Argument(help: "The names of masters and nodes.") var machines: [String] = []
    @Flag(help: "Reboot every machine, this one last.") var all: Bool = false
    @Flag(help: "Only machines with a new kernel, a new C library or the file /run/reboot-required.") var ifRequired:
        Bool = false
    @Option(help: "How long pods may take to leave and to stop, and a machine and its workloads to come back.")
    var timeout: TimeLength = TimeLength(seconds: 600)
    @Option(help: "How long to wait for the maintenance lock.") var wait: TimeLength = TimeLength(seconds: 0)
    @OptionGroup var consent: ConsentOptions
    @OptionGroup(title: ClusterOptions.title) var cluster: ClusterOptions

    func validate() throws {
        guard all == machines.isEmpty else { throw ValidationError("name the machines, or give --all") }
        guard (1...86_400).contains(timeout.seconds) else { throw ValidationError("--timeout is from 1s to 1d") }
    }

    func run() async throws {
        try await ClusterReboot(try cluster.target(changes: true), seconds: timeout.seconds)
            .run(machines, ifRequired: ifRequired, waitSeconds: wait.seconds, consent: consent.value)
    }
}
