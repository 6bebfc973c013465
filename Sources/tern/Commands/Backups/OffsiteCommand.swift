// `tern offsite`: encrypted backups at a remote place. The leading master starts `run` on the schedule.
import API
import APIClient
import ArgumentParser
import Glibc
import Identity
import KVCore
import KVEtcd
import Operations
import Protobuf
import System

struct OffsiteCommand: ParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "offsite", abstract: "Send encrypted backups to another place, on a schedule.",
        subcommands: [Enable.self, Run.self, Resume.self, Disable.self, Try.self])

    struct Enable: AsyncParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            abstract: "Make a first backup, and store the settings if it works.",
            discussion: "Every master needs age and rclone. Repeat the command to change the settings.")

        @Argument(help: "A folder for this cluster alone, as rclone names it: REMOTE:PATH.") var remote: String
        @Option(help: "A public key of age or SSH that can open the backups. May be repeated.") var recipient: [String]
        @Option(help: "rclone's configuration, with the remote. The cluster keeps a copy.") var rcloneConfig: String
        @Option(help: "When, as for a CronJob; in UTC.") var schedule: String = "0 3 * * *"
        @Option(help: "Keep so many backups.") var keep: Int = 14
        @OptionGroup var master: OffsiteMaster

        func validate() throws {
            guard keep >= 1 else { throw ValidationError("--keep is 1 or more") }
            // Options within the name would bring credentials into the log.
            guard remote.starts(with: #/[\w.+@ -]+:/#) else {
                throw ValidationError("the folder begins with a remote of the configuration, as in far:bucket/folder")
            }
            guard !recipient.contains(where: { $0.hasPrefix("AGE-SECRET-KEY") }) else {
                throw ValidationError("--recipient is the public key: age-keygen -y FILE prints it")
            }
            let next: Int64?
            do { next = try CronSchedule(schedule).next(after: Int64(Timestamp.nowSeconds())) } catch {
                throw ValidationError("--schedule: \(error.message)")
            }
            guard next != nil else { throw ValidationError("--schedule names no time of the next five years") }
        }

        func run() async throws {
            var settings: OffsiteSettings = OffsiteSettings([:])
            (settings.remote, settings.recipients, settings.schedule, settings.keep) = (
                remote, recipient, schedule, keep
            )
            settings.rcloneConfiguration = try Files.text(rcloneConfig)
            try await master.adopt(settings)
        }
    }

    struct Run: AsyncParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(abstract: "Make a backup now.")

        @OptionGroup var master: OffsiteMaster

        func run() async throws {
            let (settings, cluster): (OffsiteSettings, String) = try await master.settings()
            guard settings.cluster == cluster else {
                throw CommandFailure("this cluster was restored. If it replaces the original: tern offsite resume")
            }
            let scratch: OpenFile = try master.lockScratch()
            // An interrupted `enable` leaves its proposal, which a restore of this backup would take for the settings.
            try await master.write(OffsiteSettings.proposalKey, .none)
            do { try await master.backUp(settings, scratch) } catch {
                do { try await record(error) } catch { printError("cannot record the failure: \(error)") }
                throw error
            }
        }

        private func record(_ failure: any Error) async throws {
            var result: OffsiteResult = OffsiteResult(try await master.read(OffsiteResult.key).value ?? [:])
            result.failure = "on \(try Files.text("/proc/sys/kernel/hostname").dropLast()): \(failure)"
            try await master.write(OffsiteResult.key, result.tree)
        }
    }

    struct Resume: AsyncParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            abstract: "Let a restored cluster go on with the backups of its original.")

        @OptionGroup var master: OffsiteMaster

        func run() async throws { try await master.adopt(try await master.settings().0) }
    }

    struct Disable: AsyncParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            abstract: "Make no more backups. Those at the remote stay.")

        @OptionGroup var master: OffsiteMaster

        func run() async throws {
            for key in [OffsiteSettings.key, OffsiteSettings.proposalKey, OffsiteResult.key] {
                try await master.write(key, .none)
            }
            for prefix in [OffsiteRequest.prefix, OffsiteSettings.renewalPrefix] {
                try await master.removeAll(below: prefix)
            }
            printLine("offsite backups are off")
        }
    }
}

/// The master from whose machine a backup is made.
struct OffsiteMaster: ParsableArguments {
    @Option(help: "The client URL of a master's store. [default: this master's]") var endpoint: String?
    @Option(help: "The cluster's identity directory. [default: this master's]") var pkiDir: String?
    /// The API of the master that starts the command, as `host:port`.
    @Option(help: .private) var server: String?
    @OptionGroup var machine: MachineServices

    /// A master that has just started makes its trial before it has a leader.
    private static let keySecondsMax: Int = 30

    /// A client of the API beside the store; nil if only the store's address is known.
    private func client() throws -> RESTClient? {
        if let server { return try ClusterAccess(identity: try member().pkiDir ?? "", servers: [server]).open().client }
        return try machine.settings(.master).map { try InstalledMaster($0).open().client }
    }

