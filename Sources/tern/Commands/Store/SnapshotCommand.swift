// `tern snapshot save|restore|inspect`: saves all data of a store to one file in the format of etcd's snapshots, from a
// running member or a stopped data directory, and makes data directories of a new cluster from it.
import API
import ArgumentParser
import Glibc
import Identity
import KVCore
import KVEtcd
import KVReplica
import NetPKI
import Raft
import Recovery
import System

struct SnapshotCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "snapshot", abstract: "Save, inspect and restore snapshots of the replicated store.",
        subcommands: [Save.self, Restore.self, Inspect.self])

    struct Save: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "save", abstract: "Save a running member, or the data directory of a stopped one.")
        @Argument(help: "The file to write.") var file: String
        @OptionGroup var endpoint: EndpointArguments
        @Option(help: "Instead of an endpoint: the data directory of a stopped member.") var dataDir: String?

        func run() async throws {
            guard Files.status(file) == nil else { throw CommandFailure("\(file) exists already") }
            if let dataDir {
                try PartialFile.write(file) { descriptor in
                    try SnapshotWriter(try StoppedStore(dataDir).export()).writeWithDigest(to: descriptor)
                }
            } else {
                try await endpoint.saveSnapshot(to: file)
            }
            let contents = try SnapshotContents(path: file)
            printLine(
                "saved revision \(contents.revision), \(contents.records.count) keys, \(contents.bytes) bytes to "
                    + "\(file)"
            )
        }
    }

    struct Restore: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "restore",
            abstract: "Make the data directory of a member of a new cluster.",
            discussion: """
                Every member of the new cluster is restored from the same file with the same flags, except for its \
                name and directory. Members of the old cluster cannot talk to the new one. Its revision is far above \
                the old one's, and everything before it is compacted, so that watchers list again.
                """)
        @Argument(help: "A snapshot file written by Tern or by etcd.") var file: String
        @Option(help: "The directory to make.") var dataDir: String
        @OptionGroup var newCluster: NewClusterArguments
        @Option(help: "Restore the keys as they were at this revision.") var revision: Int64?
        @Option(help: "Restore the keys as they were at this time: 2026-01-31T13:00:00Z, or seconds since 1970.")
        var at: String?
        @Flag(help: "Accept a file without a trailing checksum, such as a copied database.") var skipHashCheck = false
        @Option(help: "A file whose first line becomes the password of the user root. The same for every member.")
        var rootPasswordFile: String?

        func run() async throws {
            var contents = try SnapshotContents(path: file, target: try target(), isChecked: !skipHashCheck)
            // The users whose password hash is etcd's, and who therefore need a new password.
            let lockedUsers = try contents.adoptUsers(rootPassword: try rootPassword())
            // `contents.target` is the revision that `--at` or `--revision` selected, or else the newest one.
            let bump: Int64 = try newCluster.bump(for: contents)
            let cluster = try newCluster.cluster(of: contents.digest, contents.target, bump: bump)
            var store = contents.begin(after: bump)
            let fencingNotes: [String] = store.awaitFencingReports()
            try store.write(
                to: dataDir, members: cluster.members, me: cluster.me, cluster: cluster.id,
                witness: cluster.witness)
            printLine(
                "restored \(contents.records.count) keys of revision \(contents.target) as revision \(store.revision)")
            printLine("cluster \(String(cluster.id, radix: 16)), member \(newCluster.name) in \(dataDir)")
            for line in fencingNotes + newCluster.notes { printLine(line) }
            if store.auth != nil { printLine("restored \(contents.auth.summary)") }
            if !lockedUsers.isEmpty {
                let userNames = lockedUsers.map(\.text).joined(separator: ", ")
                printLine(
                    "warning: tern cannot verify etcd's password hashes; these users cannot log in with a password "
                        + "until 'etcdctl user passwd' sets a new one: \(userNames)")
            }
            // Detects the data of kube-apiserver, which Tern's masters cannot read.
            if ForeignStore.isForeign(count: { contents.records.count($0) }) {
                printLine("note: \(ForeignStore.explanation)")
            }
        }

        private func rootPassword() throws -> [UInt8]? {
            guard let rootPasswordFile else { return nil }
            let line = try PrivateFile.read(rootPasswordFile).prefix { !$0.isNewline }
            guard !line.isEmpty else { throw ValidationError("--root-password-file: its first line is empty") }
            return Array(line.utf8)
        }

        private func target() throws -> SnapshotTarget { try SnapshotTarget(at: at, revision: revision) }
    }

    struct Inspect: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "inspect", abstract: "Show what a snapshot contains, and whether it is intact.")
        @Argument(help: "The snapshot.") var file: String
        @Flag(help: "Accept a file without a trailing checksum.") var skipHashCheck = false
        @Flag(help: "List the keys.") var keys = false

        func run() async throws {
            let contents = try SnapshotContents(path: file, isChecked: !skipHashCheck)
            printLine("revisions \(contents.compactRevision) to \(contents.revision)")
            printLine("keys      \(contents.records.count), \(contents.versionCount) versions, \(contents.bytes) bytes")
            printLine("leases    \(contents.leases.count)")
            if !contents.auth.isEmpty { printLine("auth      \(contents.auth.summary)") }
            for member in contents.members { printLine("member    \(member)") }
            if let first = contents.times.first, let last = contents.times.last {
                printLine(
                    "times     \(UnixTime.text(first.unixMilliseconds)) to \(UnixTime.text(last.unixMilliseconds))")
            }
            printLine("sha256    \(contents.digest.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined())")
            guard keys else { return }
            contents.records.forEach(.all) { record in
                printLine("\(record.modRevision)\t\(record.value.count)\t\(record.key.text)")
                return true
            }
        }
    }
}

