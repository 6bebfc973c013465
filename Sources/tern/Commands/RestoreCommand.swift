// `tern restore`: makes this machine the only master of a new cluster with the data and the identity of a backup. The
// other masters join it again; workers and clients trust it because the identity is the same. Existing data is moved
// aside, not deleted. The new data is built in a temporary directory and then renamed, so that an interrupted command
// can be repeated.
import API
import Adoption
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
            the others join, with --replace. Existing data on this machine is kept next to the restored data.
            """)
    @Argument(help: "A file that 'tern backup' wrote; or an offsite backup, or its folder for the newest: REMOTE:PATH.")
    var file: String
    @Option(help: "For an offsite backup: the file with the private key, from age-keygen.") var identityFile: String?
    @Option(help: "For an offsite backup: rclone's configuration. [default: rclone's own]") var rcloneConfig: String?
    @Option(help: "If the file is a snapshot of kubeadm's etcd: that cluster's pki directory.") var kubeadmPki: String?
    @Option(help: "With --kubeadm-pki: kube-apiserver's EncryptionConfiguration.") var encryptionProviderConfig: String?
    @Option(help: "Restore the state at this time: 2026-01-31T13:00:00Z, or seconds since 1970.") var at: String?
    @Option(help: "Restore the state at this revision of the store.") var revision: Int64?
    @Option(
        help: "This master's name. [default: the one in this machine's master settings, else the one in the backup]")
    var name: String?
    @Option(
        help: """
            This master's address. [default: the one in this machine's master settings; without such settings, the one \
            in the backup if this machine has that address, else this machine's own]
            """) var advertiseAddress: String?
    @OptionGroup var machine: MachineServices

    /// Added to the backup's revision, so that the new cluster reuses no revision that clients may have seen.
    private static let revisionBump: Int64 = 1_000_000_000
    private var store: String { "\(machine.dataDir)/store" }
    /// The directory with the cluster's CAs and keys.
    private var identity: String { "\(machine.dataDir)/pki" }

    func validate() throws {
        guard encryptionProviderConfig == nil || kubeadmPki != nil else {
            throw ValidationError("--encryption-provider-config needs --kubeadm-pki")
        }
    }

    func run() async throws {
        try requireRoot("to restore a master")
        let isOffsite: Bool = file.hasSuffix(OffsiteName.suffix) || (file.contains(":") && !Files.exists(file))
        guard identityFile != nil || !isOffsite else {
            throw CommandFailure("an offsite backup needs its private key: --identity-file FILE")
        }
        guard identityFile != nil || Files.exists(file) else { throw CommandFailure("\(file): no such file") }
        let manifest: String = KubeadmMachine(directory: KubeadmMachine.defaultDirectory).manifest(.apiServer)
        guard kubeadmPki == nil || !Files.exists(manifest) else {
            throw CommandFailure("\(manifest) exists: move the control plane's manifests away on every machine first")
        }
        try machine.requireStoppedMaster()
        let workDirectory = "\(machine.dataDir)/restoring"
        let lockDescriptor = try createLockedDirectory(workDirectory)
        defer { cleanUp(workDirectory, lockDescriptor) }
        var local: RestoreCommand = self
        if let identityFile {
            local.file = "\(workDirectory)/backup.tar.gz"
            let remote: OffsiteRemote = try OffsiteRemote(configuration: rcloneConfig, scratch: workDirectory)
            let name: String = file.hasSuffix(OffsiteName.suffix) ? file : try remote.newest(in: file)
            try remote.fetch(name, identity: identityFile, to: local.file)
            printLine("fetched and decrypted \(name)")
        }
        try local.replaceData(using: workDirectory)
        let isStarted = try machine.restart(.master, alsoStarting: ["tern-backup.timer"])
        if !isStarted { printLine("Start the master as root:\n  \(machine.manualStartCommand(.master))") }
        printLine("When it is ready, 'tern init' prints the commands for the other masters: add --replace to them.")
        if identityFile != nil { printLine("If this cluster replaces the lost one for good: tern offsite resume") }
    }

    private func cleanUp(_ workDirectory: String, _ lockDescriptor: Int32) {
        do { try Files.removeTree(workDirectory) } catch { printError("\(error)") }
        close(lockDescriptor)
        // Removes the data directory if it is empty, which means that a failed restore created it.
        rmdir(machine.dataDir)
    }

    /// Unpacks the backup in `workDirectory`. Only a backup of kubeadm gives its settings here.
    private func unpack(in workDirectory: String) throws -> (contents: SnapshotContents, settings: ServiceFlags?) {
        let target: SnapshotTarget = try SnapshotTarget(at: at, revision: revision)
        if let kubeadmPki {
            let backup: KubeadmBackup = try KubeadmBackup(
                try SnapshotContents(path: file, target: target), pki: KubeadmPKI(path: kubeadmPki),
                encryptionFile: encryptionProviderConfig, identity: "\(workDirectory)/pki")
            return (backup.contents, backup.settings)
        }
        let names = ["./\(BackupName.store)", "./pki"]
        let unpacked = try Subprocess.attempt(
            ["tar", "-C", workDirectory, "--no-same-owner", "-xzf", file] + names, timeoutSeconds: 3600)
        guard unpacked.status == 0 else {
            let reason = unpacked.output.split(whereSeparator: \.isNewline).first ?? ""
            throw CommandFailure("\(file) is no backup of 'tern backup': \(reason)")
        }
        return (try SnapshotContents(path: "\(workDirectory)/\(BackupName.store)", target: target), nil)
    }

    /// Unpacks the backup in `workDirectory`, then puts it in the place of the data.
    private func replaceData(using workDirectory: String) throws {
        let (contents, saved): (SnapshotContents, ServiceFlags?) = try unpack(in: workDirectory)
        _ = try ClusterIdentity(existing: "\(workDirectory)/pki")
        let settings = try self.settings(ofKubeadm: saved)
        try write(contents, settings, to: "\(workDirectory)/store")
        for (path, restored) in [(store, "\(workDirectory)/store"), (identity, "\(workDirectory)/pki")] {
            if let movedPath = try MachineServices.moveAside(path, "restore") {
                printLine("\(path) is now \(movedPath)")
            }
            try Files.rename(restored, to: path)
        }
        try machine.write(settings)
        // `target` is the revision that `--at` or `--revision` selected, or else the newest one.
        printLine("restored \(contents.records.count) keys of revision \(contents.target)")
    }

    /// Creates an empty directory for new data, removing the leftovers of an interrupted command. It is locked until
    /// the returned descriptor is closed.
    private func createLockedDirectory(_ workDirectory: String) throws -> Int32 {
        try Files.makeDirectory(workDirectory, mode: 0o700)
        let lockDescriptor = open(workDirectory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard lockDescriptor >= 0 else { throw FileError("open", workDirectory) }
        guard flock(lockDescriptor, LOCK_EX | LOCK_NB) == 0 else {
            close(lockDescriptor)
            throw CommandFailure("another 'tern restore' runs on this machine")
        }
        for name in Files.names(in: workDirectory) { try Files.removeTree("\(workDirectory)/\(name)") }
        return lockDescriptor
    }

    /// Replaces the backup's address with this machine's, if this machine does not have the saved address.
    private func replaceAddress(_ settings: inout ServiceFlags) throws {
        guard let saved = settings["--advertise-address"], try !MachineAddress.isLocal(saved) else { return }
        let ownAddress = try MachineAddress.resolve(nil, family: IPAddress(saved)?.family ?? .v4)
        settings.moveMaster(to: ownAddress)
        printLine("This master's address is \(ownAddress): the backup's, \(saved), is not this machine's.")
        printLine(
            MasterAddressChange.workerUpdateInstructions(
                "\(ownAddress.bracketed):\(settings["--secure-port"] ?? "6443")"))
    }

    /// Returns this machine's settings, or else those in the backup, changed to a cluster with one member.
    private func settings(ofKubeadm: ServiceFlags?) throws -> ServiceFlags {
        var settings: ServiceFlags
        if let ofKubeadm {
            settings = ofKubeadm
            if advertiseAddress == nil { try replaceAddress(&settings) }
        } else if let existing = try machine.settings(.master) {
            settings = existing
        } else {
            let extracted = try Subprocess.attempt(["tar", "-xzOf", file, "./master.env"])
            if extracted.status == 0, let saved = ServiceFlags(.master, file: extracted.output) {
                settings = saved
                if advertiseAddress == nil { try replaceAddress(&settings) }
            } else if name != nil, advertiseAddress != nil {
                // The backup has no settings, because its master was started by hand.
                settings = ServiceFlags(.master, flags: [])
            } else {
                throw CommandFailure(
                    "neither \(machine.settingsFile(.master)) nor the backup has settings: use --name and "
                        + "--advertise-address")
            }
        }
        if let name { settings["--name"] = try NodeName.normalized(name) }
        if let advertiseAddress { settings.moveMaster(to: try MachineAddress.resolve(advertiseAddress)) }
        settings["--data-dir"] = machine.dataDir
        guard let name = settings["--name"], let address = settings["--advertise-address"] else {
            throw CommandFailure("the settings name no master: use --name and --advertise-address")
        }
        settings["--initial-cluster"] = "\(name)=https://\(address.bracketed):2380"
        settings["--initial-cluster-state"] = "existing"
        return settings
    }

    /// Writes the store of a new cluster, with a random cluster ID and this master as the only member.
    private func write(_ contents: SnapshotContents, _ settings: ServiceFlags, to store: String) throws {
        let token = settings["--initial-cluster-token"] ?? "tern"
        guard let me = InitialMember.parse(settings["--initial-cluster"] ?? "")?.first else {
            throw CommandFailure("the settings name no master")
        }
        let member = Member(id: me.id(token: token), name: me.name, host: me.host, port: me.port)
        try contents.begin(after: Self.revisionBump).write(
            to: store, members: [member], me: member.id, cluster: UInt64.random(in: 1 ... .max))
    }
}
