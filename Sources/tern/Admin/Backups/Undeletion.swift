// Restores deleted objects as they were at a time or revision, from the history of the store or from a
// backup. It creates missing objects, and changes no existing one except the released volume of a claim.
import API
import APIClient
import Identity
import KVCore
import KVEtcd
import Machine
import Objects
import Operations
import Program
import System

package struct Undeletion {
    package enum Mode { case restore, showSteps, showObjects }

    private let target: ClusterTarget
    private let time: SnapshotTarget
    /// A backup or a snapshot; nil for the running store.
    private let from: String?
    /// The file with the private key, if the backup is encrypted.
    package var identityFile: String?

    package init(_ target: ClusterTarget, at time: SnapshotTarget, from file: String?) {
        (self.target, self.time, from) = (target, time, file)
    }

    /// `objects` are named as for kubectl.
    package func run(_ objects: [String], namespace: String, _ mode: Mode) async throws -> CommandReport {
        let schema = SchemaTable()
        let selection = try Selection(objects, namespace: namespace, schema: schema)
        let (past, volumes) = try await withScratchFolder("undelete") {
            try await pastObjects(selection, schema, in: $0)
        }
        guard !past.isEmpty else {
            throw CommandFailure("nothing of that existed then: try an earlier time, or another namespace with -n")
        }
        let client = try await target.connect().client
        let plan = UndeletePlan(past, present: try await existingUIDs(client, past))
        let left: [JSON] = plan.skipped.map { ["object": .string($0.key), "reason": .string($0.why)] }
        let tree: JSON = [
            "objects": JSON(strings: plan.steps.map(\.past.key)), "left": .array(left),
            "isDryRun": .bool(mode != .restore)
        ]
        switch mode {
        case .restore:
            try await create(plan, VolumeUndeletion(client: client, pastVolumes: volumes), client)
            return CommandReport("", tree)
        case .showSteps:
            let steps = plan.steps.map { "would create  \($0.past.key)" + ($0.note.map { "  (\($0))" } ?? "") }
            let skipped = plan.skipped.map { "left          \($0.key)  (\($0.why))" }
            return CommandReport(
                lines: steps + skipped + ["\(plan.steps.count) objects would come back; nothing was changed"], tree)
        case .showObjects:
            // No object has a new UID yet, so only references to owners that exist now are printed.
            return CommandReport(
                lines: plan.steps.map { "---\n" + YAML.text($0.object([:], present: plan.present)) }, tree)
        }
    }

    // MARK: - Reading the old objects

    /// Reads the selected objects as they were at the target time, from `--from` or from a fresh snapshot of the store.
    /// Also returns the PersistentVolumes of the claims among them, by name.
    private func pastObjects(
        _ selection: Selection, _ schema: SchemaTable, in folder: String
    ) async throws -> (objects: [DeletedObject], volumes: [String: JSON]) {
        var file = self.from ?? "\(folder)/\(BackupName.store)"
        let configuredKeyFile =
            target.layout == nil ? try target.machine.settings(.master)?["--encryption-provider-config"] : nil
        var keyFiles = [configuredKeyFile, KeyFile.path(try target.identity())]
        let from: String? = try self.from.map {
            try BackupPrograms(scratch: folder).opened($0, identity: identityFile)
        }
        if let from, from.hasSuffix(".tar.gz") {
            try Subprocess.run(["tar", "-C", folder, "-xzf", from, "./\(BackupName.store)"], timeoutSeconds: 3600)
            file = "\(folder)/\(BackupName.store)"
            // Also extracts the backup's encryption keys. A failure is ignored, since unencrypted clusters have no key
            // file.
            let archivedKeyFile = "./pki/\(SealedIdentity.keyFile)"
            if try Subprocess.attempt(["tar", "-C", folder, "-xzf", from, archivedKeyFile]).status == 0 {
                keyFiles.append("\(folder)/pki/\(SealedIdentity.keyFile)")
            }
        } else if from == nil {
            try await target.store().saveSnapshot(to: file)
        }
        let contents: SnapshotContents
        do { contents = try SnapshotContents(path: file, target: time) } catch {
            return try await keptClaims(selection, insteadOf: error)
        }
        let keys: SnapshotKeys = try SnapshotKeys(keyFiles)
        let past: [DeletedObject] = Self.objects(contents, schema, keys) { resource, namespace, name in
            selection.contains(resource, namespace: namespace, name: name)
        }
        let names: Set<String> = Set(past.filter(\.holdsData).compactMap { $0.tree["spec", "volumeName"]?.string })
        let volumes: [DeletedObject] =
            names.isEmpty ? [] : Self.objects(contents, schema, keys) { $0 == .persistentVolumes && names.contains($2) }
        return (past, Dictionary(volumes.map { ($0.tree.name, $0.tree) }, uniquingKeysWith: { first, _ in first }))
    }

    /// The workers have the claims of their kept volumes for longer than the store has its history.
    private func keptClaims(
        _ selection: Selection, insteadOf error: any Error
    ) async throws -> (objects: [DeletedObject], volumes: [String: JSON]) {
        guard from == nil, case .time(let milliseconds) = time else { throw error }
        let (claims, volumes) = try await VolumeUndeletion.keptClaims(
            selection, at: Double(milliseconds) / 1000, try await target.connect().client)
        guard !claims.isEmpty else { throw error }
        printError("note: only claims with a kept volume come back, and other objects need --from: \(error)")
        return (claims, volumes)
    }

    /// Decrypts and decodes the snapshot's selected objects. Resources that cannot be created are skipped.
    private static func objects(
        _ contents: SnapshotContents, _ schema: SchemaTable, _ keys: SnapshotKeys,
        where isSelected: (GroupVersionResource, _ namespace: String, _ name: String) -> Bool
    ) -> [DeletedObject] {
        let served = Dictionary(
            schema.served.filter { $0.verbs.contains("create") }.map { (StoreKey.prefix($0.resource), $0) },
            uniquingKeysWith: { first, _ in first })
        var found: [DeletedObject] = []
        contents.records.forEach(.all) { record in
            // The parts of a key: "", registry, group, plural, and the namespace and name.
            let parts = record.key.text.split(byte: "/", omittingEmptySubsequences: false)
            guard parts.count >= 5, let kind = served[parts[..<4].joined(separator: "/") + "/"],
                parts.count == (kind.isNamespaced ? 6 : 5), let name = parts.last,
                isSelected(kind.resource, kind.isNamespaced ? String(parts[4]) : "", String(name))
            else { return true }
            let value: [UInt8]
            do throws(EncryptionError) { value = try keys.decrypted(record).value } catch {
                printError("\(record.key.text) cannot be decrypted: \(error)")
                return true
            }
            guard let tree = StoredObject(value, revision: record.modRevision)?.tree(kind.kind) else { return true }
            found.append(DeletedObject(resource: kind.resource, tree: tree))
            return true
        }
        return found
    }

    // MARK: - Recreating them

    /// The UIDs of the objects that exist now, by `DeletedObject.key`, for the resources and namespaces of `past`.
    private func existingUIDs(_ client: RESTClient, _ past: [DeletedObject]) async throws -> [String: String] {
        var found: [String: String] = [:]
        let scopes = Set(past.map { ListScope(resource: $0.resource, namespace: $0.tree.namespace) })
        for scope in scopes {
            let namespace = scope.namespace.isEmpty ? nil : scope.namespace
            var options = ListOptions(limit: 500)
            repeat {
                let list = try await client.list(scope.resource, namespace: namespace, options)
                for item in list.items {
                    found[DeletedObject.key(scope.resource, item.namespace, item.name)] = item.uid
                }
                options.continueToken = list.continueToken
            } while !options.continueToken.isEmpty
        }
        return found
    }

    private struct ListScope: Hashable {
        var resource: GroupVersionResource
        var namespace: String
    }

    private func create(_ plan: UndeletePlan, _ volumes: VolumeUndeletion, _ client: RESTClient) async throws {
        // Maps the old UID of each recreated object to its new one, so that owner references can be updated.
        var newUIDs: [String: String] = [:]
        var failures = 0
        for step in plan.steps {
            let object = step.object(newUIDs, present: plan.present)
            do {
                let obstacle: String? = step.past.holdsData ? try await volumes.prepare(object) : nil
                let created = try await ObjectRestorer.create(step.past.resource, object, client)
                newUIDs[step.past.tree.uid] = created.uid
                var notes: [String] = [step.note, obstacle].compactMap { $0 }
                if step.past.holdsData, obstacle == nil, let note = await volumes.finish(object) { notes.append(note) }
                if step.past.resource == .services { notes += ServiceUndeletion.changes(from: object, to: created) }
                printLine("created  \(step.past.key)" + notes.map { "  (\($0))" }.joined())
            } catch {
                failures += 1
                printLine("failed   \(step.past.key): \((error as? StatusError)?.message ?? "\(error)")")
                guard !step.past.holdsData else {
                    throw CommandFailure("stopped, so that no workload makes this claim anew: fix that and repeat")
                }
            }
        }
        for step in plan.steps where step.past.holdsData && !step.owners.isEmpty {
            guard let owners = step.object(newUIDs, present: plan.present)["metadata", "ownerReferences"] else {
                continue
            }
            _ = try await client.patch(
                step.past.resource, namespace: step.past.tree.namespace, name: step.past.tree.name, subresource: nil,
                type: .merge, ["metadata": ["ownerReferences": owners]])
        }
        printLine("\(plan.steps.count - failures) objects came back, \(plan.skipped.count) were left")
        guard failures == 0 else { throw CommandFailure("\(failures) objects did not come back: fix that and repeat") }
    }
}

/// Recreates one deleted object. Handles two conflicts: a ServiceAccount that the cluster has already recreated, and a
/// Service whose IP address or node port is now in use.
private enum ObjectRestorer {
    static func create(
        _ resource: GroupVersionResource, _ object: JSON, _ client: RESTClient
    ) async throws(StatusError) -> JSON {
        if resource == .services { return try await ServiceUndeletion.create(object, client) }
        let namespace = object.namespace.isEmpty ? nil : object.namespace
        do throws(StatusError) {
            return try await client.create(resource, namespace: namespace, object)
        } catch {
            guard error.isAlreadyExists, resource == .serviceAccounts else { throw error }
            // A controller creates the default account of each new namespace. The restored fields are added to it.
            return try await client.patch(
                resource, namespace: namespace, name: object.name, subresource: nil, type: .merge, object)
        }
    }
}
