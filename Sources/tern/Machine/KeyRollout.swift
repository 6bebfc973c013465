// Distributes the key files of this machine's `pki` directory to every master in turn, and waits until masters and
// nodes use them. Every step can be interrupted and repeated, because the directory itself shows the progress of the
// rotation.
import API
import APIClient
import Logging
import Master
import NIOCore
import NIOPosix
import NetBalancer
import NetHTTP
import NetPKI
import Operations
import Worker

struct KeyRollout {
    private static let restartSecondsMax = 120
    /// The identity directory.
    let directory: String
    /// A client for the cluster's API.
    private let access: ClusterAccess.Access

    struct Place: Hashable {
        var name: String
        /// `host:port` of its API.
        var server: String
    }

    /// Whether the command runs without `--pki-dir`, so that this machine has the cluster's administrator kubeconfigs.
    private let isLocal: Bool

    /// The cluster that the flags name; else the development cluster of this directory, or that of this machine's
    /// master.
    init(_ cluster: ClusterAccess) throws {
        isLocal = cluster.pkiDir == nil
        if let named = cluster.pkiDir {
            (directory, access) = (named, try cluster.open())
            return
        }
        try requireRoot("to read the cluster's identity")
        if let layout = try Layout.unlessInstalled(.master) {
            try layout.enterNetwork()
            (directory, access) = (layout.pki, try layout.openMasters())
        } else if let master = try InstalledMaster.here() {
            (directory, access) = (master.identity, try master.open())
        } else {
            throw CommandFailure("this machine has no master: run this on one")
        }
    }

    func close() async { await access.client.shutdown() }

    /// Reissues the administrators' files of this machine, which the cluster's CA signs.
    func renewFiles(_ key: ClusterKey) throws {
        if isLocal && key == .cluster { try Administrator.renewFiles(directory) }
    }

    // MARK: - Masters

    /// Lists the masters with the leader last, so that restarting them in order changes the leader only once.
    func masters() async throws -> [Place] {
        let status = try await access.tree("/tern/status", "the cluster's members")
        var servers: [String: String] = [:]
        for server in try await access.settings().masters { servers[Backend(server)?.host ?? ""] = server }
        let leader = status["leader"]?.string
        var places: [Place] = []
        for tree in status["members"]?.elements ?? [] {
            guard let member = KnownMember(tree) else { continue }
            if let server = servers[member.host] {
                places.append(Place(name: member.name, server: server))
            } else {
                throw CommandFailure(
                    "the member \(member.name.isEmpty ? member.host : member.name) only learns yet or is a witness: "
                        + "wait until it votes, or remove it ('tern member remove')")
            }
        }
        return places.sorted { ($0.name == leader ? 1 : 0, $0.name) < ($1.name == leader ? 1 : 0, $1.name) }
    }

    /// Runs `question` with a client for one master. The client's certificate permits sending keys.
    private func ask<Answer>(
        _ place: Place, _ question: (RESTClient) async throws -> Answer
    ) async throws -> Answer {
        let identity = try ClusterIdentity(existing: directory)
        let tls = try ClientTLS(
            trustRootsPEM: identity.clusterCA.certificatePEM,
            identity: try TLSIdentity(try identity.administratorCertificate(name: KeyService.sender)))
        var logger = Logger(label: "tern", factory: { StreamLogHandler.standardError(label: $0) })
        logger.logLevel = .error
        var configuration = RESTClientConfiguration(servers: ["https://\(place.server)"], tls: tls)
        configuration.timeout = .seconds(5)
        let client = try RESTClient(configuration, group: MultiThreadedEventLoopGroup.singleton, logger: logger)
        do {
            let answer = try await question(client)
            await client.shutdown()
            return answer
        } catch {
            await client.shutdown()
            throw error
        }
    }

