// `tern restore`: makes this machine the only master of a new cluster with the data and the identity of a backup. The
// other masters join it again; workers and clients trust it because the identity is the same. Existing data is moved
// aside, not deleted. The new data is built in a temporary directory and then renamed, so that an interrupted command
// can be repeated.
import API
import ArgumentParser
import Glibc
import KVCore
import KVEtcd
import KVReplica
import Master
import NetPKI
import Operations
import Raft
import Worker

struct RestoreCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "restore", abstract: "Make this machine a master again, with the data of a backup.",
        discussion: """
            Stop the masters on all machines first. Afterwards 'tern init' on this one prints the command with which \
            the others join, with --replace. The data that were here stay beside the new ones.
            """)
    @Argument(help: "A file of 'tern backup'.") var file: String
    @Option(help: "The cluster as it was at this time: 2026-01-31T13:00:00Z, or seconds since 1970.") var at: String?
    @Option(help: "The cluster as it was at this revision.") var revision: Int64?
    @Option(help: "This master's name. [default: as in the backup]") var name: String?
    @Option(help: "This master's address. [default: as here, or as in the backup]") var advertiseAddress: String?
    @OptionGroup var machine: MachineServices

    private static let bump: Int64 = 1_000_000_000
    private var store: String { "\(machine.dataDir)/store" }
    private var identity: String { "\(machine.dataDir)/pki" }

    func run() async throws {
        try requireRoot("to restore a master")
        guard Files.exists(file) else { throw CommandFailure("\(file): no such file") }
        try machine.requireStoppedMaster()
        let work = "\(machine.dataDir)/restoring"
        let held = try takeOver(work)
        defer { leave(work, held) }
        try replaceData(by: work)
        let isStarted = try machine.run(.master, besides: ["tern-backup.timer"])
        if !isStarted { say("Start the master as root:\n  \(machine.command(.master))") }
        say("When it is ready, 'tern init' prints the commands for the other masters: add --replace to them.")
    }

    private func leave(_ work: String, _ held: Int32) {
        do { try Files.removeTree(work) } catch { complain("\(error)") }
        close(held)
        // Removes the data directory if it is empty, which means that a failed restore created it.
        rmdir(machine.dataDir)
    }

    /// Unpacks the backup in `work`, then puts it in the place of the data.
    private func replaceData(by work: String) throws {
        let names = ["./\(BackupName.store)", "./pki"]
        let unpacked = try Subprocess.attempt(
            ["tar", "-C", work, "--no-same-owner", "-xzf", file] + names, timeoutSeconds: 3600)
        guard unpacked.status == 0 else {
            let why = unpacked.output.split(whereSeparator: \.isNewline).first ?? ""
            throw CommandFailure("\(file) is no backup of 'tern backup': \(why)")
        }
        let contents = try SnapshotContents(
            path: "\(work)/\(BackupName.store)", target: try SnapshotTarget(at: at, revision: revision))
        _ = try ClusterIdentity(existing: "\(work)/pki")
        let settings = try self.settings()
        try write(contents, settings, to: "\(work)/store")
        for (path, new) in [(store, "\(work)/store"), (identity, "\(work)/pki")] {
            if let aside = try MachineServices.setAside(path, "restore") { say("\(path) is now \(aside)") }
            try Files.rename(new, to: path)
        }
        try machine.write(settings)
        say("restored \(contents.records.count) keys of revision \(contents.target)")
    }

    /// Creates an empty directory for new data, removing the leftovers of an interrupted command. It is locked until
    /// the returned descriptor is closed.
    private func takeOver(_ work: String) throws -> Int32 {
        try Files.makeDirectory(work, mode: 0o700)
        let held = open(work, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard held >= 0 else { throw FileError("open", work) }
        guard flock(held, LOCK_EX | LOCK_NB) == 0 else {
            close(held)
            throw CommandFailure("another 'tern restore' runs on this machine")
        }
        for name in Files.names(in: work) { try Files.removeTree("\(work)/\(name)") }
        return held
    }

    /// Replaces the backup's address with this machine's, if this machine does not have the saved address.
    private func replaceAddress(_ settings: inout ServiceFlags) throws {
        guard let saved = settings["--advertise-address"], try !MachineAddress.isHere(saved) else { return }
        let own = try MachineAddress.resolve(nil, family: IPAddress(saved)?.family ?? .v4)
        settings["--advertise-address"] = own
        if settings["--bind-address"] == saved { settings["--bind-address"] = own }
        say("This master's address is \(own): the backup's, \(saved), is not this machine's.")
        say(MasterMove.hint("\(own.bracketed):\(settings["--secure-port"] ?? "6443")"))
    }

    /// Returns this machine's settings, or else those in the backup, changed to a cluster with one member.
    private func settings() throws -> ServiceFlags {
        var settings: ServiceFlags
        if let present = try machine.settings(.master) {
            settings = present
        } else {
            let text = try Subprocess.attempt(["tar", "-xzOf", file, "./master.env"])
            if text.status == 0, let saved = ServiceFlags(.master, file: text.output) {
                settings = saved
                if advertiseAddress == nil { try replaceAddress(&settings) }
            } else if name != nil, advertiseAddress != nil {
                // The backup has no settings, because its master was started by hand.
                settings = ServiceFlags(.master, flags: [])
            } else {
                throw CommandFailure(
                    "neither \(machine.file(.master)) nor the backup has settings: use --name and --advertise-address")
            }
        }
        if let name { settings["--name"] = try NodeName.normalized(name) }
        if let advertiseAddress { settings["--advertise-address"] = try MachineAddress.resolve(advertiseAddress) }
        settings["--data-dir"] = machine.dataDir
        guard let name = settings["--name"], let address = settings["--advertise-address"] else {
            throw CommandFailure("the settings name no master: use --name and --advertise-address")
        }
        settings["--initial-cluster"] = "\(name)=https://\(address.bracketed):2380"
        settings["--initial-cluster-state"] = "existing"
        return settings
    }

    private func write(_ contents: SnapshotContents, _ settings: ServiceFlags, to store: String) throws {
        let token = settings["--initial-cluster-token"] ?? "tern"
        guard let me = InitialMember.parse(settings["--initial-cluster"] ?? "")?.first else {
            throw CommandFailure("the settings name no master")
        }
        let member = Member(id: me.id(token: token), name: me.name, host: me.host, port: me.port)
        try contents.begin(after: Self.bump).write(
            to: store, members: [member], me: member.id, cluster: UInt64.random(in: 1 ... .max))
    }
}
