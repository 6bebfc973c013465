// `tern dashboard`: serves the masters' dashboard to browsers on this machine, with the kubeconfig's credentials.
import Admin
import ArgumentParser
import Program

struct DashboardCommand: AsyncParsableCommand, ServingCommand {
    static let configuration = CommandConfiguration(
        commandName: "dashboard", abstract: "Show the cluster in a browser: prints a URL, and serves it until Ctrl-C.",
        discussion: """
            The page shows the health status, the machines and the impact of losing each, and also pods, logs, history \
            and events. It only reads, as the user of the kubeconfig. The URL contains a key, which gives anyone the \
            same read access. From another machine: ssh -L 8765:127.0.0.1:8765 HOST.
            """)
    @Option(help: "The port on 127.0.0.1; 0: a free one. [default: 8765, or a free one when it is taken]")
    var port: Int?
    @OptionGroup(title: ClusterOptions.title) var cluster: KubeconfigOptions

    func run() async throws {
        Signals.installHandlers(exitsImmediately: true)
        try await cluster.target().serveDashboard(port: port)
    }
}