extension AuthTable {
    fileprivate var summary: String {
        "\(users.count) users and \(roles.count) roles, authentication \(isEnabled ? "enabled" : "disabled")"
    }
}

extension SnapshotTarget {
    /// Parses the options `--at` and `--revision`.
    init(at: String?, revision: Int64?) throws {
        switch (at, revision) {
        case (nil, nil): self = .latest
        case (nil, let revision?): self = .revision(Revision(revision))
        case (let at?, nil):
            guard let time = UnixTime.milliseconds(at) else { throw ValidationError("--at: invalid time: \(at)") }
            self = .time(time)
        default: throw ValidationError("--revision and --at exclude each other")
        }
    }
}

/// The members of a new cluster.
struct NewClusterArguments: ParsableArguments {
    @Option(help: "This member's name.") var name = "default"
    @Option(help: "The members of the new cluster: a=http://10.0.0.1:2380,b=... [default: this one alone]")
    var initialCluster: String?
    @Option(help: "The witness in --initial-cluster, if any; it stores no keys. The same for every member.")
    var initialWitness: String?
    @Option(help: "The token that the members will be started with ('tern' for masters).")
    var initialClusterToken = "etcd-cluster"
    @Option(
        help: """
            The time of this restore, the same for every member: 2026-01-31T13:00:00Z, or seconds since 1970. It puts \
            the revision above those of earlier restores. [default: now for one member, else the snapshot's time]
            """) var generation: String?
    @Option(help: "Instead of --generation: the amount by which to increase the revision.") var bumpRevision: Int64?

    /// Clocks of the members' machines may differ by so much.
    private static let generationAheadMillisecondsMax: Int64 = 60_000
    private var isAlone: Bool { initialCluster?.contains(",") != true }

    /// Lines for the operator.
    var notes: [String] {
        guard !isAlone, generation == nil, bumpRevision == nil else { return [] }
        return [
            "note: if this cluster was restored before, it may repeat revisions, and clients would miss changes. Then "
                + "restore every member with the same --generation, which is the present time"
        ]
    }

