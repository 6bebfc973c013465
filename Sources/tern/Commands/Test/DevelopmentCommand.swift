// `tern dev`, with `up` and `down`: the development cluster of this directory.
import ArgumentParser
import Daemons
import DevCluster
import Glibc
import Program
import System

struct DevelopmentCommand: ParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "dev", abstract: "Start a cluster on this machine, and break its hosts.",
        discussion: "The word 'dev' may be left out: 'tern kill m1' is 'tern dev kill m1'.",
        subcommands: [
            UpCommand.self, DownCommand.self, KillCommand.self, StartCommand.self, RestartCommand.self,
            PauseCommand.self,
            ResumeCommand.self, IsolateCommand.self, HealCommand.self, HostCommand.self, HoldCommand.self,
            WireCommand.self
        ])
}

struct UpCommand: AsyncParsableCommand, ActingCommand {
    static let configuration = CommandConfiguration(
        commandName: "up",
        abstract: "Start (or repair) a cluster on this machine, by default three masters and two workers.",
        discussion: """
            The cluster belongs to the current directory, where its files are in .tern. Inside a clone of the \
            repository 'make up' builds the program first. Missing packages are installed with apt-get. Where namespaces \
            cannot be made, as without root or in an ordinary container, only the masters start, on loopback.
            """)
    @Option(help: "The number of masters of a new cluster, from 1 to 7. [default: 3]")
    var masters: Int?
    @Option(help: "The number of workers, up to 20; it can grow later. [default: as before, initially 2]")
    var workers: Int?
    @Flag(help: "Start a new cluster on loopback, without workers, even where namespaces can be made.")
    var loopback: Bool = false
    @Option(help: "How long to wait until the API answers and the nodes are ready: 2m, or seconds.")
    var timeout = TimeLength(seconds: 120)
    @Option(
        help: "The cluster's address families, the primary one first: IPv4, IPv6 or both. [default: as before, or IPv4]"
    )
    var ipFamilies: String?
    @Flag(
        inversion: .prefixedNo,
        help: "Also register masters as nodes, with the master taint. [default: as before, initially false]")
    var masterWorkers: Bool?
    @Option(
        parsing: .unconditional, help: "Flags of 'tern worker' for the workers, space-separated. [default: as before]")
    var workerOptions: String?

    func run() async throws {
        var start = ClusterStart(timeoutSeconds: timeout.seconds, check: .flagsOfServices)
        (start.masters, start.workers, start.loopback, start.ipFamilies) = (masters, workers, loopback, ipFamilies)
        (start.masterWorkers, start.workerOptions) = (masterWorkers, workerOptions)
        try await start.run()
    }
}

struct DownCommand: DestroyingCommand {
    static let configuration = CommandConfiguration(
        commandName: "down", abstract: "Stop the development cluster and keep its data.")
    @Flag(help: "Delete its data and files too, as `make down` does.") var remove = false
    @OptionGroup var consent: ConsentOptions

    func run() async throws {
        let cluster = Cluster(layout: try Layout.current())
        // Root may end anybody's cluster.
        if geteuid() != 0, Files.exists(cluster.layout.root) { try cluster.layout.requireRights("to stop hosts") }
        if consent.dryRun || (remove && Files.exists(cluster.layout.root)) {
            try consent.value.obtain(
                "The development cluster in \(cluster.layout.baseDirectory) stops"
                    + (remove ? ", and all its data is deleted." : "."))
        }
        if remove { try cluster.remove() } else { try cluster.down() }
    }
}
