// Joins this machine to a cluster as another master. It fetches the encrypted CAs and keys with the token, decrypts
// them with the key in the join command, adds this machine as a member, and starts the master. The cluster keeps its
// majority, because the new member votes only after it has caught up. Every step is idempotent.
import API
import APIClient
import Health
import Identity
import Logging
import Machine
import NIOCore
import NIOPosix
import NetBalancer
import NetHTTP
import NetPKI
import NodeSetup
import Operations
import Polling
import Program
import System

struct MasterJoin {
    private static let readyTimeoutSeconds = 120
    private static let responseTimeoutSeconds: Int64 = 5
    /// A master that does not respond for this many seconds counts as lost.
    private static let unreachableTimeoutSeconds = 15
    private static let peerPort = 2380
    private static let newCommandAdvice = "Run 'tern token create --join master' on a master for a new command"
    var name: String
    var address: String
    /// The API addresses of the existing masters.
    var servers: [Backend]
    var token: String
    var caHash: String
    /// The `--identity-key`, which decrypts the cluster's CAs and keys.
    var identityKey: String
    var machine: MachineServices
    /// Extra flags for `tern master`.
    var flags: [String]
    /// The flag `--replace`: moves existing data aside, and removes an unreachable member of the same name.
    var replacesExisting: Bool
    var check: ServiceCheck
    var consent: Consent

    /// The directory with the cluster's CAs and keys.
    var identity: String
    private var store: String { "\(machine.dataDir)/store" }

    func run(group: MultiThreadedEventLoopGroup, logger: Logger) async throws {
        let previousSettings = try machine.settings(.master)
        // The stage that an earlier run of this same command reached; nil before its first change.
        let progress = JoinProgress(machine.dataDir, token: token)
        if let previousSettings, wasWrittenByThisJoin(previousSettings),
            try progress.stage == .joined || hasJoinedBefore()
        {
            if consent == .dryRun {
                try consent.obtain("This machine is the master \(name) already, and stays as it is.")
            }
            if !Files.exists("\(store)/state.sqlite") { try await catchUpWithCluster() }
            return try await start(previousSettings)
        }
        // The earlier run may have been interrupted just after it wrote the settings.
        let isResumed = try progress.stage == .begun && previousSettings.map(wasWrittenByThisJoin) == true
        guard previousSettings == nil || replacesExisting || isResumed else {
            throw CommandFailure(
                "this machine is a master already, of another cluster or with another name, address or flags. 'tern config' changes flags. "
                    + "To join again, stop it and repeat with --replace")
        }
        guard replacesExisting || !Files.exists("\(store)/state.sqlite") else {
            throw CommandFailure("\(store) has data already: repeat with --replace to set them aside")
        }
        if consent == .dryRun || replacesExisting { try consent.obtain(effect) }
        try machine.requireStoppedMaster()
        let identityFiles = try await fetchIdentity(group, logger)
        let setsAside: Bool = try replacesExisting && progress.stage == nil
        try await prepareCluster(identityFiles, removesFormerMember: setsAside)
        if setsAside {
            for path in [store, identity] {
                if let movedPath = try MachineServices.moveAside(path, "join") {
                    printLine("\(path) is now \(movedPath)")
                }
            }
        }
        try progress.record(.begun)
        try write(identityFiles)
        try HardwareReport.disk(machine.dataDir)
        // The command of `tern replace` lists the lost master too, whose address this machine may have now.
        await HardwareReport.links(to: servers.filter { $0.host != address }, from: .master)
        let connection = try ClusterConnection(identity: identity, servers: servers.map(\.description))
        // Asked before this master runs, since then it might hold the address itself.
        let sharedServer: String? = try await APIAddress.server(
            try await connection.controlPlaneNames(), port: "\(servers[0].port)", identity: identity, seconds: 3)
        let settings = try await registerMember(connection)
        await connection.client.shutdown()
        // A repeated command only starts the master once the join is recorded, so the kubeconfig comes first.
        if let sharedServer {
            try machine.writeKubeconfig(server: "https://\(ownServer(settings))")
            try machine.redirectKubeconfig(to: sharedServer)
        }
        try progress.record(.joined)
        try await start(settings)
    }