    /// The amount by which the revision rises. Several members get the same one from the same file and flags.
    func bump(for contents: SnapshotContents) throws -> Int64 {
        switch (generation, bumpRevision) {
        case (nil, nil):
            return isAlone
                ? Generation.bumpNow(from: contents.revision)
                : Generation.bump(from: contents.revision, restoring: contents.target, times: contents.times)
        case (nil, let bump?):
            guard bump >= 0, bump <= 1 << 52 else { throw ValidationError("--bump-revision is out of range") }
            return bump
        case (let text?, nil):
            let latest: Int64 = Int64(Timestamp.nowSeconds() * 1000) + Self.generationAheadMillisecondsMax
            guard let time = UnixTime.milliseconds(text), time <= latest,
                time >= contents.times.last?.unixMilliseconds ?? 0,
                let bump = Generation.bump(from: contents.revision, atUnixMilliseconds: time)
            else { throw ValidationError("--generation must be a time between the snapshot and now, not \(text)") }
            return bump
        default: throw ValidationError("--generation and --bump-revision exclude each other")
        }
    }

    struct Cluster {
        var members: [Member]
        var me: PeerID
        var id: UInt64
        var witness: PeerID?
    }

    /// The members and the cluster's ID. All members that are restored from the same data get the same ID.
    func cluster(of digest: [UInt8], _ revision: Revision, bump: Int64) throws -> Cluster {
        let text = initialCluster ?? "\(name)=http://localhost:2380"
        guard let parsed = InitialMember.parse(text) else {
            throw ValidationError("--initial-cluster is malformed: \(text)")
        }
        let members = parsed.map {
            Member(id: $0.id(token: initialClusterToken), name: $0.name, host: $0.host, port: $0.port)
        }
        guard let me = members.first(where: { $0.name == name })?.id else {
            throw ValidationError("--initial-cluster does not name \(name)")
        }
        let witness = members.first { $0.name == initialWitness }?.id
        guard (witness == nil) == (initialWitness == nil) else {
            throw ValidationError("--initial-cluster does not name the witness \(initialWitness ?? "")")
        }
        var hashInput = [
            initialClusterToken, digest.map(String.init).joined(separator: ","), "\(revision)", "\(bump)"
        ]
        let addresses = parsed.map { "\($0.name)=\($0.host):\($0.port)" }.sorted()
        hashInput += addresses
        if let initialWitness { hashInput.append("witness \(initialWitness)") }
        return Cluster(members: members, me: me, id: fnv64(hashInput.joined(separator: "/")), witness: witness)
    }
}

/// Parses times that users write.
enum UnixTime {
    /// Parses `2026-01-31T13:00:00Z` or seconds since 1970; nil if the text is neither. Returns the last millisecond
    /// of that second, so that a restore includes all writes within it.
    static func milliseconds(_ text: String) -> Int64? {
        if let seconds = Int64(text), seconds >= 0, seconds < 1 << 40 { return seconds * 1000 + 999 }
        guard let match = text.wholeMatch(of: #/(\d{4})-(\d\d)-(\d\d)T(\d\d):(\d\d):(\d\d)Z/#) else { return nil }
        let (_, yearText, monthText, dayText, hourText, minuteText, secondText) = match.output
        guard let year = Int32(yearText), let month = Int32(monthText), let day = Int32(dayText),
            let hour = Int32(hourText), let minute = Int32(minuteText), let second = Int32(secondText),
            (1970...9999).contains(year), (1...12).contains(month), (1...31).contains(day), hour < 24, minute < 60,
            second < 61
        else { return nil }
        var parts = tm()
        (parts.tm_year, parts.tm_mon, parts.tm_mday) = (year - 1900, month - 1, day)
        (parts.tm_hour, parts.tm_min, parts.tm_sec) = (hour, minute, second)
        let seconds = timegm(&parts)
        return seconds < 0 ? nil : Int64(seconds) * 1000 + 999
    }

    static func text(_ milliseconds: Int64) -> String {
        var seconds = time_t(milliseconds / 1000)
        var parts = tm()
        gmtime_r(&seconds, &parts)
        var buffer = [CChar](repeating: 0, count: 32)
        let count = strftime(&buffer, buffer.count, "%Y-%m-%dT%H:%M:%SZ", &parts)
        return String(decoding: buffer[..<count].map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }
}
