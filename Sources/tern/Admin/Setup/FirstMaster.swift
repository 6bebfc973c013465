// Makes this machine the first master of a new cluster, and prints the join commands for the other
// machines. The cluster starts with one master, so no machines have to be started together. On an existing master, it
// prints new join commands and keeps the cluster.
import API
import APIClient
import Identity
import Machine
import NetPKI
import Operations
import Program
import System

package struct FirstMaster {
    private static let readyTimeoutSeconds = 60

    /// nil: the machine's own.
    package var name: String?
    package var advertiseAddress: String?
    /// The addresses of further masters, each of which gets its own join command.
    package var masters: [String] = []
    /// The flags of a worker on this machine, separated by spaces; nil for no worker.
    package var workerOptions: String?
    package var names: NameChange = NameChange()
    package var masterFlags: [String] = []
    /// With a secret, the other machines join by it, and no commands are printed.
    var secret: ClusterSecret?
    /// The number of masters that are listed with the secret, this one included.
    var listedCount: Int = 1
    private let machine: MachineServices
    private let check: ServiceCheck
    /// The directory with the cluster's CAs and keys.
    private let identity: String

    package init(_ machine: MachineServices, check: ServiceCheck) throws {
        try requireRoot("to set up a master")
        (self.machine, self.check, identity) = (machine, check, try machine.identity())
    }

    package func run() async throws -> CommandReport {
        try machine.requireNoDeparture()
        if let workerOptions {
            try WorkerPrerequisites.require()
            try WorkerPrerequisites.requireOwn(
                try advertiseAddress ?? machine.settings(.master)?["--advertise-address"],
                flags: workerOptions.split(separator: " ").map(String.init))
        }
        let otherMasters = try masters.map { try MachineAddress.resolve($0) }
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
        let connection = try ClusterConnection(identity: identity, servers: [address])
        guard try await connection.waitUntilReady(seconds: waitSeconds) else {
            try reportNotReady(isRunning: isRunning)
            return CommandReport("", ["isReady": false, "startCommand": .string(machine.manualStartCommand(.master))])
        }
        if settings["--initial-cluster-state"] != "existing" {
            // From now on a master without data joins the existing cluster and never founds another one.
            settings["--initial-cluster-state"] = "existing"
            try machine.write(settings)
        }
        try await Administrator.ensureRoleBinding(connection.client)
        try await applyNames(connection, ownServer: "https://\(address)", port: port)
        if let workerOptions, let name = settings["--name"], let ownAddress = settings["--advertise-address"] {
            try await machine.addWorker(
                beside: name, address: ownAddress, connection, options: workerOptions, check: check)
        }
        let tree = try await invite(connection, otherMasters)
        MachineFirewall.printPortCommand(settings)
        addressChange?.printWorkerUpdate(address)
        return CommandReport("", tree)
    }

    /// Stores the names of the masters, and points this machine's kubeconfig at the shared address if there is one.
    private func applyNames(_ connection: ClusterConnection, ownServer: String, port: String) async throws {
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
            throw CommandFailure("the virtual IP \(newAddress) does not work, so the change was undone")
        }
        // Without the flag, a server that the operator has chosen stays.
        let kubeconfig: String = try SavedText.read("\(machine.configDir)/kubeconfig")
        let isUnedited: Bool = kubeconfig.contains("server: \(ownServer)")
        let isOutdated: Bool = wanted.formerAddresses.contains {
            kubeconfig.contains("server: https://\($0.description.bracketed):\(port)")
        }
        guard (sharedServer != nil && isUnedited) || isOutdated || names.apiAddress != nil else { return }
        try machine.redirectKubeconfig(to: sharedServer ?? ownServer)
        guard sharedServer != nil || wanted.sharedAddress == nil else {
            throw CommandFailure("the virtual IP does not work")
        }
    }

    /// Throws if the service was started and is not ready. If it was not started, prints how to start it by hand.
    private func reportNotReady(isRunning: Bool) throws {
        let command: String = secret == nil ? "'tern init\(names.shellArguments)'" : "this command"
        guard !isRunning else {
            throw CommandFailure("the master is not ready; repeat \(command) when it is:\n" + machine.logTail(.master))
        }
        let purpose: String = secret == nil ? "for the other machines' commands" : "to let the other machines in"
        printLine("This machine is set up. Start the master as root, then repeat \(command) \(purpose):")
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

    /// The refusal for a machine whose settings are gone, as after a purge of the package. It names the ways on.
    func dataWithoutSettings() throws -> CommandFailure {
        let own = try machine.recordedName() ?? MachineAddress.name(name)
        return CommandFailure(
            """
            \(machine.dataDir) has the data of a master already, but its settings are gone. Choose one:
              to bring back its cluster: tern restore \(MachineHealth.newestBackup ?? "BACKUP")
              if other masters still run: the command of 'tern token create --join master' there, with --replace
              to erase the data and begin anew: tern remove \(own) --local
            """)
    }

    /// Creates the CAs, keys and service settings for the first master of a new cluster.
    private func createFirstMaster() throws -> ServiceFlags {
        guard !Files.exists("\(machine.dataDir)/store/state.sqlite") else {
            throw try dataWithoutSettings()
        }
        guard try machine.settings(.worker) == nil else {
            throw CommandFailure(
                "this machine is a worker of a cluster, and 'tern init' founds another one. To make it a master of its "
                    + "cluster, run 'tern token create --join master' on a master, and the printed command here")
        }
        let name = try MachineAddress.name(name)
        let address = try MachineAddress.resolve(advertiseAddress, family: Self.family(masterFlags))
        let settings = Self.settings(name: name, address: address, dataDirectory: machine.dataDir, flags: masterFlags)
        // Parses the flags now, so that invalid ones fail before anything is written.
        try check.require(.master, settings.flags)
        try MachineAddress.requireSeparateRanges(settings)
        try Files.makeDirectory(machine.dataDir, mode: 0o700)
        try Files.makeDirectory(identity, mode: 0o700)
        try HardwareReport.disk(machine.dataDir)
        _ = try ClusterIdentity(directory: identity)
        try ConfigFolder(dataDirectory: machine.dataDir).install(MachineConfig())
        try machine.write(settings)
        return settings
    }

    /// The IP family of the masters' addresses, which is that of the first Service CIDR.
    static func family(_ flags: [String]) -> IPFamily {
        CIDR.list(ServiceFlags(.master, flags: flags)["--service-cluster-ip-range"] ?? "")?.first?.family ?? .v4
    }

    static func settings(name: String, address: String, dataDirectory: String, flags: [String]) -> ServiceFlags {
        ServiceFlags(
            .master,
            flags: [
                "--name", name, "--data-dir", dataDirectory, "--advertise-address", address, "--initial-cluster",
                "\(name)=https://\(address.bracketed):2380", "--node-return-days", "30", "--shield-pods"
            ] + ServiceFlags.podLimitsOfNewCluster + flags)
    }

    /// Lets the other machines in: by the secret, or by commands that it prints.
    private func invite(_ connection: ClusterConnection, _ otherMasters: [String]) async throws -> JSON {
        var masterCommands: [String] = []
        printLine("The master is ready. kubectl: export KUBECONFIG=\(machine.configDir)/kubeconfig")
        if let secret {
            try await connection.accept(secret, masterCount: listedCount, identity: identity)
            printLine(
                "The secret ends when all listed masters have joined, or in 2 hours. The workers' ends in 24 hours.")
            return ["isReady": true]
        }
        printLine("")
        printLine("Run as root on each further master, within 2 hours; three masters survive the loss of one:")
        // Without `--masters`, prints one command that names no address.
        for address in otherMasters.isEmpty ? [""] : otherMasters {
            let command = try await connection.joinCommand(
                .master, identity: identity, seconds: MasterTicket.secondsDefault, description: "tern init: master")
            masterCommands.append(command + (address.isEmpty ? "" : " --advertise-address \(address)"))
        }
        printLine(masterCommands.map { "  \($0)\n" }.joined())
        let command = try await connection.joinCommand(
            .worker, identity: nil, seconds: BootstrapTokenSecret.workerSeconds, description: "tern init: workers")
        printLine("Run as root on each worker, within 24 hours:\n  " + command)
        return [
            "isReady": true, "kubeconfig": .string("\(machine.configDir)/kubeconfig"),
            "masterCommands": JSON(strings: masterCommands), "workerCommand": .string(command)
        ]
    }
}
