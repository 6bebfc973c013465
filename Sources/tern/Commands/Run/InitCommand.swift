// `tern init`: makes this machine the first master of a new cluster, and prints the join commands for the other
// machines. The cluster starts with one master, so no machines have to be started together. On an existing master, it
// prints new join commands and keeps the cluster.
import API
import APIClient
import ArgumentParser
import Glibc
import Identity
import NetPKI
import Operations
import Recovery
import System

struct InitCommand: AsyncParsableCommand {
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
    @OptionGroup var machine: MachineServices
    @Argument(parsing: .postTerminator, help: "Flags of 'tern master'.") var masterFlags: [String] = []

    private static let readyTimeoutSeconds = 60
    private static let workerTokenSeconds: Int64 = 24 * 3600
    /// The directory with the cluster's CAs and keys.
    private var identity: String { "\(machine.dataDir)/pki" }

    func run() async throws {
        try requireRoot("to set up a master")
        try machine.requireNoDeparture()
        if worker { try machine.requireWorkerPrerequisites() }
        let otherMasters = try (masters ?? "").split(separator: ",").map { try MachineAddress.resolve(String($0)) }
        var settings: ServiceFlags
        // Whether systemd runs the service. If not, the operator must start the master by hand.
        var isRunning = false
        var waitSeconds = Self.readyTimeoutSeconds
        if let existing = try machine.settings(.master) {
            settings = try settingsForRepeatedInit(existing)
            try await MasterAddressChange(settings, identity: identity)?.requireNoOriginal()
            if settings != existing {
                try machine.write(settings)
                isRunning = try machine.restart(.master)
                if !isRunning { waitSeconds = 0 }
            } else if try MasterAddressChange(settings, identity: identity) != nil {
                // Restarts the service, because an interrupted `tern init` may have left it running with the old
                // address.
                isRunning = try machine.restart(.master)
            } else {
                // Starts the service if necessary, because an interrupted `tern init` may not have got that far.
                isRunning = try machine.startUnlessActive(.master, alsoStarting: ["tern-backup.timer"])
            }
        } else {
            if let shared = names.apiAddress.flatMap({ IPAddress($0) }) { try APIAddress.requireUsable(shared) }
            settings = try createFirstMaster()
            isRunning = try machine.restart(.master, alsoStarting: ["tern-backup.timer"])
            // Without systemd the service does not run yet: the command prints how to start it, and does not wait.
            if !isRunning { waitSeconds = 0 }
        }
        let port = settings["--secure-port"] ?? "6443"
        let address = "\((settings["--advertise-address"] ?? "127.0.0.1").bracketed):\(port)"
        // Not nil if the cluster still knows this master by an earlier address.
        let addressChange = try MasterAddressChange(settings, identity: identity)
        if waitSeconds > 0, let addressChange {
            // Updates the cluster's member list last. Until then, a repeated command still detects the change and
            // redoes all steps.
            try machine.writeKubeconfig(server: "https://\(address)", overwrite: true)
            try addressChange.updateWorkerSettings(machine)
            try await addressChange.run()
        }
        let connection = try ClusterAccess(identity: identity, servers: [address]).open()
        guard try await connection.waitUntilReady(seconds: waitSeconds) else {
            await connection.client.shutdown()
            return try reportNotReady(isRunning: isRunning)
        }
        if settings["--initial-cluster-state"] != "existing" {
            // From now on a master without data joins the existing cluster and never founds another one.
            settings["--initial-cluster-state"] = "existing"
            try machine.write(settings)
        }
        try await Administrator.ensureRoleBinding(connection.client)
        try await applyNames(connection, ownServer: "https://\(address)", port: port)
        if worker, let name = settings["--name"], let ownAddress = settings["--advertise-address"] {
            try await machine.addWorker(beside: name, address: ownAddress, connection, options: workerOptions)
        }
        try await printCommands(connection, otherMasters)
        MachineFirewall.printPortCommand(settings)
        addressChange?.printWorkerUpdate(address)
        await connection.client.shutdown()
    }

    /// Stores the names of the masters, and points this machine's kubeconfig at the shared address if there is one.
    private func applyNames(_ connection: ClusterAccess.Connection, ownServer: String, port: String) async throws {
        let stored: ControlPlaneNames = try await connection.controlPlaneNames()
        var wanted: ControlPlaneNames = try names.applied(to: stored, port: port)
        wanted.succeed(stored)
        let newAddress: IPAddress? = wanted.sharedAddress == stored.sharedAddress ? nil : wanted.sharedAddress
        if let newAddress { try APIAddress.requireUsable(newAddress) }
        try machine.writeKubeconfig(server: ownServer)
        if names.isAnySet { try await connection.saveControlPlaneNames(wanted) }
        let sharedServer: String? = try await APIAddress.server(wanted, port: port, identity: identity, seconds: 15)
        if let newAddress, sharedServer == nil {
            try await connection.saveControlPlaneNames(stored)
            // Waits until the earlier address is back.
            _ = try await APIAddress.server(stored, port: port, identity: identity, seconds: 15)
            throw CommandFailure("the shared address \(newAddress) does not work, so the change was undone")
        }
        // Without the flag, a server that the operator has chosen stays.
        let kubeconfig: String = try Files.text("\(machine.configDir)/kubeconfig")
        let isUnedited: Bool = kubeconfig.contains("server: \(ownServer)")
        let isOutdated: Bool = wanted.formerAddresses.contains {
            kubeconfig.contains("server: https://\($0.description.bracketed):\(port)")
        }
        guard (sharedServer != nil && isUnedited) || isOutdated || names.apiAddress != nil else { return }
        try machine.redirectKubeconfig(to: sharedServer ?? ownServer)
        guard sharedServer != nil || wanted.sharedAddress == nil else {
            throw CommandFailure("the shared address does not work")
        }
    }