    /// The keys that a master runs with, and whether it serves.
    func keys(of place: Place) async throws -> (keys: [ClusterKey: KeyFacts], isReady: Bool) {
        let (answer, ready) = try await ask(place) {
            (try await $0.raw("GET", KeyService.path), try await $0.raw("GET", "/readyz"))
        }
        if answer.status == 404 {
            throw CommandFailure(
                "\(place.name) runs an earlier version: upgrade all masters first ('tern upgrade plan')")
        }
        // Treated like a master that does not respond: it may be starting.
        if answer.status == 429 || answer.status >= 500 {
            throw Status.failure("", "status \(answer.status)", code: answer.status)
        }
        guard answer.status == 200,
            let keys = [ClusterKey: KeyFacts](try JSON.parse(Array(answer.body.readableBytesView))["keys"] ?? [:])
        else { throw CommandFailure("\(place.name) answers \(answer.status)") }
        return (keys, ready.status == 200)
    }

    /// Sends the directory's key files to each master that does not use them yet, and restarts these masters one by
    /// one.
    func settle(_ plan: KeyPlan) async throws {
        let places = try await masters()
        // Checks all masters first, so that none is restarted while another one is down.
        var late: [Place] = []
        for place in places {
            let found: (keys: [ClusterKey: KeyFacts], isReady: Bool)
            do { found = try await keys(of: place) } catch let error as StatusError {
                throw CommandFailure("\(place.name) does not answer: \(error.message). Start it, or remove it for good")
            }
            guard found.isReady else { throw CommandFailure("\(place.name) is not ready: see its log") }
            if found.keys[plan.key].map(plan.isUsed) != true { late.append(place) }
        }
        for place in late { try await restart(place, plan) }
    }

    private func restart(_ place: Place, _ plan: KeyPlan) async throws {
        let files = JSON(try KeyFiles(directory: directory).contents)
        let answer = try await ask(place) {
            try await $0.raw("POST", KeyService.path, body: ByteBuffer(bytes: files.serialized()))
        }
        let tree = try JSON.parse(Array(answer.body.readableBytesView))
        guard answer.status == 200 else {
            throw CommandFailure(
                "\(place.name) refuses the keys: \(tree["error"]?.string ?? "status \(answer.status)")")
        }
        if tree["restarts"]?.bool != true { say("Restart the master \(place.name) now.") }
        let deadline = monotonicMilliseconds() + Self.restartSecondsMax * 1000
        while monotonicMilliseconds() < deadline {
            try await Task.sleep(for: .milliseconds(200))
            do {
                let found = try await keys(of: place)
                if found.isReady, found.keys[plan.key].map(plan.isUsed) == true { return say("  master \(place.name)") }
            } catch is StatusError { continue }
        }
        throw CommandFailure("\(place.name) is not ready again: see its log, then repeat the command")
    }

    // MARK: - Nodes

    /// The nodes that have not caught up yet, each with the reason.
    func problems(_ plan: KeyPlan) async throws -> [(node: String, why: String)] {
        try await access.client.list(.nodes, namespace: nil, ListOptions()).items.compactMap { node in
            plan.problem(node).map { (node.name, $0) }
        }
    }

    func waitForNodes(_ plan: KeyPlan, seconds: Int) async throws {
        let deadline = monotonicMilliseconds() + seconds * 1000
        var isTold = false
        while true {
            let problems: [(node: String, why: String)]
            do { problems = try await self.problems(plan) } catch let error as StatusError where error.code >= 500 {
                problems = [("(no master answers)", error.message)]
            }
            if problems.isEmpty { return }
            if !isTold {
                say("  waiting for \(problems.count) nodes: \(problems.prefix(5).map(\.node).joined(separator: " "))")
            }
            isTold = true
            guard monotonicMilliseconds() < deadline else {
                let list = problems.prefix(20).map { "  \($0.node): \($0.why)" }.joined(separator: "\n")
                throw CommandFailure(
                    "these nodes do not follow:\n\(list)\nStart or upgrade their workers, or delete the Nodes; then "
                        + "repeat the command")
            }
            try await Task.sleep(for: .seconds(1))
        }
    }
}
