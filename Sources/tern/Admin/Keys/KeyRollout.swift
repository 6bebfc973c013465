// Distributes the key files of this machine's `pki` directory to every master in turn, and waits until masters and
// nodes use them. Every step can be interrupted and repeated, because the directory itself shows the progress of the
// rotation.
import API
import APIClient
import Identity
import Logging
import NIOCore
import NIOPosix
import NetBalancer
import NetHTTP
import NetPKI
import Operations
import System

struct KeyRollout {
    private static let restartTimeoutSeconds = 120
    /// How long a master may be away that an interrupted command has left restarting.
    private static let absenceMax: Duration = .seconds(20)
    /// The identity directory.
    let directory: String
    /// A client for the cluster's API.
    private let connection: ClusterAccess.Connection

    struct MasterEndpoint: Hashable {
        var name: String
        /// `host:port` of its API.
        var server: String
    }

    /// Whether the command runs without `--pki-dir`, so that this machine has the cluster's administrator kubeconfigs.
    private let hasLocalKubeconfigs: Bool

    /// The cluster that the flags name; else the development cluster of this directory, or that of this machine's
    /// master.
    init(_ cluster: ClusterAccess) throws {
        hasLocalKubeconfigs = cluster.pkiDir == nil
        if let pkiDirectory = cluster.pkiDir {
            (directory, connection) = (pkiDirectory, try cluster.open())
            return
        }
        if let layout = try Layout.administered() {
            try layout.enterNetwork()
            (directory, connection) = (layout.pki, try layout.connectToMasters())
        } else if let master = try InstalledMaster.current() {
            (directory, connection) = (master.identity, try master.open())
        } else {
            throw CommandFailure("this machine has no master: run this on one")
        }
    }

    func close() async { await connection.client.shutdown() }

    /// Reissues the administrators' files of this machine, which the cluster's CA signs.
    func renewKubeconfigs(_ key: ClusterKey) throws {
        if hasLocalKubeconfigs && key == .cluster { try Administrator.renewKubeconfigs(directory) }
    }

    // MARK: - Masters

    /// Lists the masters with the leader last, so that restarting them in order changes the leader only once.
    func masters() async throws -> [MasterEndpoint] {
        let status = try await connection.fetchJSON("/tern/status", "the cluster's members")
        var servers: [String: String] = [:]
        for server in try await connection.settings().masters { servers[Backend(server)?.host ?? ""] = server }
        let leader = status["leader"]?.string
        var endpoints: [MasterEndpoint] = []
        for json in status["members"]?.elements ?? [] {
            guard let member = StoreMember(json) else { continue }
            if let server = servers[member.host] {
                endpoints.append(MasterEndpoint(name: member.name, server: server))
            } else {
                throw CommandFailure(
                    "the member \(member.name.isEmpty ? member.host : member.name) only learns yet or is a witness: "
                        + "wait until it votes, or remove it ('tern member remove')")
            }
        }
        let byName = endpoints.sorted { $0.name < $1.name }
        return byName.filter { $0.name != leader } + byName.filter { $0.name == leader }
    }

    /// Runs `body` with a client for one master. The client's certificate permits sending keys.
    private func withClient<Value>(
        _ master: MasterEndpoint, _ body: (RESTClient) async throws -> Value
    ) async throws -> Value {
        let identity = try ClusterIdentity(existing: directory)
        let tls = try ClientTLS(
            trustRootsPEM: identity.clusterCA.certificatePEM,
            identity: try TLSIdentity(try identity.administratorCertificate(name: KeyService.sender)))
        var logger = Logger(label: "tern", factory: { StreamLogHandler.standardError(label: $0) })
        logger.logLevel = .error
        var configuration = RESTClientConfiguration(servers: ["https://\(master.server)"], tls: tls)
        configuration.timeout = .seconds(5)
        let client = try RESTClient(configuration, group: MultiThreadedEventLoopGroup.singleton, logger: logger)
        do {
            let response = try await body(client)
            await client.shutdown()
            return response
        } catch {
            await client.shutdown()
            throw error
        }
    }

    /// The keys that a master runs with, and whether it serves.
    func keys(of master: MasterEndpoint) async throws -> (keys: [ClusterKey: KeyFacts], isReady: Bool) {
        let (response, ready) = try await withClient(master) {
            (try await $0.raw("GET", KeyService.path), try await $0.raw("GET", "/readyz"))
        }
        if response.status == 404 {
            throw CommandFailure(
                "\(master.name) runs an earlier version: upgrade all masters first ('tern upgrade plan')")
        }
        // Treated like a master that does not respond: it may be starting.
        if response.status == 429 || response.status >= 500 {
            throw Status.failure("", "status \(response.status)", code: response.status)
        }
        guard response.status == 200,
            let keys = [ClusterKey: KeyFacts](try JSON.parse(Array(response.body.readableBytesView))["keys"] ?? [:])
        else { throw CommandFailure("\(master.name) answers \(response.status)") }
        return (keys, ready.status == 200)
    }

    /// Sends the directory's key files to each master that does not use them yet, and restarts these masters one by
    /// one. All masters are checked before each restart. `plan` names the key, and the fingerprints that must sign and
    /// be trusted.
    func updateMasters(_ plan: KeyPlan) async throws {
        var updated: Set<String> = []
        while let master = try await patiently({ try await restartNextMaster(plan, after: updated) }) {
            try await waitForRestart(master, plan)
            updated.insert(master.name)
        }
    }

