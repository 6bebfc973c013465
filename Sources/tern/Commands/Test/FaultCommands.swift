// Commands that kill, freeze and isolate hosts of the development cluster, to try its behaviour under faults.
import ArgumentParser
import Glibc

/// A host named on the command line. A host is a set of Linux namespaces that acts as one machine of the cluster.
struct HostArgument: ParsableArguments {
    @Argument(help: "A host: m1, m2, m3, w1, w2.")
    var name: String

    func process() throws -> HostProcess {
        let layout = try Layout.current()
        try layout.requireRights("to act on a host")
        guard let host = layout.host(name) else {
            throw CommandFailure("no host '\(name)'; hosts: \(layout.hosts.map(\.name).joined(separator: " "))")
        }
        return HostProcess(layout: layout, host: host)
    }
}

struct KillCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "kill",
        abstract: "Kill every process of a host with SIGKILL; `tern start` brings it back with its data.")
    @OptionGroup var host: HostArgument
    @Flag(help: "As in a power cut: its peers see silence, and it loses unsynced data, rules and devices.")
    var power = false

    func run() throws {
        let process = try host.process()
        guard process.pid != nil else { throw CommandFailure("\(process.host.name) does not run") }
        if power { try process.cutPower() } else { process.kill() }
    }
}

struct StartCommand: ParsableCommand {
    static let configuration = CommandConfiguration(commandName: "start", abstract: "Start a host that was killed.")
    @OptionGroup var host: HostArgument

    func run() throws {
        let process = try host.process()
        try Switch(layout: process.layout).setPort(process.host, up: true)
        try Cluster(layout: process.layout).startHost(process.host)
    }
}

struct PauseCommand: ParsableCommand {
    static let configuration = CommandConfiguration(commandName: "pause", abstract: "Freeze every process of a host.")
    @OptionGroup var host: HostArgument

    func run() throws { try host.process().setFrozen(true) }
}

struct ResumeCommand: ParsableCommand {
    static let configuration = CommandConfiguration(commandName: "resume", abstract: "Resume a paused host.")
    @OptionGroup var host: HostArgument

    func run() throws { try host.process().setFrozen(false) }
}

struct IsolateCommand: ParsableCommand {
    static let configuration = CommandConfiguration(commandName: "isolate", abstract: "Cut a host off the network.")
    @OptionGroup var host: HostArgument

    func run() throws {
        let process = try host.process()
        try Switch(layout: process.layout).setPort(process.host, up: false)
    }
}

struct HealCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "heal", abstract: "Reconnect, resume and start every host.")

    func run() throws {
        let layout = try Layout.current()
        try layout.requireRights("to act on hosts")
        let cluster = Cluster(layout: layout)
        try cluster.heal()
        _ = try Gateway(layout: layout, binary: cluster.binary).ensureRunning()
    }
}

struct HostCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "host", abstract: "Run a command inside a host of the development cluster: tern host w1 -- ip addr"
    )
    @OptionGroup var host: HostArgument
    @Argument(parsing: .captureForPassthrough, help: "The command and its arguments.")
    var command: [String] = []

    func run() throws {
        let process = try host.process()
        try process.layout.requireNamespaces("'tern host'", instead: "your own shell reaches \(process.host.address)")
        guard let pid = process.initPid else { throw CommandFailure("\(process.host.name) does not run") }
        let arguments = command.first == "--" ? Array(command.dropFirst()) : command
        // Enters the network, mount, UTS, IPC, PID and cgroup namespaces of the host's pid 1.
        let nsenter = ["nsenter", "-t", "\(pid)", "-n", "-m", "-u", "-i", "-p", "-C", "--"]
        throw replaceProcess(with: nsenter + (arguments.isEmpty ? ["sh"] : arguments))
    }
}
