// The last part of `tern remove`, on the machine that leaves: it stops everything and deletes Tern's files. It never
// deletes the data of a volume, a backup, or a file that the operator has made.
import API
import Glibc
import Machine
import Operations
import Program
import System

extension MachineRemoval {
    /// The pods' tokens and Secrets are below it.
    private static let podsDirectory: String = "/var/lib/kubelet/pods"
    private static let roles: [ServiceFlags.Role] = [.master, .worker]

    static func requireSystemd() throws {
        guard MachineServices.hasSystemd else { throw CommandFailure("a machine without systemd cannot erase itself") }
    }

    /// Erases only this stopped machine, and does not ask its cluster.
    package func eraseStopped(_ machine: MachineServices) throws {
        try requireRoot("to remove a machine")
        try Self.requireSystemd()
        let begun: Departure? = try Departure(in: machine.configDir)
        let names: [String] =
            try begun.map { [$0.name] } ?? Self.roles.compactMap { try machine.settings($0)?["--name"] }
        guard try !names.isEmpty || !Departure.Folder.data.paths(in: machine.dataDir).isEmpty else {
            return printLine("This machine has neither settings nor data of a master or worker.")
        }
        // A purge of the package leaves the data without settings.
        let own: String = try names.first ?? machine.recordedName() ?? name
        guard own.lowercased() == name.lowercased() else {
            throw CommandFailure("nothing was changed: this machine is \(own), not \(name)")
        }
        for role in Self.roles where try machine.state(role) == "active" {
            throw CommandFailure(
                "nothing was changed: \(MachineServices.unit(role)) runs. If no cluster needs it, run 'tern stop' first"
            )
        }
        let departure = Departure(name: name.lowercased(), dataDirectory: begun?.dataDirectory ?? machine.dataDir)
        try consent.obtain(try erasureNotice(departure, machine))
        try departure.write(in: machine.configDir)
        try erase(departure, machine)
    }

    func erasureNotice(_ departure: Departure, _ machine: MachineServices) throws -> String {
        "This erases for good:" + (try paths(departure, machine)).map { "\n  \($0)" }.joined()
    }

    func stopServices(_ machine: MachineServices) throws {
        let units: [String] = ["tern-backup.timer", "tern-reboot.timer"] + Self.roles.map(MachineServices.unit)
        try Subprocess.run(["systemctl", "disable", "--quiet", "--now"] + units)
        try Subprocess.run(["systemctl", "stop", "tern-backup.service", "tern-address.path", "tern-address.service"])
        try machine.stopEverything()
    }

    func erase(_ departure: Departure, _ machine: MachineServices, isStopped: Bool = false) throws {
        if !isStopped { try stopServices(machine) }
        let foreign: [String] = try foreignPaths(machine)
        if try hasWorker(departure, machine) {
            for path in try Files.mountPoints(below: Self.podsDirectory).reversed() { try Files.unmount(path) }
        }
        for path in try paths(departure, machine) {
            try Departure.erase(path)
            printLine("erased \(path)")
        }
        // The deletions must outlast a power cut before the record goes.
        try Subprocess.run(
            ["sync", "-f"] + [departure.dataDirectory, "/"].filter(Files.exists))
        try Files.remove(Departure.file(in: machine.configDir), isDurable: true)
        let others: [String] = [
            machine.configDir, departure.dataDirectory, MachineHealth.backupDirectory, LocalStorage.directory
        ]
        .flatMap { folder in Files.names(in: folder).map { "\(folder)/\($0)" } }
        for path in Set(others + foreign).filter(Files.exists).sorted() { printLine("kept \(path)") }
        if !Files.names(in: MachineHealth.backupDirectory).isEmpty {
            printLine("The backups hold the cluster's keys. Move them before you give this machine away.")
        }
        printLine("\(name) is erased. It can join a cluster again.")
    }

    private func hasWorker(_ departure: Departure, _ machine: MachineServices) throws -> Bool {
        try machine.settings(.worker) != nil || Files.exists("\(departure.dataDirectory)/worker")
    }

    /// The settings come last, because they tell a repeated command that the pods' directory is Tern's.
    private func paths(_ departure: Departure, _ machine: MachineServices) throws -> [String] {
        let pods: [String] = try !hasWorker(departure, machine) ? [] : [Self.podsDirectory].filter(Files.exists)
        return try [MasterRestore.rehearsalDirectory].filter(Files.exists)
            + Departure.Folder.data.paths(in: departure.dataDirectory) + pods + KubeadmMachine.adoptionFiles
            + Departure.Folder.settings.paths(in: machine.configDir)
    }

    /// Places that Tern does not own, and that may hold credentials.
    private func foreignPaths(_ machine: MachineServices) throws -> [String] {
        let named: [String] = try Self.roles.compactMap(machine.settings).flatMap { settings in
            SettingsFiles.named(by: settings.arguments) + [settings["--pki-dir"]].compactMap(\.self)
        }
        return named + [KubeadmMachine.defaultDirectory]
    }
}
