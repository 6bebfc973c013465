// `tern init`: makes this machine the first master of a cluster, and prints the join commands.
import Admin
import ArgumentParser
import Daemons
import Program

struct InitCommand: ReportingCommand, PassesFlags {
    static let configuration = CommandConfiguration(
        commandName: "init",
        abstract: "Make this machine the first master of a cluster, and print how others join.",
        discussion: """
            Run it again on a master to print new join commands, valid for 2 hours for masters and 24 hours for \
            workers. Flags of 'tern master' may follow after '--', for example '-- --cluster-cidr 10.32.0.0/16'; flags \
            that must match across the cluster are passed to joining machines.
            """)
    @Option(help: "This master's name. [default: the machine's]") var name: String?
    @Option(help: "The address by which the other machines reach this one. [default: the machine's]")
    var advertiseAddress: String?
    @Option(help: "Addresses of further masters, 10.0.0.2,10.0.0.3: each gets its own join command.")
    var masters: String?
    @Flag(help: "Also run a worker on this machine, for pods that tolerate the masters' taint.") var worker = false
    @Option(parsing: .unconditional, help: "With --worker: flags of 'tern worker', space-separated.")
    var workerOptions = ""
    @OptionGroup var names: ControlPlaneArguments
    @OptionGroup var machine: MachineOptions
    @Argument(parsing: .postTerminator, help: "Flags of 'tern master'.") var masterFlags: [String] = []
    @Option(name: .output, help: .form) var form: CommandReport.Form = .text

    static let passedFlags: String = "tern master"

    func validate() throws {
        guard worker || workerOptions.isEmpty else { throw ValidationError("--worker-options needs --worker") }
    }

    func report() async throws -> CommandReport {
        var master = try FirstMaster(machine.services, check: .flagsOfServices)
        (master.name, master.advertiseAddress, master.names) = (name, advertiseAddress, names.change)
        master.masters = (masters ?? "").split(separator: ",").map(String.init)
        (master.workerOptions, master.masterFlags) = (worker ? workerOptions : nil, masterFlags)
        return try await master.run()
    }
}