    private func sealed(_ settings: OffsiteSettings) async throws -> OffsiteSettings {
        guard let client = try client() else { return settings }
        defer { Task { await client.shutdown() } }
        return try settings.sealed(with: try await SettingsKey.findOrCreate(through: client))
    }

    private func opened(_ settings: OffsiteSettings) async throws -> OffsiteSettings {
        guard settings.isSealed else { return settings }
        guard let client = try client() else {
            throw CommandFailure("the credentials are encrypted: run this on a master")
        }
        defer { Task { await client.shutdown() } }
        let deadline: ContinuousClock.Instant = .now + .seconds(Self.keySecondsMax)
        while true {
            do {
                guard let key = try await SettingsKey.find(through: client) else { throw SettingsKey.lost }
                return try settings.opened(with: key)
            } catch is StatusError where .now < deadline { try await Task.sleep(for: .seconds(1)) }
        }
    }

    private func member() throws -> EndpointArguments {
        let installed: InstalledMaster? = try machine.settings(.master).map { InstalledMaster($0) }
        return EndpointArguments(
            master: endpoint ?? "https://\(installed?.address ?? "127.0.0.1"):\(installed?.storePort ?? 2379)",
            identity: pkiDir ?? installed?.identity ?? "\(machine.dataDir)/pki")
    }

    func settings() async throws -> (OffsiteSettings, cluster: String) {
        guard case (let tree?, let cluster) = try await read(OffsiteSettings.key) else {
            throw CommandFailure("offsite backups are not set up: see tern offsite enable --help")
        }
        return (OffsiteSettings(tree), cluster)
    }

    /// Stores the settings for this cluster, if they pass the trials of the masters' services and a backup works.
    func adopt(_ given: OffsiteSettings) async throws {
        try await requireNoOriginal(using: given.remote)
        var settings: OffsiteSettings = endpoint == nil ? try await sealed(given) : given
        let former: (value: JSON?, cluster: String) = try await read(OffsiteSettings.key)
        settings.cluster = former.cluster
        let formerRenewal: String? = former.value.map { OffsiteSettings($0).renewalKey }
        do {
            try await requireTrials(settings)
            let scratch: OpenFile = try lockScratch()
            try await write(OffsiteSettings.proposalKey, settings.tree)
            try await backUp(settings, scratch)
        } catch {
            do {
                try await write(OffsiteSettings.proposalKey, .none)
                if settings.renewalKey != formerRenewal { try await write(settings.renewalKey, .none) }
            } catch { printError("cannot remove the new settings from the store: \(error)") }
            throw error
        }
        try await write(OffsiteSettings.key, settings.tree)
        try await write(OffsiteSettings.proposalKey, .none)
        if let formerRenewal, formerRenewal != settings.renewalKey { try await write(formerRenewal, .none) }
        printLine("The leading master makes the next ones at '\(settings.schedule)', and keeps \(settings.keep).")
    }

    /// Waits for another backup of this machine.
    func lockScratch() throws -> OpenFile {
        let path: String = "\(machine.dataDir)/offsite"
        try Files.makeDirectory(path, mode: 0o700)
        let descriptor: Int32 = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0, flock(descriptor, LOCK_EX) == 0 else { throw FileError("lock", path) }
        return OpenFile(descriptor, path)
    }

    /// Runs `body` with an empty folder that has `rclone.conf`, and removes the folder. rclone writes renewed tokens
    /// into that file, and some providers then refuse earlier ones. So a changed file is stored, also after a failure.
    func withWorkFolder(
        _ settings: OffsiteSettings, _ scratch: OpenFile, _ body: (String) async throws -> Void
    ) async throws {
        // The lock ends with `scratch`, and the master's trial must not begin in the same folder before.
        defer { withExtendedLifetime(scratch) {} }
        // This also waits for a leader.
        var current: OffsiteSettings = try await opened(settings)
        let renewed: JSON? = try await read(settings.renewalKey).value
        if let renewed { current = try await opened(OffsiteSettings(renewed)) }
        let folder: String = "\(scratch.path)/work", file: String = "\(folder)/rclone.conf"
        try Files.removeTree(folder)
        try Files.makeDirectory(folder, mode: 0o700)
        defer { do { try Files.removeTree(folder) } catch { printError("\(error)") } }
        try Files.write(current.rcloneConfiguration, to: file, mode: 0o600)
        func keepRenewal() async throws {
            var changed: OffsiteSettings = current
            changed.rcloneConfiguration = try Files.text(file)
            guard changed != current else { return }
            if settings.isSealed { changed = try await sealed(changed) }
            // If another master has renewed the token meanwhile, its token stays.
            _ = try await write(settings.renewalKey, changed.tree, ifUnchanged: [settings.renewalKey: renewed])
        }
        do { try await body(folder) } catch {
            do { try await keepRenewal() } catch { printError("cannot store rclone's renewed token: \(error)") }
            throw error
        }
        try await keepRenewal()
    }

