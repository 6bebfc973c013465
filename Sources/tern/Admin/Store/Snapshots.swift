// Saves all data of a store to one file in the format of etcd's snapshots, describes such a file, and makes data
// directories of a new cluster from it.
import API
import KVCore
import KVEtcd
import KVReplica
import NetPKI
import Operations
import Program
import System

package enum Snapshots {
    package enum Source {
        case running(StoreClient)
        case stopped(dataDirectory: String)
    }

    package static func save(_ source: Source, to file: String) async throws -> CommandReport {
        guard Files.status(file) == nil else { throw CommandFailure("\(file) exists already: name another file") }
        switch source {
        case .running(let store): try await store.saveSnapshot(to: file)
        case .stopped(let directory):
            try PartialFile.write(file) {
                try SnapshotWriter(try StoppedStore(directory).export()).writeWithDigest(to: $0)
            }
        }
        let contents = try SnapshotContents(path: file)
        return CommandReport(
            "saved revision \(contents.revision), \(contents.records.count) keys, \(contents.bytes) bytes to \(file)",
            tree(contents, file))
    }

    package static func inspect(_ file: String, isChecked: Bool, listsKeys: Bool) throws -> CommandReport {
        let contents = try SnapshotContents(path: file, isChecked: isChecked)
        var rows: [[String]] = [
            ["revisions", "\(contents.compactRevision) to \(contents.revision)"],
            ["keys", "\(contents.records.count), \(contents.versionCount) versions, \(contents.bytes) bytes"],
            ["leases", "\(contents.leases.count)"]
        ]
        if !contents.auth.isEmpty { rows.append(["auth", contents.auth.summary]) }
        rows += contents.members.map { ["member", $0] }
        if let first = contents.times.first, let last = contents.times.last {
            rows.append(["times", "\(UnixTime.text(first.unixMilliseconds)) to \(UnixTime.text(last.unixMilliseconds))"]
            )
        }
        var (lines, tree) = (TextTable(nil, rows + [["sha256", digest(contents)]], gap: 1).lines, tree(contents, file))
        guard listsKeys else { return CommandReport(lines: lines, tree) }
        var entries: [JSON] = []
        contents.records.forEach(.all) { record in
            lines.append("\(record.modRevision)\t\(record.value.count)\t\(record.key.text)")
            entries.append([
                "key": .string(record.key.text), "revision": .int(record.modRevision.rawValue),
                "bytes": .int(Int64(record.value.count))
            ])
            return true
        }
        tree["items"] = .array(entries)
        return CommandReport(lines: lines, tree)
    }

    private static func digest(_ contents: SnapshotContents) -> String {
        contents.digest.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
    }

    private static func tree(_ contents: SnapshotContents, _ file: String) -> JSON {
        [
            "file": .string(file), "revision": .int(contents.revision.rawValue),
            "compactRevision": .int(contents.compactRevision.rawValue), "keys": .int(Int64(contents.records.count)),
            "bytes": .int(Int64(contents.bytes)), "leases": .int(Int64(contents.leases.count)),
            "sha256": .string(digest(contents))
        ]
    }

    /// Makes `dataDir` the data directory of a member of `newCluster`.
    package static func restore(
        _ file: String, at target: SnapshotTarget, isChecked: Bool, to dataDir: String, as newCluster: NewCluster,
        rootPasswordFile: String?
    ) throws {
        var contents = try SnapshotContents(path: file, target: target, isChecked: isChecked)
        // The users whose password hash is etcd's, and who therefore need a new password.
        let lockedUsers = try contents.adoptUsers(rootPassword: try rootPasswordFile.map(rootPassword))
        // `contents.target` is the revision that `--at` or `--revision` selected, or else the newest one.
        let bump: Int64 = try newCluster.bump(for: contents)
        let cluster = try newCluster.cluster(of: contents.digest, contents.target, bump: bump)
        var store = contents.begin(after: bump)
        let fencingNotes: [String] = store.distrustNodes()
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

    private static func rootPassword(_ file: String) throws -> [UInt8] {
        let line = try PrivateFile.read(file).prefix { !$0.isNewline }
        guard !line.isEmpty else { throw CommandFailure.usage("--root-password-file: its first line is empty") }
        return Array(line.utf8)
    }
}

extension AuthTable {
    fileprivate var summary: String {
        "\(users.count) users and \(roles.count) roles, authentication \(isEnabled ? "enabled" : "disabled")"
    }
}

extension SnapshotTarget {
    /// Parses the options `--at` and `--revision`.
    package init(at: String?, revision: Int64?) throws {
        switch (at, revision) {
        case (nil, nil): self = .latest
        case (nil, let revision?): self = .revision(Revision(revision))
        case (let at?, nil):
            guard let time = UnixTime.milliseconds(at) else { throw CommandFailure.usage("--at: invalid time: \(at)") }
            self = .time(time)
        default: throw CommandFailure.usage("--revision and --at exclude each other")
        }
    }
}
