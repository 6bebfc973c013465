// Commands that kill, freeze and isolate hosts of the development cluster, to try its behaviour under faults.
import ArgumentParser
import DevCluster
import Program

/// A host named on the command line. A host is a set of Linux namespaces that acts as one machine of the cluster.
struct HostArgument: ParsableArguments {
    @Argument(help: "A host: m1, m2, m3, w1, w2, or leader.")
    var name: String

    func process() throws -> HostProcess { try Layout.current().process(of: name) }
}

struct KillCommand: ActingCommand {
    static let configuration = CommandConfiguration(
        commandName: "kill",
        abstract: "Kill every process of a host with SIGKILL; `tern start` brings it back with its data.")
    @OptionGroup var host: HostArgument
    @Flag(
        help: """
            Simulate a power cut. The host stops answering, and loses its unsynced data and Tern's nftables rules and \
            tunnel devices.
            """)
    var power = false

    func run() throws {
        let process = try host.process()
        guard process.pid != nil else { return printLine("\(process.host.name) does not run.") }
        if power { try process.cutPower() } else { process.kill() }
    }
}

struct StartCommand: ActingCommand {
    static let configuration = CommandConfiguration(commandName: "start", abstract: "Start a host that was killed.")
    @OptionGroup var host: HostArgument

    func run() throws {
        let process = try host.process()
        try Cluster(layout: process.layout).revive(process.host)
        try process.awaitBoot()
    }
}

struct PauseCommand: ActingCommand {
    static let configuration = CommandConfiguration(commandName: "pause", abstract: "Freeze every process of a host.")
    @OptionGroup var host: HostArgument

    func run() throws { try host.process().setFrozen(true) }
}

struct ResumeCommand: ActingCommand {
    static let configuration = CommandConfiguration(commandName: "resume", abstract: "Resume a paused host.")
    @OptionGroup var host: HostArgument

    func run() throws { try host.process().resume() }
}

struct IsolateCommand: ActingCommand {
    static let configuration = CommandConfiguration(commandName: "isolate", abstract: "Cut a host off the network.")
    @OptionGroup var host: HostArgument

    func run() throws { try host.process().setPlugged(false) }
}

struct HealCommand: ActingCommand {
    static let configuration = CommandConfiguration(
        commandName: "heal", abstract: "End every fault, and reconnect, resume and start every host.")

    func run() throws {
        let layout = try Layout.current()
        try layout.requireRights("to act on hosts")
        try Cluster(layout: layout).repair()
    }
}

struct HostCommand: ServingCommand {
    static let configuration = CommandConfiguration(
        commandName: "host", abstract: "Run a command inside a host of the development cluster: tern host w1 -- ip addr"
    )
    @OptionGroup var host: HostArgument
    @Argument(parsing: .captureForPassthrough, help: "The command and its arguments.")
    var command: [String] = []

    func run() throws {
        let arguments = command.first == "--" ? Array(command.dropFirst()) : command
        try host.process().execute(arguments.isEmpty ? ["sh"] : arguments)
    }
}
