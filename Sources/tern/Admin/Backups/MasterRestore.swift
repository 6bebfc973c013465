// Makes this machine the only master of a new cluster with the data and the identity of a backup. The
// other masters join it again; workers and clients trust it because the identity is the same. Existing data is moved
// aside, not deleted. The new data is built in a temporary directory and then renamed, so that an interrupted command
// can be repeated.
import API
import Adoption
import Glibc
import Identity
import KVCore
import KVEtcd
import KVReplica
import Machine
import NodeSetup
import Operations
import Program
import System

package struct MasterRestore {
    /// An interrupted rehearsal leaves keys here, where the next one and `tern remove` find them.
    static let rehearsalDirectory: String = "/var/cache/tern-rehearsal"

    /// A local file, an offsite backup, or the folder of offsite backups.
    private(set) var file: String
    /// The file with the private key of an encrypted backup, and rclone's configuration for an offsite one.
    package var identityFile: String?
    package var rcloneConfig: String?
    /// For a snapshot of kubeadm's etcd: its `pki` directory, and its EncryptionConfiguration.
    package var kubeadmPki: String?
    package var encryptionProviderConfig: String?
    package var target: SnapshotTarget = .latest
    /// nil: that of this machine's settings, else that of the backup.
    package var name: String?
    package var advertiseAddress: String?
    /// Takes the place of the backup's cluster, also at another address.
    package var originalIsGone: Bool = false
    package var thoughOthersAnswer: Bool = false
    let machine: MachineServices
    let check: ServiceCheck
    private(set) var rehearse: Bool = false

    package init(_ file: String, on machine: MachineServices, check: ServiceCheck) {
        (self.file, self.machine, self.check) = (file, machine, check)
    }

    private var store: String { "\(machine.dataDir)/store" }
    /// The directory with the cluster's CAs and keys.
    var identity: String { "\(machine.dataDir)/pki" }

    /// A dry run restores into a temporary directory, and says what the backup holds. It needs no root.
    package func run(consent: Consent) async throws {
        if identityFile == nil {
            guard Files.exists(file) || file.contains(":") else { throw CommandFailure("\(file): no such file") }
            guard Files.exists(file), try !BackupPrograms.isEncrypted(file) else {
                throw BackupPrograms.missingKey(of: file)
            }
        }
        if consent == .dryRun {
            var rehearsal = self
            rehearsal.rehearse = true
            return try await rehearsal.runRehearsal()
        }
        try requireRoot("to restore a master")
        try machine.requireNoDeparture()
        let manifest: String = try KubeadmMachine(directory: KubeadmMachine.defaultDirectory).manifest(.apiServer)
        guard kubeadmPki == nil || !Files.exists(manifest) else {
            throw CommandFailure("\(manifest) exists: move the control plane's manifests away on every machine first")
        }
        try consent.obtain(
            "This machine becomes the only master of a cluster with the data of \(file). Its present store and keys are moved aside."
        )
        try machine.requireStoppedMaster()
        let workDirectory = "\(machine.dataDir)/restoring"
        let lockDescriptor = try createLockedDirectory(workDirectory)
        defer { cleanUp(workDirectory, lockDescriptor) }
        let plan: Plan = try await fetched(into: workDirectory).plan(in: workDirectory)
        let hasSavedName: Bool = try name == nil && (kubeadmPki != nil || machine.settings(.master) == nil)
        try replaceData(plan, using: workDirectory)
        printRoles(plan, hasSavedName: hasSavedName)
        try printStanding(plan)
        let isStarted = try machine.restart(.master, alsoStarting: ["tern-backup.timer"])
        if !isStarted { printLine("Start the master as root:\n  \(machine.manualStartCommand(.master))") }
        printLine("When it is ready, 'tern init' prints the commands for the other masters: add --replace to them.")
        if plan.hasOffsiteSettings, !plan.isCopy {
            printLine("If this cluster replaces the lost one for good: tern offsite resume")
        } else if identityFile != nil, !plan.isCopy {
            printLine("This backup has no offsite settings. For further backups, repeat 'tern offsite enable'.")
        }
        if plan.hasNoticeSettings, !plan.isCopy {
            printLine("It sends no messages about the health status until: tern notify resume")
        }
        if !plan.isCopy { for line in volumeOffer(plan, in: workDirectory) { printLine(line) } }
    }

    /// Says which name the master has, and whether the machine runs pods. `hasSavedName` means that the name is the
    /// backup's, because neither `--name` nor this machine's settings gave one.
    private func printRoles(_ plan: Plan, hasSavedName: Bool) {
        let named: String = "This master's name is \(plan.settings["--name"] ?? "")"
        printLine(
            hasSavedName
                ? "\(named), as in the backup. No other machine can join under that name. For another name, run "
                    + "'systemctl stop tern-master' and repeat this command with --name NAME."
                : "\(named).")
        printLine(
            Files.exists(machine.settingsFile(.worker))
                ? "This machine stays a worker."
                : "This machine is no worker, so it runs no pods. To make it one, add --worker to 'tern init'.")
    }

    /// Rehearses the restore on a new machine: it uses the backup's settings, and none of this machine's directories.
    private func runRehearsal() async throws {
        let folder: String =
            geteuid() == 0 ? Self.rehearsalDirectory : "/var/tmp/tern-rehearsal-\(UInt64.random(in: 0 ... .max))"
        let lockDescriptor: Int32 = try createLockedDirectory(folder)
        defer {
            do { try Files.removeTree(folder) } catch { printError("\(error)") }
            close(lockDescriptor)
        }
        let local: MasterRestore = try fetched(into: folder)
        try printRehearsal(try await local.plan(in: folder), in: folder)
    }

    /// This restore for a local file in the clear. A backup is downloaded and decrypted first, where it needs that.
    private func fetched(into workDirectory: String) throws -> MasterRestore {
        guard let identityFile else { return self }
        var local: MasterRestore = self
        if Files.exists(file), !Files.isDirectory(file) {
            local.file = try BackupPrograms(scratch: workDirectory).opened(file, identity: identityFile)
            return local
        }
        local.file = "\(workDirectory)/backup.tar.gz"
        let remote: OffsiteRemote = try OffsiteRemote(configuration: rcloneConfig, scratch: workDirectory)
        let name: String = file.hasSuffix(OffsiteName.suffix) ? file : try remote.newest(in: file)
        try remote.fetch(name, identity: identityFile, to: local.file)
        printLine("fetched and decrypted \(name)")
        return local
    }

    private func cleanUp(_ workDirectory: String, _ lockDescriptor: Int32) {
        do { try Files.removeTree(workDirectory) } catch { printError("\(error)") }
        close(lockDescriptor)
        // Removes the data directory if it is empty, which means that a failed restore created it.
        rmdir(machine.dataDir)
    }

    /// Unpacks the backup in `workDirectory`. Only a backup of kubeadm gives its settings here.
    func unpack(in workDirectory: String) throws -> (contents: SnapshotContents, settings: ServiceFlags?) {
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

    /// Puts the planned store and the backup's identity in the place of this machine's.
    private func replaceData(_ plan: Plan, using workDirectory: String) throws {
        try write(plan, to: "\(workDirectory)/store")
        try plan.files?.install()
        try renewKubeconfigs(plan, restoredIdentity: "\(workDirectory)/pki")
        for (path, restored) in [(store, "\(workDirectory)/store"), (identity, "\(workDirectory)/pki")] {
            if let movedPath = try MachineServices.moveAside(path, "restore") {
                printLine("\(path) is now \(movedPath)")
            }
            try Files.rename(restored, to: path)
        }
        if let kept = plan.kept { try ConfigFolder(dataDirectory: machine.dataDir).install(kept) }
        try machine.write(plan.settings)
        // `target` is the revision that `--at` or `--revision` selected, or else the newest one.
        printLine("restored \(plan.contents.records.count) keys of revision \(plan.contents.target)")
    }

    /// Replaces this machine's kubeconfigs if they could lead from a copy to its original, or are for another CA.
    private func renewKubeconfigs(_ plan: Plan, restoredIdentity: String) throws {
        let kubeconfig: String = "\(machine.configDir)/kubeconfig"
        guard Files.exists(kubeconfig) else { return }
        let hasOtherAuthority: Bool =
            try Files.exists("\(identity)/ca.crt")
            && Files.read("\(identity)/ca.crt") != Files.read("\(restoredIdentity)/ca.crt")
        guard plan.isCopy || hasOtherAuthority else { return }
        if let movedPath = try MachineServices.moveAside(kubeconfig, "restore") {
            printLine("\(kubeconfig) is now \(movedPath)")
        }
        try Administrator.write(
            try ClusterIdentity(existing: restoredIdentity), server: InstalledMaster(plan.settings).server,
            kubeconfig: kubeconfig, overwrite: true)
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
        guard !rehearse, let saved = settings["--advertise-address"], try !MachineAddress.isLocal(saved) else { return }
        let ownAddress = try MachineAddress.resolve(nil, family: IPAddress(saved)?.family ?? .v4)
        settings.moveMaster(to: ownAddress)
        printLine("This master's address is \(ownAddress): the backup's, \(saved), is not this machine's.")
    }

    /// Returns this machine's settings, or else those in the backup, changed to a cluster with one member.
    func settings(ofKubeadm: ServiceFlags?) throws -> ServiceFlags {
        var settings: ServiceFlags
        if let ofKubeadm {
            settings = ofKubeadm
            if advertiseAddress == nil { try replaceAddress(&settings) }
        } else if !rehearse, let existing = try machine.settings(.master) {
            settings = existing
        } else {
            let extracted = try Subprocess.attempt(["tar", "-xzOf", file, "./master.env"])
            if extracted.status == 0, let saved = ServiceFlags(.master, file: extracted.output) {
                settings = saved
                if advertiseAddress == nil { try replaceAddress(&settings) }
            } else if rehearse || (name != nil && advertiseAddress != nil) {
                // The backup has no settings, because its master was started by hand.
                settings = ServiceFlags(.master, flags: [])
                if rehearse { (settings["--name"], settings["--advertise-address"]) = ("rehearsal", "127.0.0.1") }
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
    func write(_ plan: Plan, to store: String) throws {
        let settings: ServiceFlags = plan.settings
        let token = settings["--initial-cluster-token"] ?? "tern"
        guard let me = InitialMember.parse(settings["--initial-cluster"] ?? "")?.first else {
            throw CommandFailure("the settings name no master")
        }
        let member = Member(id: me.id(token: token), name: me.name, host: me.host, port: me.port)
        try plan.store.write(to: store, members: [member], me: member.id, cluster: UInt64.random(in: 1 ... .max))
    }
}
