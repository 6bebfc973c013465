// The options that mean the same in every command: the form of the output, consent, and the choice of the cluster.
import Admin
import ArgumentParser
import Machine
import Program

extension CommandReport.Form: ExpressibleByArgument {}

extension NameSpecification {
    /// `-o` and `--output`. As with kubectl, `-ojson` works too.
    static var output: NameSpecification { [.customShort("o", allowingJoined: true), .customLong("output")] }
}

extension ArgumentHelp {
    static var form: ArgumentHelp { "The form of the result." }
}

struct ConsentOptions: ParsableArguments {
    @Flag(help: "Say what would happen, and change nothing.") var dryRun: Bool = false
    @Flag(name: .shortAndLong, help: "Do not ask for a confirmation.") var yes: Bool = false

    var value: Consent { dryRun ? .dryRun : yes ? .given : .asked }
}

/// The directories of this machine's services.
struct MachineOptions: ParsableArguments {
    @Option(
        help: "The data directory of this machine. [default: the one it was installed with, otherwise /var/lib/tern]")
    var dataDir: String?
    @Option(help: "The directory with the settings of this machine's services. [default: /etc/tern]") var configDir:
        String?

    var services: MachineServices { MachineServices(dataDir: dataDir, configDir: configDir) }

    func validate() throws {
        for case (let flag, let path?) in [("--data-dir", dataDir), ("--config-dir", configDir)]
        where !path.hasPrefix("/") {
            throw ValidationError("\(flag) must be an absolute path, not '\(path)'")
        }
    }
}

/// For a command that needs only the files with the cluster's keys.
struct IdentityOptions: ParsableArguments {
    @Option(help: "A directory with a cluster's CAs and keys. [default: the development cluster's, else this master's]")
    var pkiDir: String?
    @OptionGroup var machine: MachineOptions

    func request(changes: Bool) -> ClusterRequest {
        var request = ClusterRequest(.keys, changes: changes, machine: machine.services)
        request.pkiDir = pkiDir
        return request
    }

    func target(changes: Bool) throws -> ClusterTarget { try ClusterTarget(request(changes: changes)) }
}

/// For a command that calls the masters with the cluster's keys.
struct ClusterOptions: ParsableArguments {
    static let title: String = "Cluster"

    @Option(help: "The masters: host:port,host:port,... [default: those of the chosen cluster]") var server: String?
    @OptionGroup var identity: IdentityOptions

    func request(changes: Bool, store: StoreOption? = nil) -> ClusterRequest {
        var request = identity.request(changes: changes)
        request.storeURL = store?.endpoint
        request.servers = server?.split(separator: ",").map { String($0.trimmingPrefix("https://")) }
        return request
    }

    func target(changes: Bool, store: StoreOption? = nil) throws -> ClusterTarget {
        try ClusterTarget(request(changes: changes, store: store))
    }

    func validate() throws {
        guard server?.split(separator: ",").isEmpty != true else { throw ValidationError("--server names no master") }
    }
}

/// For a command that also calls a master's store.
struct StoreOption: ParsableArguments {
    @Option(help: "The client URL of a master's store. [default: that of a master that answers]") var endpoint: String?
}

/// For a command that acts with the user's own rights.
struct KubeconfigOptions: ParsableArguments {
    @Option(
        help: "A kubeconfig, as kubectl reads it. [default: the local cluster, $KUBECONFIG or ~/.kube/config]")
    var kubeconfig: String?
    @Option(help: "A context of the kubeconfig. [default: its current one]") var context: String?

    func added(to request: ClusterRequest, need: ClusterRequest.Need) -> ClusterRequest {
        var request = request
        (request.need, request.kubeconfig, request.context) = (need, kubeconfig, context)
        return request
    }

    func target() throws -> ClusterTarget {
        try ClusterTarget(added(to: ClusterRequest(.user, changes: false), need: .user))
    }
}

/// For a command that needs only the API.
struct APIOptions: ParsableArguments {
    @OptionGroup var user: KubeconfigOptions
    @OptionGroup var keys: ClusterOptions

    func request(changes: Bool) -> ClusterRequest { user.added(to: keys.request(changes: changes), need: .api) }

    func target(changes: Bool) throws -> ClusterTarget { try ClusterTarget(request(changes: changes)) }
}

/// For a command that calls any store: a master's, that of `tern kv`, or etcd.
struct EndpointOptions: ParsableArguments {
    @Option(help: "A member's client URL. [default: a master of the chosen cluster, otherwise http://127.0.0.1:2379]")
    var endpoint: String?
    @Option(help: "With --endpoint: the CA file for verifying the member's certificate.") var cacert: String?
    @Option(help: "The client certificate.") var cert: String?
    @Option(help: "The key of --cert.") var key: String?

    func validate() throws {
        guard (cert == nil) == (key == nil) else { throw ValidationError("--cert and --key go together") }
        guard cert == nil || cacert != nil else { throw ValidationError("--cert and --key need --cacert") }
        guard cacert == nil || endpoint != nil else { throw ValidationError("--cacert needs --endpoint") }
    }

    /// An identity in `request` replaces the files.
    func store(_ request: ClusterRequest) async throws -> StoreClient {
        var request = request
        request.storeURL = endpoint
        if request.pkiDir != nil, cacert != nil { printError("warning: --pki-dir replaces --cacert, --cert and --key") }
        return try await request.store(credentials: request.pkiDir == nil ? cacert.map { ($0, cert, key) } : nil)
    }
}
