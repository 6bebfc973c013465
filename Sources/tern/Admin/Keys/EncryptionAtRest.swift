// Shows how values are stored, enables encryption at rest in an older cluster, and rotates keys. It
// changes only this master's file; the operator copies that to the other masters over a trusted channel.
import API
import Identity
import KVCore
import KVEtcd
import Machine
import NetPKI
import Objects
import Operations
import Program
import System

package struct EncryptionAtRest {
    private let target: ClusterTarget
    /// The EncryptionConfiguration: from the master's flags, else in the identity directory.
    private let file: String

    package init(_ target: ClusterTarget) throws {
        self.target = target
        file = try target.master?.settings["--encryption-provider-config"] ?? KeyFile.path(target.identity())
    }

    /// Counts the stored values by resource and key.
    package func status() async throws -> CommandReport {
        let keys = try configuration().keys
        // The number of values for each pair [resource, encryption key]. The closure returns true to continue.
        var counts: [[String]: Int] = [:]
        var staleCount = 0
        try await snapshot().records.forEach(.prefix(Key("/registry/"))) { record in
            // A stale value is not stored as a new write would store it, for example because it has an old key.
            if keys.isStale(record) { staleCount += 1 }
            // Skips unencrypted values that are meant to stay so: their resource has no key for writing.
            guard record.isEncrypted || keys.writer(for: record.key) != nil else { return true }
            let resource = Self.resourceName(of: record.key)
            let key = record.isEncrypted ? KeyRing.name(of: record.value).filter { $0 != "\"" } : "not encrypted"
            counts[[resource, key], default: 0] += 1
            return true
        }
        let rows = counts.map { $0.key + ["\($0.value)"] }.sorted { $0.lexicographicallyPrecedes($1) }
        let summary =
            staleCount == 0
            ? "all values are stored as configured" : "\(staleCount) values are still to be written anew"
        let entries: [JSON] = rows.map {
            ["resource": .string($0[0]), "key": .string($0[1]), "values": .int(Int64($0[2]) ?? 0)]
        }
        return CommandReport(
            lines: TextTable(["RESOURCE", "KEY", "VALUES"], rows).lines + [summary],
            ["resources": .array(entries), "staleValues": .int(Int64(staleCount))])
    }

    package func enable() throws {
        guard Files.status(file) == nil else { return printLine("\(file) exists already: encryption is on") }
        try KeyFile.make(in: try target.identity())
        printLine("made \(file)")
        printLine("Copy it to the same place on the other masters, then restart all masters, one after the other.")
        printLine("Secrets are encrypted once every master has the file; the leading master rewrites the old ones.")
    }

    package func rotate() throws {
        let (json, name) = try KeyRotation.withNewKey(try configuration().json)
        try write(json)
        printLine("added \(name) to \(file)")
        printLine("Copy the file to the same place on the other masters: no restart is needed.")
        printLine("Ten minutes after 'tern encryption status' shows only \(name), run 'tern encryption prune'.")
    }

    package func prune(consent: Consent) async throws {
        let (pruned, removed): (JSON, String) = try await consent.obtain(for: pruning) {
            "The keys \($0.removed) are deleted from \(file)."
        }
        try write(pruned)
        printLine("removed \(removed) from \(file)")
        printLine(
            "Copy the file to the same place on the other masters. Older backups have the old keys with them.")
    }

    /// The configuration without its unused keys, and their names. If there are none, the command ends.
    private func pruning() async throws -> (pruned: JSON, removed: String) {
        let json = try configuration().json
        var usedKeyNames: Set<String> = []
        try await snapshot().records.forEach(.prefix(Key("/registry/"))) { record in
            if record.isEncrypted { usedKeyNames.insert(KeyRing.name(of: record.value)) }
            return true
        }
        guard try configuration().json == json else {
            throw CommandFailure("nothing was done, because \(file) has changed meanwhile")
        }
        let (pruned, removed) = KeyRotation.withoutUnused(json, used: usedKeyNames)
        guard !removed.isEmpty else {
            printLine("every key is in use")
            throw CommandEnd(.success)
        }
        return (pruned, removed.joined(separator: ", "))
    }

    private func configuration() throws -> (json: JSON, keys: KeyRing) {
        guard PrivateFile.exists(file) else {
            _ = try ClusterIdentity(existing: try target.identity())
            throw CommandFailure("encryption is off: there is no \(file). 'tern encryption enable' makes it")
        }
        let text = Array(try PrivateFile.read(file).utf8)
        return (try YAML.parse(text), KeyRing(try EncryptionConfiguration(text: text, file: file)))
    }

    /// The contents of a running master's store, with the values still encrypted.
    private func snapshot() async throws -> SnapshotContents {
        try await withScratchFolder("encryption") { folder in
            try await target.store().saveSnapshot(to: "\(folder)/store")
            return try SnapshotContents(path: "\(folder)/store")
        }
    }

    private func write(_ json: JSON) throws {
        let text = YAML.text(json)
        // A file that the masters would refuse is never written.
        _ = try EncryptionConfiguration(text: Array(text.utf8), file: file)
        try PrivateFile.write(text, to: file)
    }

    /// Turns `/registry/<group>/<plural>/...` into `<plural>.<group>`, or into `<plural>` for the core group.
    private static func resourceName(of key: Key) -> String {
        let parts = key.text.split(byte: "/").map(String.init)
        guard parts.count > 2 else { return "" }
        let (group, plural) = (parts[1], parts[2])
        return group == "core" ? plural : "\(plural).\(group)"
    }
}