    private var effect: String {
        let replacement = " Its store and keys are moved aside, and a silent master of that name leaves the cluster."
        return "This machine joins as the master \(name) at \(address)." + (replacesExisting ? replacement : "")
    }

    /// Whether another command has made this machine a master of the same cluster, as when a playbook runs twice.
    private func hasJoinedBefore() throws -> Bool {
        guard !replacesExisting, Files.exists("\(store)/state.sqlite"), Files.exists("\(identity)/ca.crt") else {
            return false
        }
        return try NodeJoin.pinnedChain(try PrivateFile.read("\(identity)/ca.crt"), caHash) != nil
    }

    /// Prepares the first start of a master that an earlier run has set up. Keys and flags may have changed since.
    private func catchUpWithCluster() async throws {
        let connection = try ClusterConnection(identity: identity, servers: servers.map(\.description))
        defer { Task { await connection.client.shutdown() } }
        try await connection.requirePresentKeys(
            in: identity, ownAddress: address, remedy: "\(Self.newCommandAdvice), and add --replace to it")
        try ConfigFolder(dataDirectory: machine.dataDir)
            .install(try await connection.config(of: .master, name, identity: identity))
    }

    private func ownServer(_ settings: ServiceFlags) -> String {
        "\(address.bracketed):\(settings["--secure-port"] ?? "6443")"
    }

    /// Whether the settings are those that this command wrote.
    private func wasWrittenByThisJoin(_ settings: ServiceFlags) -> Bool {
        settings["--name"] == name && settings["--advertise-address"] == address && settings.contains(flags)
    }

    /// Checks the keys and flags before the first change. Then it may remove the member with this master's name, if
    /// that member is at another address and no longer responds; it throws if it does respond. Uses a temporary copy of
    /// the identity, so that a failure leaves this machine unchanged.
    private func prepareCluster(_ identityFiles: [String: String], removesFormerMember: Bool) async throws {
        let folder = "\(machine.dataDir)/pki.joining"
        try Files.makeDirectory(folder, mode: 0o700)
        defer { do { try Subprocess.run(["rm", "-rf", folder]) } catch { printError("\(error)") } }
        try Self.write(identityFiles, to: folder)
        let connection = try ClusterConnection(identity: folder, servers: servers.map(\.description))
        defer { Task { await connection.client.shutdown() } }
        try await connection.requirePresentKeys(
            in: folder, ownAddress: address, remedy: "Nothing was changed. \(Self.newCommandAdvice)")
        let members = try await connection.members(), settings = try await connection.settings()
        _ = try checkedSettings(members, settings, try await connection.config(of: .master, name, identity: folder))
        guard removesFormerMember, let former = members.first(where: { $0.name == name && $0.host != address }) else {
            return
        }
        let port = settings.masters.compactMap { Backend($0) }.first { $0.host == former.host }?.port
        let apiAddress = Backend(host: former.host, port: port ?? NodeJoin.defaultPort)
        if try await Self.isReachable(apiAddress, try ClientTLS(trustRootsPEM: identityFiles["ca.crt"] ?? "")) {
            throw CommandFailure("a master \(name) runs at \(former.host): stop it first, or choose another --name")
        }
        try await requireConfirmedDown(former, connection, folder)
        let hosts = members.map(\.host).filter { $0 != former.host }
        try await StoreClient.withAnyMaster(
            hosts, port: settings.storePort, identity: folder, to: "remove the master at \(former.host)"
        ) {
            try await $0.removeMember(former.id)
        }
        printLine("The master \(name) at \(former.host), which does not answer, is no member any more.")
    }

    /// Throws unless the other masters confirm that `former` is down. It may be unreachable only from this machine.
    private func requireConfirmedDown(
        _ former: StoreMember, _ connection: ClusterConnection, _ identity: String
    ) async throws {
        let others = try await connection.survey(identity: identity).reports.filter { $0.name != name }
        if let observer = others.first(where: { $0.heard.contains(former.name) }) {
            throw CommandFailure(
                "the master \(name) at \(former.host) runs: \(observer.name) hears it, this machine does not reach it. "
                    + "Stop it first, or choose another --name")
        }
        guard !others.isEmpty else {
            throw CommandFailure("no master says whether it hears \(name) at \(former.host): nothing was changed")
        }
    }

