// `tern restart`: gracefully restarts `tern` on a host of the development cluster, like `systemctl restart` on a real
// machine. The host's pid 1 starts it again, with whatever binary is installed by then.
import ArgumentParser
import DevCluster
import Program

struct RestartCommand: AsyncParsableCommand, ActingCommand {
    static let configuration = CommandConfiguration(
        commandName: "restart",
        abstract: "Stop the program of a host gracefully and start it again; returns when the host is ready.",
        discussion: "Containers keep running. A replaced binary starts in its new version. A dead host is started.")
    @OptionGroup var host: HostArgument
    @Option(help: "How long to wait until the host is ready: 2m, or seconds.")
    var timeout = TimeLength(seconds: 60)

    func run() async throws {
        let process = try host.process()
        try await Cluster(layout: process.layout).restart(process.host, seconds: timeout.seconds)
    }
}
