// Saves the store, the identity and this master's settings to one file, from which a cluster can be restored. The file
// gives full control over the cluster, so only its owner may read it, and it is encrypted if the operator has given a
// public key (decision 0120).
import API
import Glibc
import KVCore
import KVEtcd
import Machine
import NetPKI
import Operations
import Polling
import Program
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
        try Self.removeAbandonedWork(in: directory)
        // A name has whole seconds.
        let path: String? = try await Wait(seconds: 2).value {
            let path = "\(directory)/\(BackupName(UnixTime.text(Int64(Timestamp.nowSeconds() * 1000))).file)"
            return Files.exists(path) || Files.exists(path + OffsiteName.suffix) ? nil : path
        }
        guard let path else {
            throw CommandFailure("a backup of this time exists already in \(directory): is the clock right?")
        }
        let (contents, file): (SnapshotContents, String) = try await Self.save(
            to: path, from: store, identity: identity, settings: target.settingsFile, recipients: Self.recipients)
        printLine("saved revision \(contents.revision), \(contents.records.count) keys and the identity to \(file)")
        if file != path { printLine("Only the private key of the offsite backups opens it, as --identity-file.") }
        let removed: [String] =
            try keep.map { try surplus(keep: $0, newest: Files.lastComponent(file), identity: identity) } ?? []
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

    /// The last backup from before this master's identity stays, because it may be all that is left of another cluster.
    private func surplus(keep: Int, newest: String, identity: String) throws -> [String] {
        let names: [String] = try Files.list(directory)
        let begun: Int64? = try Files.list(identity).compactMap { name in
            var status: stat = stat()
            return stat("\(identity)/\(name)", &status) == 0 ? Int64(status.st_mtim.tv_sec) : nil
        }.min()
        let first: String = BackupName(UnixTime.text((begun ?? 0) * 1000)).file
        let former: String? = BackupName.surplus(names.filter { $0 < first }, keep: 0).last
        return BackupName.surplus(names, keep: keep, newest: newest).filter { $0 != former }
    }

    /// A backup that was killed leaves its work directory, with the keys in the clear.
    private static func removeAbandonedWork(in directory: String) throws {
        for name in try Files.list(directory) {
            guard let match = name.wholeMatch(of: #/\.tern-\d{8}T\d{6}Z\.tar\.gz\.(\d+)/#),
                let process = pid_t(match.output.1), kill(process, 0) != 0, errno == ESRCH
            else { continue }
            try Files.removeTree("\(directory)/\(name)")
        }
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

    /// The public keys that the operator has given for offsite backups.
    private static func recipients(in contents: SnapshotContents) throws -> [String] {
        guard let record = contents.records.get(Key(OffsiteSettings.key)) else { return [] }
        return OffsiteSettings(try JSON.parse(record.value)).recipients
    }

    /// `settings` is the file of the master's service, if it has one. If `recipients` names any, the backup is
    /// encrypted, and its file gets a suffix.
    static func save(
        to file: String, from member: StoreClient, identity: String, settings: String?,
        recipients: (SnapshotContents) throws -> [String] = { _ in [] }
    ) async throws -> (contents: SnapshotContents, file: String) {
        let workDirectory = "\(Files.parent(of: file))/.\(Files.lastComponent(file)).\(getpid())"
        guard mkdir(workDirectory, 0o700) == 0 else { throw FileError("mkdir", workDirectory) }
        defer { do { try Files.removeTree(workDirectory) } catch { printError("\(error)") } }
        let files: String = "\(workDirectory)/files"
        try Files.makeDirectory(files, mode: 0o700)
        try await member.saveSnapshot(to: "\(files)/\(BackupName.store)")
        let contents = try SnapshotContents(path: "\(files)/\(BackupName.store)")
        try copyIdentity(identity, to: "\(files)/pki")
        if let settings { try copySettings(settings, to: files) }
        var (packed, name): (String, String) = ("\(workDirectory)/packed", file)
        try Subprocess.run(["tar", "-C", files, "--owner=0", "--group=0", "-czf", packed, "."], timeoutSeconds: 3600)
        try Files.removeTree(files)
        let keys: [String] = try recipients(contents)
        if !keys.isEmpty {
            try BackupPrograms(scratch: workDirectory).encrypt(
                packed, recipients: keys, to: packed + OffsiteName.suffix)
            (packed, name) = (packed + OffsiteName.suffix, file + OffsiteName.suffix)
        }
        // The file leaves the private directory only when it is complete, and no other user can read it.
        try Files.changeMode(packed, 0o600)
        try Files.renameDurably(packed, as: name)
        return (contents, name)
    }

    /// Copies the settings file, and the files that its flags name.
    private static func copySettings(_ file: String, to workDirectory: String) throws {
        try Subprocess.run(["cp", file, "\(workDirectory)/master.env"])
        for path in SettingsFiles.named(by: ServiceFlags(.master, file: try SavedText.read(file))?.arguments ?? []) {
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
}

extension ClusterTarget {
    /// The settings of this machine's master, which a backup contains; nil if the cluster has none here.
    var settingsFile: String? { layout == nil ? [machine.settingsFile(.master)].first(where: Files.exists) : nil }
}
