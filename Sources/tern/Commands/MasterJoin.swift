// Joins this machine to a cluster as another master. It fetches the encrypted CAs and keys with the token, decrypts
// them with the key in the join command, adds this machine as a member, and starts the master. The cluster keeps its
// majority, because the new member votes only after it has caught up. Every step is idempotent.
import API
import APIClient
import ArgumentParser
import Logging
import Master
import NIOCore
import NIOPosix
import NetBalancer
import Protobuf
import NetHTTP
import NetPKI
import Operations
import Worker

struct MasterJoin {
    private static let readySecondsMax = 120
    private static let answerSecondsMax: Int64 = 5
    /// A master that does not respond for this many seconds counts as lost.
    private static let silenceSecondsMax = 15
    var name: String
    var address: String
    var servers: [Backend]
    var token: String
    var caHash: String
    var key: String
    var machine: MachineServices
    var flags: [String]
    var replaces: Bool

    private var identity: String { "\(machine.dataDir)/pki" }
    private var store: String { "\(machine.dataDir)/store" }

    func run(group: MultiThreadedEventLoopGroup, logger: Logger) async throws {
        let earlier = try machine.settings(.master)
        let progress = JoinProgress(machine.dataDir, token: token)
        if let earlier, try progress.stage == .joined, isOwn(earlier) { return try await start(earlier) }
        guard earlier == nil || replaces else {
            throw CommandFailure(
                "this machine is a master already. To join again, stop it and repeat with --replace")
        }
        guard replaces || !Files.exists("\(store)/state.sqlite") else {
            throw CommandFailure("\(store) has data already: repeat with --replace to set them aside")
        }
        try machine.requireStoppedMaster()
        let contents = try await fetchIdentity(group, logger)
        if replaces, try progress.stage == nil {
            try await takePlace(contents)
            for path in [store, identity] {
                if let aside = try MachineServices.setAside(path, "join") { say("\(path) is now \(aside)") }
            }
        }
        try progress.reach(.begun)
        try write(contents)
        let access = try ClusterAccess(identity: identity, servers: servers.map(\.description)).open()
        let settings = try await enter(access, earlier)
        await access.client.shutdown()
        try progress.reach(.joined)
        try await start(settings)
    }

    /// Whether the settings are those that this command wrote.
    private func isOwn(_ settings: ServiceFlags) -> Bool {
        settings["--name"] == name && settings["--advertise-address"] == address && settings.contains(flags)
    }

    /// Removes the member with this master's name, if that member is at another address and no longer responds. Throws
    /// if it does respond. Uses a temporary copy of the identity, so that a failure leaves this machine unchanged.
    private func takePlace(_ contents: [String: String]) async throws {
        let folder = "\(machine.dataDir)/pki.joining"
        try Files.makeDirectory(folder, mode: 0o700)
        defer { do { try Subprocess.run(["rm", "-rf", folder]) } catch { complain("\(error)") } }
        try KeyFiles(contents).write(folder)
        let access = try ClusterAccess(identity: folder, servers: servers.map(\.description)).open()
        defer { Task { await access.client.shutdown() } }
        let members = try await access.members(), settings = try await access.settings()
        guard let former = members.first(where: { $0.name == name && $0.host != address }) else { return }
        let port = settings.masters.compactMap { Backend($0) }.first { $0.host == former.host }?.port
        let place = Backend(host: former.host, port: port ?? NodeJoin.usualPort)
        if try await Self.answers(place, try ClientTLS(trustRootsPEM: contents["ca.crt"] ?? "")) {
            throw CommandFailure("a master \(name) runs at \(former.host): stop it first, or choose another --name")
        }
        try await requireSilence(of: former, access, folder)
        var request = ProtobufWriter()
        request.uint64(1, former.id)
        let hosts = members.map(\.host).filter { $0 != former.host }
        try await Self.ask(
            hosts, identity: folder, "Cluster/MemberRemove", request, "remove the master at \(former.host)")
        say("The master \(name) at \(former.host), which does not answer, is no member any more.")
    }

    /// Throws unless the other masters confirm that `former` is down. It may be unreachable only from this machine.
    private func requireSilence(
        of former: KnownMember, _ access: ClusterAccess.Access, _ identity: String
    ) async throws {
        let others = try await access.masterFacts(identity: identity, besides: name)
        if let witness = others.first(where: { $0.hears(former.id) }) {
            throw CommandFailure(
                "the master \(name) at \(former.host) runs: \(witness.name) hears it, this machine does not reach it. "
                    + "Stop it first, or choose another --name")
        }
        guard others.contains(where: { $0.metrics != nil }) else {
            throw CommandFailure("no master says whether it hears \(name) at \(former.host): nothing was changed")
        }
    }

    private static func answers(_ place: Backend, _ tls: ClientTLS) async throws -> Bool {
        let http = HTTPClient(
            configuration: HTTPClientConfiguration(tls: tls), group: MultiThreadedEventLoopGroup.singleton)
        // Keeps trying, because a master that is restarting is unreachable for some seconds.
        let deadline = monotonicMilliseconds() + silenceSecondsMax * 1000
        var health = BackendHealth.failed
        while health == .failed, monotonicMilliseconds() < deadline {
            health = await MasterProbe(http).check(place, within: .seconds(answerSecondsMax))
            if health == .failed { try await Task.sleep(for: .seconds(1)) }
        }
        await http.shutdown()
        return health != .failed
    }

