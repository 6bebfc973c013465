// Saves the store, the identity and this master's settings to one file, from which a cluster can be restored. The file
// gives full control over the cluster, so only its owner may read it.
import API
import Glibc
import KVCore
import KVEtcd
import Machine
import Operations
import Polling
import Program
import Recovery
import System

package struct LocalBackups {
    private let target: ClusterTarget
    private let directory: String

    /// Without a `directory`, it is that of the daily backups.
    package init(_ target: ClusterTarget, directory: String?) {
        (self.target, self.directory) = (target, directory ?? target.backupDirectory)
    }

    /// Afterwards, only the newest `keep` backups stay in the directory.
    package func create(keep: Int?) async throws -> CommandReport {
        let (identity, store) = (try target.identity(), try await target.store())
        try Files.makeDirectory(directory, mode: 0o700)
        // A name has whole seconds.
        let file: String? = try await Wait(seconds: 2).value {
            let path = "\(directory)/\(BackupName(UnixTime.text(Int64(Timestamp.nowSeconds() * 1000))).file)"
            return Files.status(path) == nil ? path : nil
        }
        guard let file else {
            throw CommandFailure("a backup of this time exists already in \(directory): is the clock right?")
        }
        let contents = try await Self.save(to: file, from: store, identity: identity, settings: target.settingsFile)
        printLine("saved revision \(contents.revision), \(contents.records.count) keys and the identity to \(file)")
        let removed = try keep.map { BackupName.surplus(try Files.list(directory), keep: $0) } ?? []
        for name in removed {
            try Files.remove("\(directory)/\(name)")
            printLine("removed \(name)")
        }
        return CommandReport(
            "",
            [
                "file": .string(file), "revision": .int(contents.revision.rawValue),
                "keys": .int(Int64(contents.records.count)),
                "removed": JSON(strings: removed)
            ])
    }

    /// The backups in the directory and at the offsite remote, the oldest first. Fails if the remote's are unknown.
    package func list() async throws -> CommandReport {
        var found = BackupName.surplus(try Files.listIfPresent(directory), keep: 0).map {
            (place: "local", path: "\(directory)/\($0)", name: $0)
        }
        var (notes, tree, status): ([String], JSON, ExitStatus) = ([], [:], .success)
        do {
            if let offsite = try await OffsiteBackups.inventory(target) {
                found += offsite.names.map {
                    (
                        "offsite", OffsiteRemote.path($0, in: offsite.remote),
                        String($0.dropLast(OffsiteName.suffix.count))
                    )
                }
                tree["offsiteFailure"] = offsite.failure.map { .string($0) }
                if let failure = offsite.failure { notes.append("The last offsite backup failed \(failure)") }
            } else {
                notes.append("Offsite backups are not set up.")
            }
        } catch {
            (tree["offsiteUnknown"], status) = (.string("\(error)"), .failure)
            notes.append("The offsite backups are unknown: \(error)")
        }
        let now = Timestamp.nowSeconds()
        let backups = found.map { (place: $0.place, path: $0.path, time: BackupName.newest([$0.name]) ?? 0) }
        tree["backups"] = .array(
            backups.map {
                [
                    "place": .string($0.place), "path": .string($0.path), "time": .string(Timestamp.text($0.time)),
                    "ageSeconds": .int(Int64(now - $0.time))
                ]
            })
        let table = TextTable(
            ["PLACE", "AGE", "BACKUP"], backups.map { [$0.place, TimeLength.age(seconds: Int(now - $0.time)), $0.path] }
        )
        let none = "There is no backup in \(directory). 'tern backup \(directory)' makes one."
        return CommandReport(lines: (backups.isEmpty ? [none] : table.lines) + notes, tree, status: status)
    }

    /// `settings` is the file of the master's service, if it has one.
    static func save(
        to file: String, from member: StoreClient, identity: String, settings: String?
    ) async throws -> SnapshotContents {
        let workDirectory = "\(Files.parent(of: file))/.\(Files.lastComponent(file)).\(getpid())"
        guard mkdir(workDirectory, 0o700) == 0 else { throw FileError("mkdir", workDirectory) }
        defer { do { try Files.removeTree(workDirectory) } catch { printError("\(error)") } }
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
}

extension ClusterTarget {
    /// The settings of this machine's master, which a backup contains; nil if the cluster has none here.
    var settingsFile: String? { layout == nil ? [machine.settingsFile(.master)].first(where: Files.exists) : nil }
}