    func backUp(_ settings: OffsiteSettings, _ scratch: OpenFile) async throws {
        try await withWorkFolder(settings, scratch) { try await backUp(settings, in: $0) }
    }

    private func backUp(_ settings: OffsiteSettings, in folder: String) async throws {
        let remote: OffsiteRemote = try OffsiteRemote(configuration: "\(folder)/rclone.conf", scratch: folder)
        var result: OffsiteResult = OffsiteResult([:])
        result.succeededAt = Int64(Timestamp.nowSeconds())
        result.name = BackupName(Timestamp.text(Double(result.succeededAt))).file + OffsiteName.suffix
        let (member, file): (EndpointArguments, String) = (try member(), machine.settingsFile(.master))
        let revision: Revision = try await BackupCommand.save(
            to: "\(folder)/backup", from: member, identity: member.pkiDir ?? "",
            settings: Files.exists(file) ? file : nil
        ).revision
        let path: String = OffsiteRemote.path(result.name, in: settings.remote)
        try remote.store("\(folder)/backup", as: path, recipients: settings.recipients) { returned in
            try Subprocess.run(["tar", "-C", folder, "--no-same-owner", "-xzf", returned], timeoutSeconds: 3600)
            _ = try ClusterIdentity(existing: "\(folder)/pki")
            guard try SnapshotContents(path: "\(folder)/\(BackupName.store)").revision == revision else {
                throw CommandFailure("\(path) came back with other data")
            }
        }
        try await write(OffsiteResult.key, result.tree)
        printLine("saved revision \(revision) to \(path), read it back and opened it")
        for name in OffsiteName.surplus(try remote.names(in: settings.remote), keep: settings.keep, newest: result.name)
        {
            try remote.delete(OffsiteRemote.path(name, in: settings.remote))
            printLine("removed \(name)")
        }
    }

    /// A key of the store, and the cluster's ID.
    func read(_ key: String) async throws -> (value: JSON?, cluster: String) {
        var request: ProtobufWriter = ProtobufWriter()
        request.field(1, string: key)
        let found: (values: [JSON], cluster: String) = try await range(request)
        return (found.values.first, found.cluster)
    }

    /// The values of all keys below a `prefix` that ends in a slash.
    func readAll(below prefix: String) async throws -> [JSON] { try await range(Self.keys(below: prefix)).values }

    func removeAll(below prefix: String) async throws {
        _ = try await member().call("KV/DeleteRange", Self.keys(below: prefix).bytes)
    }

    /// The range ends at the byte after the slash.
    private static func keys(below prefix: String) -> ProtobufWriter {
        var request: ProtobufWriter = ProtobufWriter()
        request.field(1, string: prefix)
        request.field(2, string: "\(prefix.dropLast())0")
        return request
    }

    private func range(_ request: ProtobufWriter) async throws -> (values: [JSON], cluster: String) {
        var response: ProtobufReader = ProtobufReader(try await member().call("KV/Range", request.bytes))
        var found: (values: [JSON], cluster: String) = ([], "")
        // A RangeResponse has the header in field 1, whose field 1 is the ID, and keys in 2, with their value in 5.
        while try response.next() {
            guard case let outer = response.field, outer <= 2 else { continue }
            var inner: ProtobufReader = try response.message()
            while try inner.next() {
                if (outer, inner.field) == (1, 1) { found.cluster = "\(try inner.uint64())" }
                if (outer, inner.field) == (2, 5) { found.values.append(try JSON.parse(try inner.byteArray())) }
            }
        }
        return found
    }

    /// Without a value, the key is deleted.
    func write(_ key: String, _ value: JSON?) async throws {
        var request: ProtobufWriter = ProtobufWriter()
        request.field(1, string: key)
        if let value { request.field(2, bytes: value.serialized()) }
        _ = try await member().call(value == .none ? "KV/DeleteRange" : "KV/Put", request.bytes)
    }

    /// Writes only while each key of `seen` has that value, or still has none. Returns whether it has written.
    func write(_ key: String, _ value: JSON?, ifUnchanged seen: [String: JSON?]) async throws -> Bool {
        // A TxnRequest has comparisons in field 1: of the value (target 3, field 7), or by default of the version.
        var request: ProtobufWriter = ProtobufWriter()
        for (seenKey, seenValue) in seen {
            request.message(1) { comparison in
                comparison.field(3, string: seenKey)
                guard let seenValue else { return comparison.field(4, varint: 0) }
                comparison.field(2, varint: 3)
                comparison.field(7, bytes: seenValue.serialized())
            }
        }
        // Its operations are in field 2, each with a put in 2 or a deletion in 3.
        request.message(2) { operation in
            operation.message(value == .none ? 3 : 2) { change in
                change.field(1, string: key)
                if let value { change.field(2, bytes: value.serialized()) }
            }
        }
        var response: ProtobufReader = ProtobufReader(try await member().call("KV/Txn", request.bytes))
        while try response.next() { if response.field == 2 { return try response.uint64() != 0 } }
        return false
    }
}
