// Carries out the verified orders of a master or worker. Orders come from commands on a master.
import API
import NodeHost
import NodeSetup
import Operations
import Pods
import Program
import System

package struct OrderService: Sendable {
    package let role: ServiceFlags.Role
    package let name: String
    package let dataDirectory: String
    /// The file with the cluster's CAs.
    let authorityFile: String
    /// Read at the start, because the kernel's name for it changes when a package replaces the file.
    package let program: String = executablePath()
    /// nil on a master.
    private let pauseOrders: PauseOrders?

    package init(
        role: ServiceFlags.Role, name: String, dataDirectory: String, authorityFile: String,
        pauseOrders: PauseOrders? = nil
    ) {
        self.pauseOrders = pauseOrders
        self.role = role
        self.name = name
        self.dataDirectory = dataDirectory
        self.authorityFile = authorityFile
    }

    func perform(_ order: MachineOrder) throws -> JSON {
        switch order.kind {
        case .checkErasure: _ = try erasableMachine()
        case .erase: try erase(try erasableMachine())
        case .compareConfig:
            guard MachineControl.isSupervised else { return ConfigStanding(.unmanaged).tree }
            return RunningConfig.standing(towards: try MachineConfig(order.details)).tree
        case .checkConfig: try check(try MachineConfig(order.details))
        case .tryConfig:
            try folder.propose(
                try folder.write(try MachineConfig(order.details)),
                seconds: Int(order.details["timeoutSeconds"]?.int ?? 0))
        case .reboot: try RebootSwitch.press(.reboot, as: role, program: program)
        case .powerOff: try RebootSwitch.press(.powerOff, as: role, program: program)
        case .keepPods: return try keepPods(order.details)
        case .keepConfig: try RunningConfig.keep(try MachineConfig(order.details), in: folder)
        }
        return [:]
    }

    /// The answer has `pods` while the stage is not stopped. The last stage waits for the shutdown, because the order
    /// to reboot may need the network and the API that its pods provide.
    private func keepPods(_ details: JSON) throws -> JSON {
        guard let pauseOrders else { throw Status.badRequest("a master has no pods") }
        if details["callsOff"] == true {
            pauseOrders.callOff()
            return [:]
        }
        let stage = details["stage"]?.int.map { min(ShutdownStage(rawValue: Int($0)) ?? .others, .others) }
        var answer: JSON = ["hasMoreStages": .bool(stage != .others)]
        answer["pods"] = pauseOrders.receive(upTo: stage, now: Clock.steady()).map { JSON(strings: $0) }
        return answer
    }

    private var folder: ConfigFolder { ConfigFolder(dataDirectory: dataDirectory) }

    private func check(_ config: MachineConfig) throws {
        let running: String = ProgramBuild.version.dropFirst() + (ProgramBuild.current?.packageSuffix ?? "")
        guard try Subprocess.run([program, "version", "--package"]) == running + "\n" else {
            throw Status.badRequest("a restart would change its version. Run 'tern upgrade apply' first")
        }
        let (version, own): (ConfigFolder.Version, [String]) = (try folder.write(config), RunningConfig.ownArguments)
        let result: SubprocessResult = try Subprocess.attempt(
            [program, "config", "check", "\(ClusterConfig.Scope(role))", "--"]
                + MachineConfig.commandLine(added: version.arguments(beside: own), own: own))
        try folder.discard(version)
        guard result.status == 0 else {
            throw Status.badRequest(
                result.output.trimmingPrefix("Error: ").split(separator: "\n").joined(separator: "; "))
        }
    }

    private func erasableMachine() throws -> MachineServices {
        let machine: MachineServices = MachineServices()
        guard role == .worker, MachineControl.isSupervised, try machine.settings(.master) == nil,
            try machine.settings(.worker)?["--data-dir"] == dataDirectory, dataDirectory == "\(machine.dataDir)/worker"
        else { throw Status.badRequest("it is no worker that 'tern join' has set up on a machine without a master") }
        return machine
    }

    /// The credentials go before the answer, which so confirms it. A unit of its own does the rest, because that stops
    /// this service.
    private func erase(_ machine: MachineServices) throws {
        try Departure(name: name, dataDirectory: machine.dataDir).write(in: machine.configDir)
        do {
            try Subprocess.run([
                "systemd-run", "--collect", "--unit=tern-remove", "--property=ExecStartPre=/bin/sleep 2", "--no-block",
                program, "remove", name, "--yes"
            ])
        } catch {
            try Files.remove(Departure.file(in: machine.configDir))
            throw error
        }
        try Departure.erase(NodeFiles(dataDirectory: dataDirectory).folder)
    }
}