    private struct AbsentMaster: Error, CustomStringConvertible {
        let description: String
    }

    /// Repeats a step that fails because a master is away.
    private func patiently<Value>(_ step: () async throws -> Value) async throws -> Value {
        let deadline: ContinuousClock.Instant = .now + Self.absenceMax
        while true {
            do { return try await step() } catch {
                let isAway: Bool = error is AbsentMaster || ((error as? StatusError)?.code ?? 0) >= 500
                guard isAway, .now < deadline else { throw error }
            }
            try await Task.sleep(for: .milliseconds(500))
        }
    }

    /// Returns the master that restarts now; nil if all use the plan's keys.
    private func restartNextMaster(_ plan: KeyPlan, after updated: Set<String>) async throws -> MasterEndpoint? {
        guard try await connection.waitUntilReady(seconds: 0) else {
            throw AbsentMaster(description: "the API is not ready: 'tern doctor' says why")
        }
        let endpoints = try await masters()
        var states: [KeyPlan.Master] = []
        for master in endpoints { states.append(try await state(of: master, plan.key)) }
        switch plan.nextStep(among: states) {
        case .done: return nil
        case .wait(let name): throw AbsentMaster(description: "\(name) is not ready: see its log")
        case .refuse(let reason): throw CommandFailure(reason)
        case .restart(let name):
            guard !updated.contains(name), let master = endpoints.first(where: { $0.name == name }) else {
                throw CommandFailure("the keys of \(name) have changed again: does 'tern keys' run on another master?")
            }
            try await send(plan.key, to: master)
            return master
        }
    }

    private func state(of master: MasterEndpoint, _ key: ClusterKey) async throws -> KeyPlan.Master {
        let state: (keys: [ClusterKey: KeyFacts], isReady: Bool)
        do { state = try await keys(of: master) } catch let error as StatusError {
            throw AbsentMaster(
                description: "\(master.name) does not answer: \(error.message). Start it, or remove it for good")
        }
        guard let facts = state.keys[key] else { throw CommandFailure("\(master.name) has no \(key.rawValue) key") }
        return KeyPlan.Master(master.name, facts, isReady: state.isReady)
    }

    /// Sends the key files to one master, which then restarts.
    private func send(_ key: ClusterKey, to master: MasterEndpoint) async throws {
        let files = JSON(try KeyFiles(directory: directory).contents)
        let target = "\(KeyService.path)?\(KeyService.keyParameter)=\(key.rawValue)"
        let response = try await withClient(master) {
            try await $0.raw("POST", target, body: ByteBuffer(bytes: files.serialized()))
        }
        let json = try JSON.parse(Array(response.body.readableBytesView))
        guard response.status == 200 else {
            throw CommandFailure(
                "\(master.name) refuses the keys: \(json["error"]?.string ?? "status \(response.status)")")
        }
        if json["restarts"]?.bool != true { printLine("Restart the master \(master.name) now.") }
    }

    /// Waits until the master uses the plan's keys and is ready.
    private func waitForRestart(_ master: MasterEndpoint, _ plan: KeyPlan) async throws {
        let deadline = monotonicMilliseconds() + Self.restartTimeoutSeconds * 1000
        while monotonicMilliseconds() < deadline {
            try await Task.sleep(for: .milliseconds(200))
            do {
                let state = try await keys(of: master)
                if state.isReady, state.keys[plan.key].map(plan.isUsed) == true {
                    return printLine("  master \(master.name)")
                }
            } catch is StatusError { continue }
        }
        throw CommandFailure("\(master.name) is not ready again: see its log, then repeat the command")
    }

    // MARK: - Nodes

    func requireFollowers(of key: ClusterKey) async throws {
        let nodes: [JSON] = try await patiently {
            try await connection.client.list(.nodes, namespace: nil, ListOptions()).items
        }
        if let obstacle = KeyPlan.obstacle(to: key, among: nodes) { throw CommandFailure(obstacle) }
    }

    /// The nodes that have not caught up yet, each with the reason.
    func problems(_ plan: KeyPlan) async throws -> [(node: String, reason: String)] {
        try await connection.client.list(.nodes, namespace: nil, ListOptions()).items.compactMap { node in
            plan.problem(node).map { (node.name, $0) }
        }
    }

    /// Waits until every node has adopted the plan's key; throws after `seconds`.
    func waitForNodes(_ plan: KeyPlan, seconds: Int) async throws {
        let deadline = monotonicMilliseconds() + seconds * 1000
        var hasPrintedWait = false
        while true {
            let problems: [(node: String, reason: String)]
            do { problems = try await self.problems(plan) } catch let error as StatusError where error.code >= 500 {
                problems = [("(no master answers)", error.message)]
            }
            if problems.isEmpty { return }
            if !hasPrintedWait {
                printLine(
                    "  waiting for \(problems.count) nodes: \(problems.prefix(5).map(\.node).joined(separator: " "))")
            }
            hasPrintedWait = true
            guard monotonicMilliseconds() < deadline else {
                let list = problems.prefix(20).map { "  \($0.node): \($0.reason)" }.joined(separator: "\n")
                throw CommandFailure(
                    "these nodes do not follow:\n\(list)\nStart or upgrade their workers, or delete the Nodes; then "
                        + "repeat the command")
            }
            try await Task.sleep(for: .seconds(1))
        }
    }
}
