// Makes this machine a worker or a further master of a cluster, with the command that a master printed. It
// trusts the masters only if the hash of their CA equals `--ca-hash`.
import API
import APIClient
import Logging
import Machine
import NIOCore
import NIOPosix
import NetBalancer
import NetHTTP
import NetPKI
import NodeSetup
import Operations
import Program
import Raft

package struct MachineJoin {
    /// nil: the machine's own.
    package var name: String?
    package var advertiseAddress: String?
    /// Makes the machine a master. It decrypts the cluster's CAs and keys.
    package var identityKey: String?
    /// For a master: moves its data aside, and removes a silent master of the same name.
    package var replacesExisting: Bool = false
    /// For a master: the flags of a worker beside it, separated by spaces; nil for no worker.
    package var workerOptions: String?
    /// The flags of the service.
    package var flags: [String] = []
    private let backends: [Backend]
    private let token: String
    private let caHash: String
    private let machine: MachineServices
    private let check: ServiceCheck

    package init(_ machine: MachineServices, masters: [Backend], token: String, caHash: String, check: ServiceCheck) {
        (self.machine, backends, self.token, self.caHash, self.check) = (machine, masters, token, caHash, check)
    }

    package func run(consent: Consent) async throws -> CommandReport {
        try machine.requireNoDeparture()
        let name = try MachineAddress.name(name)
        let address = try MachineAddress.resolve(advertiseAddress, towards: backends.first?.host)
        if workerOptions != nil || identityKey == nil { try requireValidWorkerFlags() }
        if let identityKey {
            try await joinAsMaster(name, address, identityKey, consent)
        } else {
            try await joinAsWorker(name, address, consent)
        }
        return try report(name: name, address: address)
    }

    func report(name: String, address: String) throws -> CommandReport {
        let roles: [ServiceFlags.Role] = try [.master, .worker].filter { try machine.settings($0) != nil }
        return CommandReport(
            "", ["name": .string(name), "address": .string(address), "roles": JSON(strings: roles.map(\.rawValue))])
    }

    private func joinAsMaster(_ name: String, _ address: String, _ identityKey: String, _ consent: Consent) async throws
    {
        let identity = try machine.identity()
        let join = MasterJoin(
            name: name, address: address, servers: backends, token: token, caHash: caHash, identityKey: identityKey,
            machine: machine, flags: flags, replacesExisting: replacesExisting, check: check, consent: consent,
            identity: identity)
        if workerOptions != nil { try WorkerPrerequisites.require() }
        try await join.run(group: .singleton, logger: .command)
        guard let workerOptions else { return }
        let connection = try ClusterConnection(identity: identity, servers: backends.map(\.description))
        try await machine.addWorker(beside: name, address: address, connection, options: workerOptions, check: check)
    }

    private func joinAsWorker(_ name: String, _ address: String, _ consent: Consent) async throws {
        let (group, logger) = (MultiThreadedEventLoopGroup.singleton, Logger.command)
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
        if consent == .dryRun {
            try consent.obtain(
                existing == nil
                    ? "This machine joins as the worker \(name) at \(address)."
                    : "This machine stays the worker \(name).")
        }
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

    /// Finds a wrong flag or address before the master joins, or the token and the node's name are used up.
    func requireValidWorkerFlags() throws {
        let given: [String] = workerOptions?.split(separator: " ").map(String.init) ?? flags
        try WorkerPrerequisites.requireOwn(advertiseAddress, flags: given)
        _ = try ServiceFlags(.worker, flags: given).text()
        _ = try WorkerService.flags(
            ["--name=a", "--data-dir=/a", "--masters=a:1"], ClusterSettings(), given, check: check)
    }

    /// Throws unless the existing settings have this command's cluster, name and flags. An interrupted or repeated join
    /// passes this check.
    private func requireSameJoin(_ existing: ServiceFlags, _ join: NodeJoin, _ directory: String) throws {
        let hasAddress =
            advertiseAddress == nil
            || (existing["--node-ip"] ?? join.address).split(separator: ",").contains(join.address[...])
        guard existing["--name"] == join.node, hasAddress, existing.contains(flags),
            try join.savedAuthorityMatchesHash()
        else {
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
        let connection = try ClusterConnection(identity: identity, servers: join.servers.map(\.description))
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
        let cluster = ClusterSettings(try response.json)
        // A running cluster cannot change its ranges, and must be able to replace its machines.
        if let overlap = try MachineAddress.overlap(with: "\(cluster.podNetwork),\(cluster.serviceNetwork)") {
            printError("warning: \(overlap), so this machine cannot reach both. Give that network other addresses")
        }
        let masters = cluster.masters.isEmpty ? join.servers.map(\.description) : cluster.masters
        var ownFlags = ["--name", join.node, "--data-dir", directory, "--masters", masters.joined(separator: ",")]
        // Without `--advertise-address` the worker detects its address at each start, except on a master.
        if try advertiseAddress != nil || machine.settings(.master) != nil { ownFlags += ["--node-ip", join.address] }
        let settings = ServiceFlags(
            .worker, flags: try WorkerService.flags(ownFlags, cluster, flags, kept: kept, check: check))
        try ConfigFolder(dataDirectory: directory).install(kept)
        try machine.write(settings)
        return settings
    }

    /// The flags that `tern config` has stored for this worker.
    private func keptFlags(_ client: RESTClient) async throws -> MachineConfig {
        let response: HTTPClientResponse = try await client.raw("GET", ClusterConfig.nodePath)
        guard response.status == 200 else {
            let reason: String = ClusterConnection.message(response) ?? "status \(response.status)"
            throw CommandFailure("the masters do not tell this worker's flags: \(reason)")
        }
        return try MachineConfig(try response.json)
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
