// `tern join`: makes this machine a worker or a further master of a cluster, with the command that a master printed. It
// trusts the masters only if the hash of their CA equals `--ca-hash`.
import API
import APIClient
import ArgumentParser
import Glibc
import Logging
import NIOCore
import NIOPosix
import NetBalancer
import NetHTTP
import NetPKI
import Operations
import Worker

struct JoinCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "join", abstract: "Make this machine a worker or a master of a cluster.",
        discussion: """
            'tern init' and 'tern token create --join' on a master print the whole command. Flags of 'tern worker' or \
            'tern master' may follow after '--'. Other users of this machine can see a secret among the arguments: \
            --token-file and --identity-key-file read it from a file, or from standard input.
            """)
    @Argument(help: "The masters: host:port,host:port,...") var servers: String
    @Option(help: "The token of the command.") var token: String?
    @Option(help: "A file with the token; -: standard input.") var tokenFile: String?
    @Option(
        name: [.customLong("ca-hash"), .customLong("ca-cert-hash")],
        help: "The hash of the cluster's certificate authority: sha256:...")
    var caHash: String
    @Option(help: "For a master: the key of the cluster's identity.") var identityKey: String?
    @Option(help: "A file with the identity key. If it is also the token's file, the key follows the token.")
    var identityKeyFile: String?
    @Option(help: "This machine's name in the cluster. [default: the machine's]") var name: String?
    @Option(help: "The address by which the other machines reach this one. [default: the machine's]")
    var advertiseAddress: String?
    @Flag(
        help: """
            For a master that lost its data or its cluster, or that replaces an unreachable master of the same name. \
            Data on this machine is moved aside.
            """)
    var replace = false
    @Flag(help: "For a master: also run a worker on this machine, for pods that tolerate masters.") var worker = false
    @Option(parsing: .unconditional, help: "With --worker: flags of 'tern worker', space-separated.")
    var workerOptions = ""
    @OptionGroup var machine: MachineServices
    @Argument(parsing: .postTerminator, help: "Flags of 'tern worker' or 'tern master'.") var flags: [String] = []

    private var isMaster: Bool { identityKey != nil || identityKeyFile != nil }

    func validate() throws {
        guard token != nil || tokenFile != nil else { throw ValidationError("--token or --token-file is missing") }
        try Self.check(token: token, identityKey: identityKey)
        guard caHash.wholeMatch(of: #/sha256:[0-9a-f]{64}/#) != nil else {
            throw ValidationError("--ca-hash is sha256: and 64 hexadecimal digits")
        }
        guard !replace || isMaster else { throw ValidationError("--replace is for masters") }
        guard !worker || isMaster else { throw ValidationError("--worker is for masters") }
        _ = try backends()
    }

    private static func check(token: String?, identityKey: String?) throws {
        guard token.map(NodeJoin.isToken) ?? true else {
            throw ValidationError("a token has the form abcdef.0123456789abcdef")
        }
        guard identityKey.map({ $0.wholeMatch(of: #/[0-9a-f]{64}/#) != nil }) ?? true else {
            throw ValidationError("an identity key has 64 hexadecimal digits")
        }
    }

    /// The token and, for a master, the identity key.
    private func secrets() throws -> (token: String, key: String?) {
        let secrets = try JoinSecrets(
            token: token, tokenFile: tokenFile, identityKey: identityKey, identityKeyFile: identityKeyFile,
            read: SecretFile.words)
        try Self.check(token: secrets.token, identityKey: secrets.identityKey)
        return (secrets.token ?? "", secrets.identityKey)
    }

    func backends() throws -> [Backend] {
        guard let found = NodeJoin.servers(servers) else {
            throw ValidationError("the masters are malformed: '\(servers)' is not like 10.0.0.1:6443,10.0.0.2:6443")
        }
        return found
    }

    func run() async throws {
        try requireRoot("to set up this machine")
        let backends = try self.backends()
        let name = try MachineAddress.name(name)
        let address = try MachineAddress.resolve(advertiseAddress, towards: backends.first?.host)
        var logger = Logger(label: "tern", factory: { StreamLogHandler.standardError(label: $0) })
        logger.logLevel = .error
        let group = MultiThreadedEventLoopGroup.singleton
        let (token, identityKey) = try secrets()
        if let identityKey {
            let join = MasterJoin(
                name: name, address: address, servers: backends, token: token, caHash: caHash, key: identityKey,
                machine: machine, flags: flags, replaces: replace)
            if worker { try machine.requireWorkerNeeds() }
            try await join.run(group: group, logger: logger)
            guard worker else { return }
            let access = try ClusterAccess(identity: "\(machine.dataDir)/pki", servers: backends.map(\.description))
                .open()
            try await machine.addWorker(beside: name, address: address, access, options: workerOptions)
            return await access.client.shutdown()
        }
        let directory = "\(machine.dataDir)/worker"
        let given = try KubeletSettings(flags)
        for note in given.notes { complain("warning: \(note)") }
        let missing = WorkerNeeds.missingPackages(
            hasOtherRuntime: given.arguments.contains { $0.hasPrefix("--container-runtime-endpoint") })
        guard missing.isEmpty else {
            throw CommandFailure("a worker needs more programs: apt-get install \(missing.joined(separator: " "))")
        }
        let join = NodeJoin(
            node: name, address: address, servers: backends, token: token, authorityHash: caHash,
            files: NodeFiles(dataDirectory: directory))
        let present = try machine.settings(.worker)
        if let present { try check(present, join, directory) }
        let isExpired = try present != nil && join.files.removeEndedCertificates(now: Timestamp.nowSeconds())
        if let master = try machine.settings(.master) {
            try await takeCertificate(join, directory, InstalledMaster(master).identity)
        } else {
            try await join.run(group: group, logger: logger)
        }
        let settings: ServiceFlags
        if let present { settings = present } else { settings = try await found(join, directory, group, logger) }
        try start(settings, isNew: isExpired)
    }

    /// Throws unless the existing settings have this command's cluster, name and flags. An interrupted or repeated join
    /// passes this check.
    private func check(_ present: ServiceFlags, _ join: NodeJoin, _ directory: String) throws {
        guard present["--name"] == join.node, present.contains(flags), try join.isOfThisCluster() else {
            throw CommandFailure(
                "this machine is a worker already, of another cluster, with another name or other flags. To join "
                    + "again, stop it (systemctl stop tern-worker) and remove \(machine.file(.worker)) and "
                    + "\(directory)/pki")
        }
    }

    /// Issues the certificate of a worker on a master from the local CA. The masters refuse a join token for a master's
    /// name.
    private func takeCertificate(_ join: NodeJoin, _ directory: String, _ identity: String) async throws {
        guard try NodeJoin.pinned(try PrivateFile.read("\(identity)/ca.crt"), caHash) != nil else {
            throw CommandFailure("this machine is a master of another cluster")
        }
        let access = try ClusterAccess(identity: identity, servers: join.servers.map(\.description)).open()
        try await access.requireFree(join.node, for: join.address)
        await access.client.shutdown()
        try NodeCertificate.ensure(
            name: join.node, address: join.address, dataDirectory: directory, identityDirectory: identity)
    }

    /// Fetches the cluster's settings, combines them with this command's flags, and writes the worker's settings file.
    private func found(
        _ join: NodeJoin, _ directory: String, _ group: MultiThreadedEventLoopGroup, _ logger: Logger
    ) async throws -> ServiceFlags {
        let tls = try ClientTLS(
            trustRootsPEM: try PrivateFile.read(join.files.authority), identity: try join.files.clientIdentity())
        let client = try RESTClient(
            RESTClientConfiguration(servers: join.servers.map { "https://\($0)" }, tls: tls), group: group,
            logger: logger)
        let answer = try await client.raw("GET", ClusterSettings.path)
        await client.shutdown()
        guard answer.status == 200 else {
            throw CommandFailure("the masters do not tell the cluster's settings: they answer \(answer.status)")
        }
        let cluster = ClusterSettings(try JSON.parse(Array(answer.body.readableBytesView)))
        let masters = cluster.masters.isEmpty ? join.servers.map(\.description) : cluster.masters
        var own = ["--name", join.node, "--data-dir", directory, "--masters", masters.joined(separator: ",")]
        // Without `--advertise-address` the worker detects its address at each start, except on a master.
        if try advertiseAddress != nil || machine.settings(.master) != nil { own += ["--node-ip", join.address] }
        let settings = ServiceFlags(.worker, flags: try WorkerService.flags(own, cluster, flags))
        try machine.write(settings)
        return settings
    }

    /// Starts the worker. With `isNew` the certificates were replaced, so a running worker must restart to read them.
    private func start(_ settings: ServiceFlags, isNew: Bool) throws {
        if try isNew ? machine.run(.worker) : machine.runUnlessActive(.worker) {
            try machine.requireStarted(.worker)
            say(
                "The worker \(settings["--name"] ?? "") is started. On a master, 'kubectl get nodes' shows it as Ready "
                    + "within a minute."
            )
        } else {
            say("This machine is set up. Start the worker as root:\n  \(machine.command(.worker))")
        }
        MachineFirewall.printPortCommand(settings)
        if !flags.contains("--open-firewall") { MachineFirewall.tell(settings) }
    }
}