    private func fetchIdentity(_ group: MultiThreadedEventLoopGroup, _ logger: Logger) async throws -> [String: String]
    {
        let join = NodeJoin(
            node: name, address: address, servers: servers, token: token, authorityHash: caHash,
            files: NodeFiles(dataDirectory: machine.dataDir))
        let tls = try ClientTLS(trustRootsPEM: try await join.fetchAuthority(group, logger))
        let http = HTTPClient(configuration: HTTPClientConfiguration(tls: tls), group: group, logger: logger)
        let id = String(token.prefix(6))
        let path = GroupVersionResource.secrets.path(namespace: "kube-system", name: MasterTicket.secretName(id))
        var last = "no master was named"
        for server in servers {
            do {
                let answer = try await http.send(
                    HTTPClientRequest(
                        method: "GET", endpoint: HTTPEndpoint(host: server.host, port: server.port, isSecure: true),
                        target: path, headers: [("authorization", "Bearer \(token)"), ("accept", "application/json")],
                        timeout: .seconds(10)))
                let tree = try JSON.parse(Array(answer.body.readableBytesView))
                guard answer.status == 200, let text = tree["data", MasterTicket.member]?.string else {
                    last = "\(server) refuses the token: \(tree["message"]?.string ?? "status \(answer.status)")"
                    continue
                }
                await http.shutdown()
                return try SealedIdentity.open(try Base64.decode(text), key: key, ticket: id)
            } catch let error as HTTPClientError {
                if let trouble = await join.clockTrouble(behind: error, group, logger) { throw trouble }
                last = "\(server): \(error)"
            }
        }
        await http.shutdown()
        throw CommandFailure(
            "\(last). Tokens of masters end after 2 hours: run 'tern init' on a master for a new command")
    }

    /// Writes the identity directory. An existing identity of the same cluster is accepted; a different one is never
    /// replaced automatically.
    private func write(_ contents: [String: String]) throws {
        try Files.makeDirectory(identity, mode: 0o700)
        let authority = "\(identity)/ca.crt"
        if Files.exists(authority), try Files.text(authority) != contents["ca.crt"] {
            throw CommandFailure("\(identity) has the identity of another cluster: repeat with --replace")
        }
        if let keys = contents[SealedIdentity.keyFile] { try PrivateFile.write(keys, to: KeyFile.path(identity)) }
        try KeyFiles(contents).write(identity)
    }

    /// Adds this machine as a member unless it already is one, then writes and returns the master's settings. `earlier`
    /// is the previous settings file; its lines other than the flags are kept.
    private func enter(_ access: ClusterAccess.Access, _ earlier: ServiceFlags?) async throws -> ServiceFlags {
        let members = try await access.members()
        if let other = members.first(where: { $0.name == name && $0.host != address }) {
            throw CommandFailure("a master \(name) exists at \(other.host): choose another --name")
        }
        // Refuses the name of a Ready node on another machine. That node would get a master's role, and could serve
        // under this master's address.
        try await access.requireFree(name, for: address)
        let cluster = try await access.settings()
        if !members.contains(where: { $0.host == address && $0.port == 2380 }) { try await add(members.map(\.host)) }
        let others = members.filter { !$0.name.isEmpty && $0.host != address }
        let list =
            others.map { "\($0.name)=https://\($0.host.bracketed):\($0.port)" } + [
                "\(name)=https://\(address.bracketed):2380"
            ]
        let own = [
            "--name", name, "--data-dir", machine.dataDir, "--advertise-address", address, "--initial-cluster",
            list.joined(separator: ","), "--initial-cluster-state", "existing"
        ]
        var settings = earlier ?? ServiceFlags(.master, flags: [])
        settings.flags = own + cluster.masterFlags + flags
        _ = try MasterCommand.parse(settings.flags)
        try machine.write(settings)
        return settings
    }

    private func add(_ hosts: [String]) async throws {
        var request = ProtobufWriter()
        request.strings(1, ["https://\(address.bracketed):2380"])
        try await Self.ask(hosts, identity: identity, "Cluster/MemberAdd", request, "add this one")
    }

    /// Sends an etcd call to each master in turn, until one succeeds. `what` describes the call in the error message.
    private static func ask(
        _ hosts: [String], identity: String, _ method: String, _ request: ProtobufWriter, _ what: String
    ) async throws {
        var last = ""
        for host in hosts {
            let endpoint = EndpointArguments(master: "https://\(host.bracketed):2379", identity: identity)
            do {
                _ = try await endpoint.ask(method, request.bytes)
                return
            } catch let error as CommandFailure { last = "\(host): \(error)" }
        }
        let advice = last.lowercased().contains("connect") ? ". Their firewalls must let in TCP port 2379" : ""
        throw CommandFailure("the masters do not \(what): \(last)\(advice)")
    }

    private func start(_ settings: ServiceFlags) async throws {
        MachineFirewall.printPortCommand(settings)
        let isStarted = try machine.runUnlessActive(.master, besides: ["tern-backup.timer"])
        let port = settings["--secure-port"] ?? "6443"
        let access = try ClusterAccess(identity: identity, servers: ["\(address.bracketed):\(port)"]).open()
        let isReady = try await access.becomesReady(seconds: isStarted ? Self.readySecondsMax : 0)
        // Without systemd, the operator must start the master. It is ready here only if this is a repeated command.
        if !isReady && !isStarted {
            await access.client.shutdown()
            return say("This machine is set up. Start the master as root:\n  \(machine.command(.master))")
        }
        var count = 0
        if isReady {
            // Counts addresses, because a master that lost its store may briefly be listed under its old member ID too.
            count = Set(try await access.members().map(\.host)).count
            try await Administrator.admit(access.client)
        }
        await access.client.shutdown()
        guard isReady else {
            throw CommandFailure(
                "the master is not ready; repeat this command when it is:\n" + machine.lastWords(.master))
        }
        try machine.writeKubeconfig(server: "https://\(address.bracketed):\(port)")
        say("The master \(name) is ready; the cluster has \(count) masters.")
        if count == 2 { say("With two masters the cluster stops when either fails. Join a third one.") }
    }
}
