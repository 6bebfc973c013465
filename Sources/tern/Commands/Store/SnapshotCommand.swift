// `tern snapshot save|restore|inspect`: saves all data of a store to one file in the format of etcd's snapshots, from a
// running member or a stopped data directory, and makes data directories of a new cluster from it.
import Admin
import ArgumentParser
import KVEtcd
import Machine
import Program

struct SnapshotCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "snapshot", abstract: "Save, inspect and restore snapshots of the replicated store.",
        subcommands: [Save.self, Restore.self, Inspect.self])

    struct Save: ReportingCommand {
        static let configuration = CommandConfiguration(
            commandName: "save",
            abstract: "Save a snapshot of a running member, or of a stopped member's data directory.")
        @Argument(help: "The file to write.") var file: String
        @Option(help: "Instead of an endpoint: the data directory of a stopped member.") var dataDir: String?
        @Option(name: .output, help: .form) var form: CommandReport.Form = .text
        @OptionGroup(title: ClusterOptions.title) var endpoint: EndpointOptions
        @Option(help: "For a master, instead of --cacert, --cert and --key: its identity directory.") var pkiDir:
            String?
        @Option(help: "The directory with the settings of this machine's services. [default: /etc/tern]") var configDir:
            String?

        func validate() throws {
            guard dataDir == nil || (endpoint.endpoint == nil && pkiDir == nil && configDir == nil) else {
                throw ValidationError("--data-dir excludes --endpoint, --pki-dir and --config-dir")
            }
        }

        func report() async throws -> CommandReport {
            if let dataDir { return try await Snapshots.save(.stopped(dataDirectory: dataDir), to: file) }
            var request = ClusterRequest(.keys, changes: true, machine: MachineServices(configDir: configDir))
            request.pkiDir = pkiDir
            return try await Snapshots.save(.running(try await endpoint.store(request)), to: file)
        }
    }

    struct Restore: ActingCommand {
        static let configuration = CommandConfiguration(
            commandName: "restore",
            abstract: "Restore a snapshot into the data directory of one member of a new cluster.",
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

        func run() throws {
            try Snapshots.restore(
                file, at: try SnapshotTarget(at: at, revision: revision), isChecked: !skipHashCheck, to: dataDir,
                as: newCluster.value, rootPasswordFile: rootPasswordFile)
        }
    }

    struct Inspect: ReportingCommand {
        static let configuration = CommandConfiguration(
            commandName: "inspect", abstract: "Show what a snapshot contains, and whether it is intact.")
        @Argument(help: "The snapshot.") var file: String
        @Flag(help: "Accept a file without a trailing checksum.") var skipHashCheck = false
        @Flag(help: "List the keys.") var keys = false
        @Option(name: .output, help: .form) var form: CommandReport.Form = .text

        func report() throws -> CommandReport {
            try Snapshots.inspect(file, isChecked: !skipHashCheck, listsKeys: keys)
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

    var value: NewCluster {
        var cluster = NewCluster(name: name, token: initialClusterToken)
        (cluster.initialCluster, cluster.initialWitness) = (initialCluster, initialWitness)
        (cluster.generation, cluster.bumpRevision) = (generation, bumpRevision)
        return cluster
    }
}
