// `tern encryption`: shows how values are stored, enables encryption at rest in an older cluster, and rotates keys. It
// changes only this master's file; the operator copies that to the other masters over a trusted channel.
import API
import ArgumentParser
import Glibc
import Identity
import KVCore
import KVEtcd
import NetPKI
import Objects
import Operations
import System

struct EncryptionCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "encryption", abstract: "Encryption at rest: show it, turn it on, change keys.",
        subcommands: [Status.self, Enable.self, Rotate.self, Prune.self])

    /// The flags of all subcommands. They locate the cluster's EncryptionConfiguration and its store.
    struct ClusterOptions: ParsableArguments {
        @Option(help: "The cluster's identity directory. [default: this master's, or the development cluster's]")
        var pkiDir: String?
        @Option(help: "The client URL of a master's store. [default: this master's]") var endpoint: String?
        @OptionGroup var machine: MachineServices

        /// The directory with the cluster's CAs and keys.
        func identityDirectory() throws -> String {
            if let pkiDir { return pkiDir }
            if try machine.settings(.master) != nil { return "\(machine.dataDir)/pki" }
            guard let developmentDirectory = try Layout.current(unlessInstalled: .master)?.pki else {
                throw CommandFailure("this machine is no master: name the identity's directory with --pki-dir")
            }
            return developmentDirectory
        }

        /// The path of the EncryptionConfiguration: from the master's flags, else in the identity directory.
        func configurationPath() throws -> String {
            let configuredPath = pkiDir == nil ? try machine.settings(.master)?["--encryption-provider-config"] : nil
            return try configuredPath ?? KeyFile.path(identityDirectory())
        }

        func configuration() throws -> (json: JSON, keys: KeyRing) {
            let file = try configurationPath()
            guard PrivateFile.exists(file) else {
                throw CommandFailure("encryption is off: there is no \(file). 'tern encryption enable' makes it")
            }
            let text = Array(try PrivateFile.read(file).utf8)
            return (try YAML.parse(text), KeyRing(try EncryptionConfiguration(text: text, file: file)))
        }

        /// The client address of a master's store. For the development cluster the program starts again inside that
        /// cluster's network.
        private func storeAddress() async throws -> String {
            if let endpoint { return endpoint }
            let master = try machine.settings(.master)
            guard pkiDir == nil, master == nil, let layout = try Layout.current(unlessInstalled: .master) else {
                let address = master?["--advertise-address"] ?? "127.0.0.1"
                return "https://\(address.bracketed):\(InstalledMaster.storePort(master))"
            }
            try layout.enterNetwork()
            return try await layout.storeURL()
        }

        /// Takes a snapshot of a running master's store, and returns its contents with the values still encrypted.
        func snapshot() async throws -> SnapshotContents {
            let member = EndpointArguments(master: try await storeAddress(), identity: try identityDirectory())
            var template = Array("/tmp/tern-encryption-XXXXXX".utf8CString)
            guard mkdtemp(&template) != nil else { throw FileError("mkdtemp", "/tmp") }
            let folder = String(decoding: template.dropLast().map { UInt8(bitPattern: $0) }, as: UTF8.self)
            defer { do { try Subprocess.run(["rm", "-rf", folder]) } catch { printError("\(error)") } }
            try await member.saveSnapshot(to: "\(folder)/store")
            return try SnapshotContents(path: "\(folder)/store")
        }

        func write(_ json: JSON) throws {
            let text = YAML.text(json), file = try configurationPath()
            // Validates the file first, so that a file that the masters would refuse is never written.
            _ = try EncryptionConfiguration(text: Array(text.utf8), file: file)
            try PrivateFile.write(text, to: file)
        }
    }

    struct Status: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Count the stored values by resource and key, as they are in the store.")
        @OptionGroup var options: ClusterOptions

        func run() async throws {
            let keys = try options.configuration().keys
            // The number of values for each pair [resource, encryption key]. The closure returns true to continue.
            var counts: [[String]: Int] = [:]
            var staleCount = 0
            try await options.snapshot().records.forEach(.prefix(Key("/registry/"))) { record in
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
            Self.printTable([["RESOURCE", "KEY", "VALUES"]] + rows)
            printLine(
                staleCount == 0
                    ? "all values are stored as configured" : "\(staleCount) values are still to be written anew")
        }

        /// Turns `/registry/<group>/<plural>/...` into `<plural>.<group>`, or into `<plural>` for the core group.
        private static func resourceName(of key: Key) -> String {
            let parts = key.text.split(byte: "/").map(String.init)
            guard parts.count > 2 else { return "" }
            let (group, plural) = (parts[1], parts[2])
            return group == "core" ? plural : "\(plural).\(group)"
        }

        /// Prints rows of three columns, and pads the first two.
        private static func printTable(_ rows: [[String]]) {
            let widths = (0..<2).map { column in rows.map { $0[column].count }.max() ?? 0 }
            for row in rows {
                let cells = zip(row, widths).map { $0 + String(repeating: " ", count: $1 - $0.count + 2) }
                printLine(cells.joined() + row[2])
            }
        }
    }

    struct Enable: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Make a key for a cluster that does not encrypt yet.")
        @OptionGroup var options: ClusterOptions

        func run() throws {
            let file = try options.configurationPath()
            guard Files.status(file) == nil else { throw CommandFailure("\(file) exists already: encryption is on") }
            try KeyFile.make(in: try options.identityDirectory())
            printLine("made \(file)")
            printLine("Copy it to the same place on the other masters, then restart all masters, one after the other.")
            printLine("Secrets are encrypted once every master has the file; the leading master rewrites the old ones.")
        }
    }

    struct Rotate: ParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Add a new key, which encrypts from now on.")
        @OptionGroup var options: ClusterOptions

        func run() throws {
            let (json, name) = try KeyRotation.withNewKey(try options.configuration().json)
            try options.write(json)
            printLine("added \(name) to \(try options.configurationPath())")
            printLine("Copy the file to the same place on the other masters: no restart is needed.")
            printLine("Ten minutes after 'tern encryption status' shows only \(name), run 'tern encryption prune'.")
        }
    }

    struct Prune: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Remove the keys that no stored value needs.")
        @OptionGroup var options: ClusterOptions

        func run() async throws {
            let json = try options.configuration().json
            var usedKeyNames: Set<String> = []
            try await options.snapshot().records.forEach(.prefix(Key("/registry/"))) { record in
                if record.isEncrypted { usedKeyNames.insert(KeyRing.name(of: record.value)) }
                return true
            }
            let (pruned, removed) = KeyRotation.withoutUnused(json, used: usedKeyNames)
            guard !removed.isEmpty else { return printLine("every key is in use") }
            try options.write(pruned)
            printLine("removed \(removed.joined(separator: ", ")) from \(try options.configurationPath())")
            printLine(
                "Copy the file to the same place on the other masters. Older backups have the old keys with them.")
        }
    }
}
