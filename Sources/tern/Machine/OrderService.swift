// Carries out the verified orders of a master or worker. Orders come from `tern remove` on a master.
import API
import ArgumentParser
import Operations
import Recovery
import Worker

struct OrderService: Sendable {
    let role: ServiceFlags.Role
    let name: String
    let dataDirectory: String
    /// The file with the cluster's CAs.
    let authorityFile: String
    /// Read at the start, because the kernel's name for it changes when a package replaces the file.
    let program: String = executablePath()

    func perform(_ order: MachineOrder) throws -> JSON {
        switch order.kind {
        case .checkErasure: _ = try erasableMachine()
        case .erase: try erase(try erasableMachine())
        }
        return [:]
    }

    private func erasableMachine() throws -> MachineServices {
        let machine: MachineServices = try MachineServices.parse([])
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