    /// Throws if the service was started and is not ready. If it was not started, prints how to start it by hand.
    private func reportNotReady(isRunning: Bool) throws {
        guard !isRunning else {
            throw CommandFailure(
                "the master is not ready; repeat 'tern init\(names.shellArguments)' when it is:\n"
                    + machine.logTail(.master)
            )
        }
        printLine(
            "This machine is set up. Start the master as root, then repeat 'tern init\(names.shellArguments)' for "
                + "the other machines' commands:"
        )
        printLine("  " + machine.manualStartCommand(.master))
    }

    /// Returns the settings for a repeated `tern init`. Throws if the flags contradict the existing settings; only the
    /// address may change.
    private func settingsForRepeatedInit(_ existing: ServiceFlags) throws -> ServiceFlags {
        if let name, let current = existing["--name"], name != current {
            throw CommandFailure("this machine is a master already, with --name \(current)")
        }
        guard existing.contains(masterFlags) else {
            throw CommandFailure(
                "this machine is a master already: change \(machine.settingsFile(.master)) and restart it")
        }
        guard let advertiseAddress, let current = existing["--advertise-address"] else { return existing }
        let address = try MachineAddress.resolve(advertiseAddress)
        // Also checks the address in `--initial-cluster`, because an operator may have edited only
        // `--advertise-address`.
        let peerHost = InitialMember.host(of: existing) ?? address
        if address == current, try peerHost == address || MachineAddress.isLocal(peerHost) { return existing }
        guard try MachineAddress.isLocal(address) else {
            throw CommandFailure(
                "this machine is a master with --advertise-address \(current), and has no address \(address)")
        }
        return try changingAddress(existing, to: address)
    }

    /// Returns the settings with this master's address replaced in every flag that contains it.
    private func changingAddress(_ existing: ServiceFlags, to address: String) throws -> ServiceFlags {
        var settings = existing
        settings.moveMaster(to: address)
        let members = (InitialMember.parse(settings["--initial-cluster"] ?? "") ?? []).map { member in
            let host = member.name == settings["--name"] ? address : member.host
            return "\(member.name)=https://\(host.bracketed):\(member.port)"
        }
        settings["--initial-cluster"] = members.joined(separator: ",")
        guard settings["--advertise-address"] == address else {
            throw CommandFailure(
                "\(machine.settingsFile(.master)) names another address in TERN_MASTER_OPTIONS: change it there")
        }
        return settings
    }

    /// Creates the CAs, keys and service settings for the first master of a new cluster.
    private func createFirstMaster() throws -> ServiceFlags {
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
        let serviceRange = ServiceFlags(.master, flags: masterFlags)["--service-cluster-ip-range"] ?? ""
        let family = CIDR.list(serviceRange)?.first?.family ?? .v4
        let address = try MachineAddress.resolve(advertiseAddress, family: family)
        let initialCluster = "\(name)=https://\(address.bracketed):2380"
        let settings = ServiceFlags(
            .master,
            flags: [
                "--name", name, "--data-dir", machine.dataDir, "--advertise-address", address, "--initial-cluster",
                initialCluster
            ] + PodLimitArguments.newClusterFlags + masterFlags)
        // Parses the flags now, so that invalid ones fail before anything is written.
        try MasterCommand.refuseKubernetesFlags(settings.flags)
        _ = try MasterCommand.parse(settings.flags)
        try Files.makeDirectory(machine.dataDir, mode: 0o700)
        try Files.makeDirectory(identity, mode: 0o700)
        try HardwareReport.disk(machine.dataDir)
        _ = try ClusterIdentity(directory: identity)
        try ConfigFolder(dataDirectory: machine.dataDir).install(MachineConfig())
        try machine.write(settings)
        return settings
    }

    private func printCommands(_ connection: ClusterAccess.Connection, _ otherMasters: [String]) async throws {
        printLine("The master is ready. kubectl: export KUBECONFIG=\(machine.configDir)/kubeconfig")
        printLine("")
        printLine("Run as root on each further master, within 2 hours; three masters survive the loss of one:")
        // Without `--masters`, prints one command that names no address.
        for address in otherMasters.isEmpty ? [""] : otherMasters {
            let command = try await connection.joinCommand(
                .master, identity: identity, seconds: MasterTicket.secondsDefault, description: "tern init: master")
            printLine("  " + command + (address.isEmpty ? "" : " --advertise-address \(address)"))
        }
        printLine("")
        let command = try await connection.joinCommand(
            .worker, identity: nil, seconds: Self.workerTokenSeconds, description: "tern init: workers")
        printLine("Run as root on each worker, within 24 hours:\n  " + command)
    }
}