    private static func isReachable(_ apiAddress: Backend, _ tls: ClientTLS) async throws -> Bool {
        let http = HTTPClient(
            configuration: HTTPClientConfiguration(tls: tls), group: MultiThreadedEventLoopGroup.singleton)
        // Keeps trying, because a master that is restarting is unreachable for some seconds.
        let wait = Wait(seconds: unreachableTimeoutSeconds, every: .seconds(1)).showing(
            "\(apiAddress) is sure to be down")
        let answers = try await wait.until {
            await MasterProbe(http).check(apiAddress, within: .seconds(responseTimeoutSeconds)) != .failed
        }
        await http.shutdown()
        return answers
    }

    /// Downloads and decrypts the cluster's CAs and keys. Returns the contents by file name.
    private func fetchIdentity(_ group: MultiThreadedEventLoopGroup, _ logger: Logger) async throws -> [String: String]
    {
        let join = NodeJoin(
            node: name, address: address, servers: servers, token: token, authorityHash: caHash,
            files: NodeFiles(dataDirectory: machine.dataDir))
        let tls = try ClientTLS(trustRootsPEM: try await join.fetchAuthority(group, logger))
        let http = HTTPClient(configuration: HTTPClientConfiguration(tls: tls), group: group, logger: logger)
        // A master has stored the encrypted identity in a Secret (the "ticket") that this token may read.
        let tokenID = String(token.prefix(6))
        let path = GroupVersionResource.secrets.path(namespace: "kube-system", name: MasterTicket.secretName(tokenID))
        var lastError = "no master was named"
        for server in servers {
            do {
                let response = try await http.send(
                    HTTPClientRequest(
                        method: "GET", endpoint: HTTPEndpoint(host: server.host, port: server.port, isSecure: true),
                        target: path, headers: [("authorization", "Bearer \(token)"), ("accept", "application/json")],
                        timeout: .seconds(10)))
                let json = try response.json
                guard response.status == 200, let text = json["data", MasterTicket.member]?.string else {
                    lastError = "\(server) refuses the token: \(json["message"]?.string ?? "status \(response.status)")"
                    continue
                }
                await http.shutdown()
                return try SealedIdentity.open(try Base64.decode(text), key: identityKey, ticket: tokenID)
            } catch let error as HTTPClientError {
                if let trouble = await join.clockSkewError(behind: error, group, logger) { throw trouble }
                lastError = "\(server): \(error)"
            }
        }
        await http.shutdown()
        throw CommandFailure(
            "\(lastError). Tokens of masters end after 2 hours: run 'tern init' on a master for a new command")
    }

    /// Writes the identity directory. An existing identity of the same cluster is accepted; a different one is never
    /// replaced automatically.
    private func write(_ identityFiles: [String: String]) throws {
        try Files.makeDirectory(identity, mode: 0o700)
        let authority = "\(identity)/ca.crt"
        if Files.exists(authority), try SavedText.read(authority) != identityFiles["ca.crt"] {
            throw CommandFailure("\(identity) has the identity of another cluster: repeat with --replace")
        }
        try Self.write(identityFiles, to: identity)
    }

    private static func write(_ identityFiles: [String: String], to folder: String) throws {
        // The key file is the EncryptionConfiguration, which only clusters with encryption at rest have.
        if let keys = identityFiles[SealedIdentity.keyFile] { try PrivateFile.write(keys, to: KeyFile.path(folder)) }
        try KeyFiles(identityFiles).write(folder)
    }

