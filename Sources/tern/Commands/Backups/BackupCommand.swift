// `tern backup`: saves the store, the identity and this master's settings to one file, from which a cluster can be
// restored. The file gives full control over the cluster, so only root may read it.
import API
import ArgumentParser
import Glibc
import KVCore
import KVEtcd
import Operations
import Recovery
import System

struct BackupCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "backup", abstract: "Save the cluster's data and identity to one file.",
        discussion: """
            Run it on a master. The file holds the identity's keys: keep it where only administrators can read it, and \
            a copy on another machine. 'tern restore' restores the cluster from it.
            """)
    @Argument(help: "The directory for the file.") var directory: String
    @Option(help: "Keep only this many backups in the directory. [default: all]") var keep: Int?
    @Option(help: "The client URL of a master's store. [default: this master's]") var endpoint: String?
    @OptionGroup var machine: MachineServices

    func validate() throws {
        if let keep, keep < 1 { throw ValidationError("--keep is 1 or more") }
    }

    func run() async throws {
        let isLeftOpen: Bool = endpoint == nil && machine.givenDataDir == nil
        let layout: Layout? =
            try isLeftOpen && machine.settings(.master) == nil ? Layout.current(unlessInstalled: .master) : nil
        try layout?.enterNetwork()
        // The flags of this machine's master service; nil if none is installed, as for a master started by hand.
        let settings = try machine.settings(.master)
        // The identity is the directory with the cluster's CAs and keys. The daily timer passes no --data-dir.
        let serviceIdentity = settings.map { InstalledMaster($0).identity }
        let usesServiceIdentity = [nil, MachineServices.defaultDataDirectory].contains(machine.givenDataDir)
        let identity = layout?.pki ?? (usesServiceIdentity ? serviceIdentity : nil) ?? "\(machine.dataDir)/pki"
        guard settings != nil || Files.exists("\(identity)/sa.key") else {
            throw CommandFailure("this machine is no master: \(identity) has no identity")
        }
        try Files.makeDirectory(directory, mode: 0o700)
        let name = BackupName(UnixTime.text(Int64(Timestamp.nowSeconds() * 1000)))
        let file = "\(directory)/\(name.file)"
        guard Files.status(file) == nil else { throw CommandFailure("\(file) exists already") }

        let address = settings?["--advertise-address"] ?? "127.0.0.1"
        let development: String? = try await layout?.storeURL()
        let member = EndpointArguments(
            master: endpoint ?? development ?? "https://\(address.bracketed):\(InstalledMaster.storePort(settings))",
            identity: identity)
        let contents = try await Self.save(
            to: file, from: member, identity: identity, settings: settings.map { _ in machine.settingsFile(.master) })
        printLine("saved revision \(contents.revision), \(contents.records.count) keys and the identity to \(file)")
        if let keep { try prune(keep) }
    }

    /// `settings` is the file of the master's service, if it has one.
    static func save(
        to file: String, from member: EndpointArguments, identity: String, settings: String?
    ) async throws -> SnapshotContents {
        let workDirectory = "\(Files.parent(of: file))/.\(Files.lastComponent(file)).\(getpid())"
        guard mkdir(workDirectory, 0o700) == 0 else { throw FileError("mkdir", workDirectory) }
        defer { Self.removeDirectory(workDirectory) }
        try await member.saveSnapshot(to: "\(workDirectory)/\(BackupName.store)")
        let contents = try SnapshotContents(path: "\(workDirectory)/\(BackupName.store)")
        try copyIdentity(identity, to: "\(workDirectory)/pki")
        if let settings { try copySettings(settings, to: workDirectory) }
        try pack(workDirectory, into: file)
        return contents
    }

    /// Copies the settings file, and the files that its flags name.
    private static func copySettings(_ file: String, to workDirectory: String) throws {
        try Subprocess.run(["cp", file, "\(workDirectory)/master.env"])
        for path in SettingsFiles.named(by: ServiceFlags(.master, file: try Files.text(file))?.arguments ?? []) {
            let target: String = "\(workDirectory)/\(SettingsFiles.folder)\(path)"
            do {
                try Files.makeDirectory(Files.parent(of: target), mode: 0o700)
                try Files.write(try Files.read(path), to: target, mode: Files.status(path)?.permissions ?? 0o600)
            } catch { printError("warning: the backup lacks a file that the master's settings name: \(error)") }
        }
    }

    /// Copies the same identity files that a joining master receives; `SealedIdentity` lists their names.
    private static func copyIdentity(_ identity: String, to target: String) throws {
        guard mkdir(target, 0o700) == 0 else { throw FileError("mkdir", target) }
        let optionalFiles = SealedIdentity.optionalFiles.filter { Files.exists("\(identity)/\($0)") }
        for file in SealedIdentity.files + optionalFiles {
            try Subprocess.run(["cp", "-p", "\(identity)/\(file)", target])
        }
    }

    /// Packs `workDirectory` into the gzipped tar archive `file`, which appears only once it is complete.
    private static func pack(_ workDirectory: String, into file: String) throws {
        let partial = "\(file).part"
        // Creates the file with mode 0600 before `tar` fills it, so that no other user can ever read the keys.
        let descriptor = open(partial, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw FileError("open", partial) }
        defer { close(descriptor) }
        do {
            guard fchmod(descriptor, 0o600) == 0 else { throw FileError("chmod", partial) }
            try Subprocess.run(
                ["tar", "-C", workDirectory, "--owner=0", "--group=0", "-czf", partial, "."], timeoutSeconds: 3600)
            try Files.renameDurably(partial, as: file)
        } catch {
            unlink(partial)
            throw error
        }
    }

    private static func removeDirectory(_ workDirectory: String) {
        do { try Subprocess.run(["rm", "-rf", workDirectory]) } catch { printError("\(error)") }
    }

    /// Removes old backups once the new one is complete. Other files in the directory stay.
    private func prune(_ count: Int) throws {
        for name in BackupName.surplus(try Files.list(directory), keep: count) {
            guard unlink("\(directory)/\(name)") == 0 else {
                throw FileError("unlink", "\(directory)/\(name)")
            }
            printLine("removed \(name)")
        }
    }
}
