// `tern undelete`: restores deleted objects as they were at a time or revision, from the history of the store or from a
// backup. It creates missing objects and changes no existing one.
import API
import APIClient
import ArgumentParser
import Glibc
import Identity
import KVCore
import KVEtcd
import Objects
import Operations
import System

struct UndeleteCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "undelete", abstract: "Bring back deleted objects, or a whole namespace, as they were at a time.",
        discussion: """
            tern undelete namespace/shop --ago 5m --dry-run
            tern undelete deployment/web service/web -n shop --at 2026-01-31T13:00:00Z

            Objects that exist are left as they are. Objects owned by a controller, such as a Deployment's pods, are \
            recreated by that controller. A master keeps history for five to ten minutes; --from FILE reaches further \
            back.
            """)
    enum Format: String, ExpressibleByArgument, CaseIterable { case text, yaml }
    @Argument(
        help: """
            Objects to restore: single objects (deployment/web service/web), several of one type (deployment web api), \
            all of one type (deployments), or a namespace with everything in it (namespace/shop).
            """) var objects: [String]
    @Option(name: .shortAndLong, help: "The namespace of the objects.") var namespace = "default"
    @Option(help: "Restore the state at this time: 2026-01-31T13:00:00Z, or seconds since 1970.") var at: String?
    @Option(help: "Restore the state from this long ago: 90s, 5m, 2h.") var ago: String?
    @Option(help: "Restore the state at this revision.") var revision: Int64?
    @Option(
        help: """
            Read the objects from this file, written by 'tern backup' or 'tern snapshot save', instead of from the \
            running store.
            """) var from: String?
    @Flag(help: "Show what would come back, and change nothing.") var dryRun = false
    @Option(name: .shortAndLong, help: "With --dry-run: text or yaml.") var output = Format.text
    @Option(help: "The cluster's identity directory. [default: this master's, or the development cluster's]")
    var pkiDir: String?
    @Option(help: "With --pki-dir: the masters, host:port,host:port,...") var server: String?
    @Option(help: "The client URL of a master's store. [default: that of a master that answers]")
    var endpoint: String?
    @OptionGroup var machine: MachineServices

    func validate() throws {
        let timeFlagCount = [at != nil, ago != nil, revision != nil].filter { $0 }.count
        // Without a time, restores the newest state in the backup.
        guard timeFlagCount == 1 || (timeFlagCount == 0 && from != nil) else {
            throw ValidationError("say when: one of --at, --ago and --revision")
        }
        guard output == .text || dryRun else { throw ValidationError("--output is for --dry-run") }
    }

    func run() async throws {
        // The built-in API resources, with their names and kinds.
        let schema = SchemaTable()
        let selection = try Selection(objects, namespace: namespace, schema: schema)
        let (connection, identity) = try open()
        let past = try await pastObjects(connection, identity, selection, schema)
        guard !past.isEmpty else {
            await connection.client.shutdown()
            throw CommandFailure("nothing of that existed then")
        }
        let plan = UndeletePlan(past, present: try await existingUIDs(connection.client, past))
        if dryRun { printPlan(plan) } else { try await create(plan, connection.client) }
        await connection.client.shutdown()
    }

    /// Connects to the cluster. `identity` is the directory with the cluster's CAs and keys.
    private func open() throws -> (ClusterAccess.Connection, identity: String) {
        let master = try machine.settings(.master)
        // The store of the development cluster cannot be reached through the gateway.
        if pkiDir == nil, master == nil, let layout = try Layout.current(unlessInstalled: .master) {
            try layout.enterNetwork()
            return (try layout.connectToMasters(), layout.pki)
        }
        var cluster = ClusterAccess()
        cluster.pkiDir = pkiDir ?? (master == nil ? nil : "\(machine.dataDir)/pki")
        let host = master?["--advertise-address"] ?? "127.0.0.1"
        cluster.server = server ?? "\(host.bracketed):\(master?["--secure-port"] ?? "6443")"
        return (try cluster.open(), try cluster.identityDirectory)
    }

    private func target() throws -> SnapshotTarget {
        guard let ago else { return try SnapshotTarget(at: at, revision: revision) }
        guard let seconds = BootstrapTokenSecret.seconds(ago), seconds > 0 else {
            throw ValidationError("--ago is a time such as 30m, 1h30m or 7d, not \(ago)")
        }
        return .time(Int64(Timestamp.nowSeconds() * 1000) - seconds * 1000)
    }

    // MARK: - Reading the old objects

    /// Reads the selected objects as they were at the target time, from `--from` or from a fresh snapshot of the store.
    private func pastObjects(
        _ connection: ClusterAccess.Connection, _ identity: String, _ selection: Selection, _ schema: SchemaTable
    ) async throws -> [DeletedObject] {
        var template = Array("/tmp/tern-undelete-XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil else { throw FileError("mkdtemp", "/tmp") }
        let folder = String(decoding: template.dropLast().map { UInt8(bitPattern: $0) }, as: UTF8.self)
        defer { do { try Subprocess.run(["rm", "-rf", folder]) } catch { printError("\(error)") } }
        var file = from ?? "\(folder)/\(BackupName.store)"
        let configuredKeyFile = try machine.settings(.master)?["--encryption-provider-config"]
        var keyFiles = [configuredKeyFile, KeyFile.path(identity)]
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
            let store: String = if let endpoint { endpoint } else { try await connection.storeURL() }
            try await EndpointArguments(master: store, identity: identity).saveSnapshot(to: file)
        }
        let contents = try SnapshotContents(path: file, target: try target())
        return Self.objects(contents, selection, schema, try SnapshotKeys(keyFiles))
    }

    /// Decrypts and decodes the snapshot's selected objects. Resources that cannot be created are skipped.
    private static func objects(
        _ contents: SnapshotContents, _ selection: Selection, _ schema: SchemaTable, _ keys: SnapshotKeys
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
                selection.contains(
                    kind.resource, namespace: kind.isNamespaced ? String(parts[4]) : "", name: String(name))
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

    private func printPlan(_ plan: UndeletePlan) {
        if output == .yaml {
            // No object has a new UID yet, so only references to owners that exist now (`present`) are printed.
            for step in plan.steps { printLine("---\n" + YAML.text(step.object([:], present: plan.present))) }
            return
        }
        for step in plan.steps { printLine("would create  \(step.past.key)" + (step.note.map { "  (\($0))" } ?? "")) }
        for skipped in plan.skipped { printLine("left          \(skipped.key)  (\(skipped.why))") }
        printLine("\(plan.steps.count) objects would come back; nothing was changed")
    }

    private func create(_ plan: UndeletePlan, _ client: RESTClient) async throws {
        // Maps the old UID of each recreated object to its new one, so that owner references can be updated.
        var newUIDs: [String: String] = [:]
        var failures = 0
        for step in plan.steps {
            let object = step.object(newUIDs, present: plan.present)
            do throws(StatusError) {
                let created = try await ObjectRestorer.create(step.past.resource, object, client)
                newUIDs[step.past.tree.uid] = created.uid
                printLine("created  \(step.past.key)" + (step.note.map { "  (\($0))" } ?? ""))
            } catch {
                failures += 1
                printLine("failed   \(step.past.key): \(error.message)")
            }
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
        let namespace = object.namespace.isEmpty ? nil : object.namespace
        do throws(StatusError) {
            return try await client.create(resource, namespace: namespace, object)
        } catch {
            if error.isAlreadyExists, resource == .serviceAccounts {
                // A controller creates the default account of each new namespace. The restored fields are added to it.
                return try await client.patch(
                    resource, namespace: namespace, name: object.name, subresource: nil, type: .merge, object)
            }
            let isInvalid = error.code == 422
            guard isInvalid, resource == .services else { throw error }
            // Probably another Service now has the cluster IP or a node port. Retries without them, so that new ones
            // are allocated.
            var withoutAllocations = object
            if object["spec", "clusterIP"]?.string != "None" {
                for member in ["clusterIP", "clusterIPs", "healthCheckNodePort"] {
                    withoutAllocations["spec", member] = nil
                }
            }
            var ports: [JSON] = object["spec", "ports"]?.elements ?? []
            for index in ports.indices { ports[index]["nodePort"] = nil }
            withoutAllocations["spec", "ports"] = .array(ports)
            return try await client.create(resource, namespace: namespace, withoutAllocations)
        }
    }
}
