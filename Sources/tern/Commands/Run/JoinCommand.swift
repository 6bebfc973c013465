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
import NodeSetup
import Operations
import Recovery

struct JoinCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "join", abstract: "Make this machine a worker or a master of a cluster.",
        discussion: """
            'tern init' and 'tern token create --join' on a master print the whole command. Flags of 'tern worker' or \
            'tern master' may follow after '--'. Other users of this machine can see a secret among the arguments: \
            --token-file and --identity-key-file read it from a file, or from standard input.
            """)
    @Argument(help: "The masters: host:port,host:port,...") var servers: String
    @Option(help: "The bootstrap token.") var token: String?
    @Option(help: "A file with the token; -: standard input.") var tokenFile: String?
    @Option(
        name: [.customLong("ca-hash"), .customLong("ca-cert-hash")],
        help: "The hash of the cluster's certificate authority: sha256:...")
    var caHash: String
    @Option(
        help: """
            Join as a master. The value is the key that decrypts the cluster's certificate authorities and keys; 'tern \
            init' prints it in the join command for masters.
            """) var identityKey: String?
    @Option(help: "A file with the identity key. If it is also the token's file, the key follows the token.")
    var identityKeyFile: String?
    @Option(help: "This machine's name in the cluster. [default: the machine's]") var name: String?
    @Option(help: "The address by which the other machines reach this one. [default: the machine's]")
    var advertiseAddress: String?
    @Flag(
        help: """
            Rejoin a master that lost its data or its cluster, or replace an unreachable master of the same name. Data \
            on this machine is moved aside.
            """)
    var replace = false
    @Flag(help: "For a master: also run a worker on this machine, for pods that tolerate the masters' taint.")
    var worker = false
    @Option(parsing: .unconditional, help: "With --worker: flags of 'tern worker', space-separated.")
    var workerOptions = ""
    @OptionGroup var machine: MachineServices
    @Argument(parsing: .postTerminator, help: "Flags of 'tern worker' or 'tern master'.") var flags: [String] = []

    /// Only a master's join command has an identity key, which decrypts the cluster's CAs and keys.
    private var isMaster: Bool { identityKey != nil || identityKeyFile != nil }

    func validate() throws {
        guard token != nil || tokenFile != nil else { throw ValidationError("--token or --token-file is missing") }
        try Self.validateFormats(token: token, identityKey: identityKey)
        guard caHash.wholeMatch(of: #/sha256:[0-9a-f]{64}/#) != nil else {
            throw ValidationError("--ca-hash is sha256: and 64 hexadecimal digits")
        }
        guard !replace || isMaster else { throw ValidationError("--replace is for masters") }
        guard !worker || isMaster else { throw ValidationError("--worker is for masters") }
        _ = try backends()
    }

    private static func validateFormats(token: String?, identityKey: String?) throws {
        if let token, !NodeJoin.isToken(token) {
            throw ValidationError("a token has the form abcdef.0123456789abcdef")
        }
        if let identityKey, identityKey.wholeMatch(of: #/[0-9a-f]{64}/#) == nil {
            throw ValidationError("an identity key has 64 hexadecimal digits")
        }
    }

    /// The token and, for a master, the identity key.
    private func secrets() throws -> (token: String, key: String?) {
        let secrets = try JoinSecrets(
            token: token, tokenFile: tokenFile, identityKey: identityKey, identityKeyFile: identityKeyFile,
            read: SecretFile.words)
        try Self.validateFormats(token: secrets.token, identityKey: secrets.identityKey)
        return (secrets.token ?? "", secrets.identityKey)
    }

    /// The masters in `servers`, each as host and port.
    func backends() throws -> [Backend] {
        guard let parsed = NodeJoin.servers(servers) else {
            throw ValidationError("the masters are malformed: '\(servers)' is not like 10.0.0.1:6443,10.0.0.2:6443")
        }
        return parsed
    }

    func run() async throws {
        try requireRoot("to set up this machine")
        try machine.requireNoDeparture()
        let backends = try self.backends()
        let name = try MachineAddress.name(name)
        let address = try MachineAddress.resolve(advertiseAddress, towards: backends.first?.host)
        var logger = Logger(label: "tern", factory: { StreamLogHandler.standardError(label: $0) })
        logger.logLevel = .error
        let group = MultiThreadedEventLoopGroup.singleton
        let (token, identityKey) = try secrets()
        if worker || !isMaster { try requireValidWorkerFlags() }
        if let identityKey {
            let join = MasterJoin(
                name: name, address: address, servers: backends, token: token, caHash: caHash, identityKey: identityKey,
                machine: machine, flags: flags, replacesExisting: replace)
            if worker { try machine.requireWorkerPrerequisites() }
            try await join.run(group: group, logger: logger)
            guard worker else { return }
            let connection = try ClusterAccess(identity: "\(machine.dataDir)/pki", servers: backends.map(\.description))
                .open()
            try await machine.addWorker(beside: name, address: address, connection, options: workerOptions)
            return await connection.client.shutdown()
        }
        // Without an identity key, this machine joins as a worker.
        let directory = "\(machine.dataDir)/worker"
        let kubeletSettings = try KubeletSettings(flags)
        for warning in kubeletSettings.warnings { printError("warning: \(warning)") }
        try WorkerPrerequisites.require(
            hasExternalRuntime: kubeletSettings.arguments.contains { $0.hasPrefix("--container-runtime-endpoint") })
        var join = NodeJoin(
            node: name, address: address, servers: backends, token: token, authorityHash: caHash,
            files: NodeFiles(dataDirectory: directory))
        let existing = try machine.settings(.worker)
        if let existing { try requireSameJoin(existing, join, directory) }
        let formerCertificates = try join.files.certificateTexts()
        if existing != nil { try await returnToFormerAuthority(join, group, logger) }
        join.replacesCertificates = try existing != nil && join.files.hasExpiredCertificate(now: Timestamp.nowSeconds())
        if let master = try machine.settings(.master) {
            try await issueCertificateLocally(join, directory, InstalledMaster(master).identity)
        } else {
            try await join.run(group: group, logger: logger)
        }
        let settings: ServiceFlags
        if let existing {
            settings = existing
        } else {
            await HardwareReport.links(to: backends, from: .worker)
            settings = try await createWorkerSettings(join, directory, group, logger)
        }
        try start(
            settings, hasNewCertificates: try existing != nil && join.files.certificateTexts() != formerCertificates)
    }

    /// Finds a wrong flag before the master joins, or the token and the node's name are used up.
    private func requireValidWorkerFlags() throws {
        let given: [String] = isMaster ? workerOptions.split(separator: " ").map(String.init) : flags
        _ = try ServiceFlags(.worker, flags: given).text()
        _ = try WorkerService.flags(["--name=a", "--data-dir=/a", "--masters=a:1"], ClusterSettings(), given)
    }

    /// Throws unless the existing settings have this command's cluster, name and flags. An interrupted or repeated join
    /// passes this check.
    private func requireSameJoin(_ existing: ServiceFlags, _ join: NodeJoin, _ directory: String) throws {
        guard existing["--name"] == join.node, existing.contains(flags), try join.savedAuthorityMatchesHash() else {
            throw CommandFailure(
                "this machine is a worker already, of another cluster, with another name or other flags. To join "
                    + "again, stop it (systemctl stop tern-worker) and remove \(machine.settingsFile(.worker)) and "
                    + "\(directory)/pki")
        }
    }

    /// A restore can bring back a CA that this worker has left. If the masters have it, the worker trusts it
    /// again and drops its certificates, which they do not know.
    private func returnToFormerAuthority(_ join: NodeJoin, _ group: any EventLoopGroup, _ logger: Logger) async throws {
        let authority: String?
        do { authority = try await join.restoredAuthority(group, logger) } catch let error as WorkerError {
            return printError("warning: --ca-hash names a former CA, and the worker keeps its certificates: \(error)")
        }
        guard let authority else { return }
        // In this order, a repeated command completes an interrupted one.
        try join.files.removeCertificates()
        try PrivateFile.write(authority, to: join.files.authority, mode: 0o644)
    }

    /// Issues the certificate of a worker on a master from the local CA. The masters refuse a join token for a master's
    /// name.
    private func issueCertificateLocally(_ join: NodeJoin, _ directory: String, _ identity: String) async throws {
        // `pinnedChain` is nil if no certificate in the file has the hash `--ca-hash`.
        guard try NodeJoin.pinnedChain(try PrivateFile.read("\(identity)/ca.crt"), caHash) != nil else {
            throw CommandFailure("this machine is a master of another cluster")
        }
        let connection = try ClusterAccess(identity: identity, servers: join.servers.map(\.description)).open()
        try await connection.requireNodeNameAvailable(join.node, for: join.address)
        await connection.client.shutdown()
        if join.replacesCertificates { try join.files.removeCertificates() }
        try NodeCertificate.ensure(
            name: join.node, address: join.address, dataDirectory: directory, identityDirectory: identity)
    }

    /// Fetches the cluster's settings, combines them with this command's flags, and writes the worker's settings file.
    private func createWorkerSettings(
        _ join: NodeJoin, _ directory: String, _ group: MultiThreadedEventLoopGroup, _ logger: Logger
    ) async throws -> ServiceFlags {
        let tls = try ClientTLS(
            trustRootsPEM: try PrivateFile.read(join.files.authority), identity: try join.files.clientIdentity())
        let client = try RESTClient(
            RESTClientConfiguration(servers: join.servers.map { "https://\($0)" }, tls: tls), group: group,
            logger: logger)
        let response = try await client.raw("GET", ClusterSettings.path)
        let kept: MachineConfig = try await keptFlags(client)
        await client.shutdown()
        guard response.status == 200 else {
            throw CommandFailure("the masters do not tell the cluster's settings: they answer \(response.status)")
        }
        let cluster = ClusterSettings(try JSON.parse(Array(response.body.readableBytesView)))
        let masters = cluster.masters.isEmpty ? join.servers.map(\.description) : cluster.masters
        var ownFlags = ["--name", join.node, "--data-dir", directory, "--masters", masters.joined(separator: ",")]
        // Without `--advertise-address` the worker detects its address at each start, except on a master.
        if try advertiseAddress != nil || machine.settings(.master) != nil { ownFlags += ["--node-ip", join.address] }
        let settings = ServiceFlags(.worker, flags: try WorkerService.flags(ownFlags, cluster, flags, kept: kept))
        try ConfigFolder(dataDirectory: directory).install(kept)
        try machine.write(settings)
        return settings
    }

    /// The flags that `tern config` has stored for this worker.
    private func keptFlags(_ client: RESTClient) async throws -> MachineConfig {
        let response: HTTPClientResponse = try await client.raw("GET", ClusterConfig.nodePath)
        // Masters of earlier builds do not know the path.
        if [403, 404].contains(response.status) { return MachineConfig() }
        guard response.status == 200 else {
            let reason: String = ClusterAccess.Connection.message(response) ?? "status \(response.status)"
            throw CommandFailure("the masters do not tell this worker's flags: \(reason)")
        }
        return try MachineConfig(try JSON.parse(Array(response.body.readableBytesView)))
    }

    /// Starts the worker. With `hasNewCertificates`, a running worker is restarted so that it reads them.
    private func start(_ settings: ServiceFlags, hasNewCertificates: Bool) throws {
        let isStarted = try hasNewCertificates ? machine.restart(.worker) : machine.startUnlessActive(.worker)
        if isStarted {
            try machine.requireStarted(.worker)
            printLine(
                "The worker \(settings["--name"] ?? "") is started. On a master, 'kubectl get nodes' shows it as Ready "
                    + "within a minute."
            )
        } else {
            printLine("This machine is set up. Start the worker as root:\n  \(machine.manualStartCommand(.worker))")
        }
        MachineFirewall.printPortCommand(settings)
        if !flags.contains("--open-firewall") { MachineFirewall.printProblems(settings) }
    }
}