    /// Adds this machine as a member unless it already is one, then writes and returns the master's settings.
    private func registerMember(_ connection: ClusterConnection) async throws -> ServiceFlags {
        let members = try await connection.members()
        if let other = members.first(where: { $0.name == name && $0.host != address }) {
            throw CommandFailure("a master \(name) exists at \(other.host): choose another --name")
        }
        // Refuses the name of a Ready node on another machine. That node would get a master's role, and could serve
        // under this master's address.
        try await connection.requireNodeNameAvailable(name, for: address)
        let cluster = try await connection.settings()
        let kept: MachineConfig = try await connection.config(of: .master, name, identity: identity)
        let settings = try checkedSettings(members, cluster, kept)
        try ConfigFolder(dataDirectory: machine.dataDir).install(kept)
        if !members.contains(where: { $0.host == address && $0.port == Self.peerPort }) {
            try await StoreClient.withAnyMaster(
                members.map(\.host), port: cluster.storePort, identity: identity, to: "add this one"
            ) {
                try await $0.addMember(peerURL: "https://\(address.bracketed):\(Self.peerPort)")
            }
        }
        try machine.write(settings)
        return settings
    }

    /// The settings of this master's service, with the operator's lines of the former ones. Throws if the master or its
    /// settings file would not take them.
    private func checkedSettings(
        _ members: [StoreMember], _ cluster: ClusterSettings, _ kept: MachineConfig
    ) throws -> ServiceFlags {
        // A member without a name was added but has not started yet.
        let others = members.filter { !$0.name.isEmpty && $0.host != address }
        let initialCluster =
            others.map { "\($0.name)=https://\($0.host.bracketed):\($0.port)" } + [
                "\(name)=https://\(address.bracketed):\(Self.peerPort)"
            ]
        let ownFlags = [
            "--name", name, "--data-dir", machine.dataDir, "--advertise-address", address, "--initial-cluster",
            initialCluster.joined(separator: ","), "--initial-cluster-state", "existing"
        ]
        var settings = try machine.settings(.master) ?? ServiceFlags(.master, flags: [])
        let inherited = kept.omitted(from: cluster.furtherFlags(beside: flags + settings.options))
        try requireFiles(of: inherited)
        settings.flags = ownFlags + kept.omitted(from: cluster.masterFlags)
        settings.append(escaping: inherited)
        settings.flags += flags
        try check.require(.master, kept.arguments(beside: settings.arguments) { $1 } + settings.arguments)
        _ = try settings.text()
        return settings
    }

    /// A master without the others' files would admit, authorize or audit in another way than they do.
    private func requireFiles(of inherited: [String]) throws {
        let fetched = (SealedIdentity.files + SealedIdentity.optionalFiles).map { "\(identity)/\($0)" }
        let missing = SettingsFiles.named(by: inherited).filter { !fetched.contains($0) && !Files.exists($0) }
        guard !missing.isEmpty else { return }
        throw CommandFailure(
            "the masters' flags name files that this machine lacks: \(missing.joined(separator: ", ")). "
                + "Copy them and any files that they name from a master to the same paths, and repeat this command")
    }

    private func start(_ settings: ServiceFlags) async throws {
        MachineFirewall.printPortCommand(settings)
        let isStarted = try machine.startUnlessActive(.master, alsoStarting: ["tern-backup.timer"])
        let connection = try ClusterConnection(identity: identity, servers: [ownServer(settings)])
        let isReady = try await connection.waitUntilReady(seconds: isStarted ? Self.readyTimeoutSeconds : 0)
        // Without systemd, the operator must start the master. It is ready here only if this is a repeated command.
        if !isReady && !isStarted {
            await connection.client.shutdown()
            return printLine(
                "This machine is set up. Start the master as root:\n  \(machine.manualStartCommand(.master))")
        }
        var count = 0
        if isReady {
            // Counts addresses, because a master that lost its store may briefly be listed under its old member ID too.
            count = Set(try await connection.members().map(\.host)).count
            try await Administrator.ensureRoleBinding(connection.client)
        }
        await connection.client.shutdown()
        guard isReady else {
            throw CommandFailure(
                "the master is not ready; repeat this command when it is:\n" + machine.logTail(.master))
        }
        try machine.writeKubeconfig(server: "https://\(ownServer(settings))")
        printLine("The master \(name) is ready; the cluster has \(count) masters.")
        if count == 2 { printLine("With two masters the cluster stops when either fails. Join a third one.") }
    }
}
