// This machine during `tern adopt`: its record, its working files, its master's service, and the steps that both
// directions share. Only one command at a time has it.
import API
import APIClient
import Adoption
import FoundationEssentials
import Glibc
import Machine
import NetPKI
import Operations
import Polling
import Program
import System

final class AdoptionSite {
    /// Added to the revision at each swap. Watchers list again, because the history before it counts as compacted.
    static let revisionBump: Int64 = 1_000_000
    private static let restartsMax: Int = 2
    private static let backupTimer: String = "tern-backup.timer"

    let kubeadm: KubeadmMachine
    let services: MachineServices
    let patience: Wait
    let dataDirectory: String
    private let lock: Int32
    private var clients: [ControlMachine: PlaneClient] = [:]

    var store: String { "\(dataDirectory)/store" }
    var identity: String { "\(dataDirectory)/pki" }
    /// Emptied at the start and at the end of each command.
    var scratch: String { "\(dataDirectory)/adoption.scratch" }
    /// A complete import that no master has opened yet.
    var importedStore: String { "\(dataDirectory)/store.imported" }
    var settingsFile: String { services.settingsFile(.master) }
    /// The master's settings while it must not start.
    var disabledSettingsFile: String { "\(settingsFile).disabled" }

    init(kubeadm: KubeadmMachine, services: MachineServices, patience: Wait) throws {
        (self.kubeadm, self.patience) = (kubeadm, patience)
        self.services = try services.remembering(try kubeadm.record())
        dataDirectory = self.services.dataDir
        lock = open(kubeadm.directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard lock >= 0 else { throw FileError("open", kubeadm.directory) }
        guard flock(lock, LOCK_EX | LOCK_NB) == 0 else {
            throw CommandFailure("another 'tern adopt' runs on this machine")
        }
        try Files.removeTree(scratch)
        try Files.makeDirectory(scratch, mode: 0o700)
    }

    func finish() async {
        for client in clients.values { await client.api.shutdown() }
        do { try Files.removeTree(scratch) } catch { printError("\(error)") }
        // Removes the data directory if this command has created it for nothing else.
        rmdir(dataDirectory)
        close(lock)
    }

    func client(_ machine: ControlMachine, port: Int) throws -> PlaneClient {
        let client: PlaneClient = try clients[machine] ?? PlaneClient(machine, port: port, pki: kubeadm.pki.path)
        clients[machine] = client
        return client
    }

    func record() throws -> AdoptionRecord? { try kubeadm.record() }

    func wayBack(_ record: AdoptionRecord) -> WayBack { WayBack(kubeadm: kubeadm, services: services, record: record) }

    func enter(_ phase: AdoptionRecord.Phase, _ record: inout AdoptionRecord) throws {
        record.phase = phase
        record.dataDirectory = dataDirectory
        try Files.write(Array(try JSONEncoder().encode(record)), to: kubeadm.recordFile, mode: 0o600, isDurable: true)
    }

    func removeRecord() throws { try Files.remove(kubeadm.recordFile, isDurable: true) }

    // MARK: - The roster

    /// Enters this machine as ready, and waits until it may stop. The first machine then also marks itself as stopped.
    func agree(_ direction: Roster.Direction, _ record: AdoptionRecord, digest: String) async throws {
        guard !record.others.isEmpty else { return }
        let first: PlaneClient = try client(record.first, port: record.apiPort)
        let names: String = record.others.map(\.name).joined(separator: " and ")
        try await patience.wait(until: "'tern adopt \(direction.rawValue)' also runs on \(names)") { () -> Bool? in
            // The first machine does not wait for a repeated command, and its master has no roster.
            if !record.isFirst, try await first.plane() == .tern { return true }
            try await first.changeRoster(direction) { $0.enter(record.own, digest: digest) }
            return try await first.changeRoster(direction) { roster -> Bool? in
                try Refusal.require(none: roster.disagreements(with: record))
                guard roster.awaited(by: record).isEmpty else { return nil }
                if record.isFirst { roster.stop(record.own) }
                return true
            }
        }
    }

    func announceStop(_ direction: Roster.Direction, _ record: AdoptionRecord) async throws {
        let first: PlaneClient = try client(record.first, port: record.apiPort)
        try await patience.wait(until: "\(record.first.name) knows that this machine has stopped") { () -> Bool? in
            try await first.changeRoster(direction) { $0.stop(record.own) }
            return true
        }
    }

    /// Takes this machine and the lost ones out of the roster, through its own API.
    func leaveRoster(_ direction: Roster.Direction, _ record: AdoptionRecord, lost: Set<String> = []) async throws {
        let own: PlaneClient = try client(record.own, port: record.apiPort)
        try await patience.wait(until: "the other machines know that this one stays") { () -> Bool? in
            try await own.changeRoster(direction) { roster in
                for each in record.adopted where each == record.own || lost.contains(each.name) { roster.remove(each) }
            }
            return true
        }
    }

    /// Waits until the machines that could still go back without this one vote in its store.
    func awaitFollowers(_ record: AdoptionRecord, lost: Set<String> = [], advice: String) async throws {
        let own: PlaneClient = try client(record.own, port: record.apiPort)
        for follower in record.followers ?? [] where !lost.contains(follower.name) {
            try await patience.wait(until: "\(follower.name) has joined (\(advice))") { () -> Bool? in
                try await own.members().contains { $0.peerURL == follower.peerURL && $0.votes } ? true : nil
            }
        }
    }

    // MARK: - The master

    func requireService() throws {
        guard MachineServices.hasSystemd,
            try Subprocess.attempt(["systemctl", "cat", MachineServices.unit(.master)]).status == 0
        else { throw Refusal(["systemd has no unit \(MachineServices.unit(.master)): install Tern's package"]) }
    }

    /// The flags of a master that never founds an empty cluster. `members` are its `--initial-cluster`.
    static func masterFlags(_ record: AdoptionRecord, directory: String, members: [String]) -> [String] {
        [
            "--name", record.own.name, "--data-dir", directory, "--advertise-address", record.own.address,
            "--initial-cluster", members.joined(separator: ","), "--initial-cluster-state", "existing"
        ] + record.flags
    }

    /// Makes a complete import the master's store.
    func placeImport(_ record: AdoptionRecord) throws {
        try kubeadm.pki.copyIdentity(to: identity, encryptionFile: record.encryptionFile)
        if Files.exists(importedStore) { try Files.moveDurably(importedStore, to: store) }
    }

    /// Starts the master, with the settings that it had before if there are any, and waits until it is ready.
    func startMaster(_ record: AdoptionRecord, members: [String]) async throws {
        if Files.exists(disabledSettingsFile) { try Files.moveDurably(disabledSettingsFile, to: settingsFile) }
        if !Files.exists(settingsFile) {
            let flags: [String] = Self.masterFlags(record, directory: dataDirectory, members: members)
            try services.write(ServiceFlags(.master, escaping: flags))
        }
        guard try services.startUnlessActive(.master, alsoStarting: [Self.backupTimer]) else {
            throw CommandFailure("systemd cannot start the master")
        }
        let own: PlaneClient = try client(record.own, port: record.apiPort)
        let unit: String = MachineServices.unit(.master)
        func restarts() throws -> Int {
            Int(try Subprocess.run(["systemctl", "show", "--value", "-p", "NRestarts", unit]).filter(\.isNumber)) ?? 0
        }
        let before: Int = try restarts()
        do {
            try await patience.wait(until: "Tern is ready on \(record.own.name)") { () -> Bool? in
                guard try restarts() < before + Self.restartsMax else { throw Refusal(["the master keeps exiting"]) }
                return try await own.isReady(as: .tern) ? true : nil
            }
        } catch { throw CommandFailure("\(error)\n\(services.logTail(.master))") }
    }

    /// Stops the master so that it stays stopped after a reboot: its unit does not start without the settings.
    func stopMaster() throws {
        if Files.exists(settingsFile) { try Files.moveDurably(settingsFile, to: disabledSettingsFile) }
        try Subprocess.run(["systemctl", "disable", "--quiet", "--now", MachineServices.unit(.master), Self.backupTimer]
        )
        try services.requireStoppedMaster()
    }

    /// Renames files and directories that must not be used again. Nothing is deleted.
    func setAside(_ paths: [String], before reason: String) throws {
        for path in paths {
            guard let moved = try MachineServices.moveAside(path, reason) else { continue }
            try Files.flushDirectory(Files.parent(of: path))
            printLine("\(path) is now \(moved)")
        }
    }
}

extension MachineServices {
    /// Keeps the data directory of a swap while the master's settings, which otherwise name it, are away.
    func remembering(_ record: AdoptionRecord?) throws -> MachineServices {
        guard givenDataDir == nil, let record, !Files.exists(settingsFile(.master)) else { return self }
        let file: String = "\(settingsFile(.master)).disabled"
        let disabled: ServiceFlags? = Files.exists(file) ? ServiceFlags(.master, file: try SavedText.read(file)) : nil
        var services: MachineServices = self
        services.givenDataDir = disabled?["--data-dir"] ?? record.dataDirectory
        return services
    }
}
