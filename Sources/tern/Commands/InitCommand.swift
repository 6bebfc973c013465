// `tern init`: makes this machine the first master of a new cluster, and prints the join commands for the other
// machines. The cluster starts with one master, so no machines have to be started together. On an existing master, it
// prints new join commands and keeps the cluster.
import API
import APIClient
import ArgumentParser
import Glibc
import Master
import NetPKI
import Operations
import Worker

struct InitCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "init",
        abstract: "Make this machine the first master of a cluster, and print how others join.",
        discussion: """
            Repeat it on a master for new commands: those of masters are valid for 2 hours, those of workers for 24. \
            Flags of 'tern master' may follow after '--', as '-- --cluster-cidr 10.32.0.0/16'; other machines are \
            given those that they must share.
            """)
    @Option(help: "This master's name. [default: the machine's]") var name: String?
    @Option(help: "The address by which the other machines reach this one. [default: the machine's]")
    var advertiseAddress: String?
    @Option(help: "Addresses of further masters, 10.0.0.2,10.0.0.3: each gets a command of its own.")
    var masters: String?
    @Flag(help: "Also run a worker on this machine, for pods that tolerate masters.") var worker = false
    @Option(parsing: .unconditional, help: "With --worker: flags of 'tern worker', space-separated.")
    var workerOptions = ""
    @OptionGroup var names: ControlPlaneArguments
    @OptionGroup var machine: MachineServices
    @Argument(parsing: .postTerminator, help: "Flags of 'tern master'.") var masterFlags: [String] = []

    private static let readySecondsMax = 60
    private var identity: String { "\(machine.dataDir)/pki" }

    func run() async throws {
        try requireRoot("to set up a master")
        if worker { try machine.requireWorkerNeeds() }
        let others = try (masters ?? "").split(separator: ",").map { try MachineAddress.resolve(String($0)) }
        var settings: ServiceFlags
        var isRunning = false
        var seconds = Self.readySecondsMax
        if let present = try machine.settings(.master) {
            settings = try repeated(present)
            if settings != present {
                try machine.write(settings)
                isRunning = try machine.run(.master)
                if !isRunning { seconds = 0 }
            } else if try MasterMove(settings, identity: identity) != nil {
                // Restarts the service, because an interrupted `tern init` may have left it running with the old
                // address.
                isRunning = try machine.run(.master)
            } else {
                // Starts the service if necessary, because an interrupted `tern init` may not have got that far.
                isRunning = try machine.runUnlessActive(.master, besides: ["tern-backup.timer"])
            }
        } else {
            settings = try found()
            isRunning = try machine.run(.master, besides: ["tern-backup.timer"])
            // Without systemd the service does not run yet: the command prints how to start it, and does not wait.
            if !isRunning { seconds = 0 }
        }
        let port = settings["--secure-port"] ?? "6443"
        let address = "\((settings["--advertise-address"] ?? "127.0.0.1").bracketed):\(port)"
        let move = try MasterMove(settings, identity: identity)
        if seconds > 0, let move {
            // Updates the cluster's member list last. Until then, a repeated command still detects the move and redoes
            // all steps.
            try machine.writeKubeconfig(server: "https://\(address)", isRenewed: true)
            try move.takeWorker(machine)
            try await move.run()
        }
        let access = try ClusterAccess(identity: identity, servers: [address]).open()
        guard try await access.becomesReady(seconds: seconds) else {
            await access.client.shutdown()
            return try explain(isRunning: isRunning)
        }
        if settings["--initial-cluster-state"] != "existing" {
            // From now on a master without data joins the existing cluster and never founds another one.
            settings["--initial-cluster-state"] = "existing"
            try machine.write(settings)
        }
        try await Administrator.admit(access.client)
        if names.areGiven { try await access.keep(try names.applied(to: try await access.controlPlaneNames())) }
        try machine.writeKubeconfig(server: "https://\(address)")
        if worker, let name = settings["--name"], let own = settings["--advertise-address"] {
            try await machine.addWorker(beside: name, address: own, access, options: workerOptions)
        }
        try await printCommands(access, others)
        MachineFirewall.printPortCommand(settings)
        move?.printWorkerUpdate(address)
        await access.client.shutdown()
    }

    private func explain(isRunning: Bool) throws {
        guard !isRunning else {
            throw CommandFailure(
                "the master is not ready; repeat 'tern init\(names.words)' when it is:\n"
                    + machine.lastWords(.master)
            )
        }
        say(
            "This machine is set up. Start the master as root, then repeat 'tern init\(names.words)' for the other "
                + "machines' commands:"
        )
        say("  " + machine.command(.master))
    }

    /// Returns the settings for a repeated `tern init`. Throws if the flags contradict the existing settings; only the
    /// address may change.
    private func repeated(_ present: ServiceFlags) throws -> ServiceFlags {
        if let name, let known = present["--name"], name != known {
            throw CommandFailure("this machine is a master already, with --name \(known)")
        }
        guard present.contains(masterFlags) else {
            throw CommandFailure("this machine is a master already: change \(machine.file(.master)) and restart it")
        }
        guard let advertiseAddress, let known = present["--advertise-address"] else { return present }
        let address = try MachineAddress.resolve(advertiseAddress)
        // Also checks the address in `--initial-cluster`, because an operator may have edited only
        // `--advertise-address`.
        let member = InitialMember.host(of: present) ?? address
        if address == known, try member == address || MachineAddress.isHere(member) { return present }
        guard try MachineAddress.isHere(address) else {
            throw CommandFailure(
                "this machine is a master with --advertise-address \(known), and has no address \(address)")
        }
        return try moved(present, to: address)
    }

    private func moved(_ present: ServiceFlags, to address: String) throws -> ServiceFlags {
        var settings = present
        settings["--advertise-address"] = address
        let members = (InitialMember.parse(settings["--initial-cluster"] ?? "") ?? []).map { member in
            let host = member.name == settings["--name"] ? address : member.host
            return "\(member.name)=https://\(host.bracketed):\(member.port)"
        }
        settings["--initial-cluster"] = members.joined(separator: ",")
        // Moves `--bind-address` too, because the master could not bind to the old address.
        if let known = present["--advertise-address"], present["--bind-address"] == known {
            settings["--bind-address"] = address
        }
        guard settings["--advertise-address"] == address else {
            throw CommandFailure(
                "\(machine.file(.master)) names another address in TERN_MASTER_OPTIONS: change it there")
        }
        return settings
    }

    /// Creates the CAs, keys and service settings for the first master of a new cluster.
    private func found() throws -> ServiceFlags {
        guard !Files.exists("\(machine.dataDir)/store/state.sqlite") else {
            throw CommandFailure("\(machine.dataDir) has the data of a master already")
        }
        guard try machine.settings(.worker) == nil else {
            throw CommandFailure(
                "this machine is a worker of a cluster, and 'tern init' founds another one. To make it a master of its "
                    + "cluster, run 'tern token create --join master' on a master, and the printed command here")
        }
        let name = try MachineAddress.name(name)
        // Picks an address of the same IP family as the first Service CIDR.
        let range = ServiceFlags(.master, flags: masterFlags)["--service-cluster-ip-range"] ?? ""
        let family = CIDR.list(range)?.first?.family ?? .v4
        let address = try MachineAddress.resolve(advertiseAddress, family: family)
        let cluster = "\(name)=https://\(address.bracketed):2380"
        let settings = ServiceFlags(
            .master,
            flags: [
                "--name", name, "--data-dir", machine.dataDir, "--advertise-address", address, "--initial-cluster",
                cluster
            ] + PodLimitArguments.ofNewClusters + masterFlags)
        // Parses the flags now, so that invalid ones fail before anything is written.
        _ = try MasterCommand.parse(settings.flags)
        try Files.makeDirectory(machine.dataDir, mode: 0o700)
        try Files.makeDirectory(identity, mode: 0o700)
        _ = try ClusterIdentity(directory: identity)
        try machine.write(settings)
        return settings
    }

    private func printCommands(_ access: ClusterAccess.Access, _ others: [String]) async throws {
        say("The master is ready. kubectl: export KUBECONFIG=\(machine.configDir)/kubeconfig")
        say("")
        say("Run as root on each further master, within 2 hours; three masters survive the loss of one:")
        for address in others.isEmpty ? [""] : others {
            let command = try await access.joinCommand(
                .master, identity: identity, seconds: MasterTicket.secondsDefault, description: "tern init: master")
            say("  " + command + (address.isEmpty ? "" : " --advertise-address \(address)"))
        }
        say("")
        let command = try await access.joinCommand(
            .worker, identity: nil, seconds: 86_400, description: "tern init: workers")
        say("Run as root on each worker, within 24 hours:\n  " + command)
    }
}
