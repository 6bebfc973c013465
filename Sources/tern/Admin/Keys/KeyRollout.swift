// Distributes the key files of this machine's `pki` directory to every master in turn, and waits until masters and
// nodes use them. Every step can be interrupted and repeated, because the directory itself shows the progress of the
// rotation.
import API
import APIClient
import Health
import Identity
import NIOCore
import NetBalancer
import NetHTTP
import Operations
import Polling
import Program

struct KeyRollout {
    private static let restartTimeoutSeconds = 120
    /// How long a master may be away that an interrupted command has left restarting.
    private static let absenceMax: Duration = .seconds(20)
    /// The identity directory.
    let directory: String
    /// A client for the cluster's API.
    private var connection: ClusterConnection { machines.connection }
    let machines: ClusterMachines

    struct MasterEndpoint: Hashable {
        var name: String
        /// `host:port` of its API.
        var server: String
    }

    init(_ target: ClusterTarget) async throws {
        (directory, machines) = (try target.identity(), try await ClusterMachines(target))
    }

    // MARK: - Masters

    /// Lists the masters with the leader last, so that restarting them in order changes the leader only once.
    func masters() async throws -> [MasterEndpoint] {
        let report = try await connection.report("the cluster's members")
        var servers: [String: String] = [:]
        for server in try await connection.settings().masters { servers[Backend(server)?.host ?? ""] = server }
        let leader = report.leader
        var endpoints: [MasterEndpoint] = []
        for member in report.members {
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
        try await ClusterConnection(
            identity: directory, servers: [master.server], name: KeyService.sender, timeout: .seconds(5)
        )
        .closing { try await body($0.client) }
    }

    /// The keys that a master runs with, and whether it serves.
    func keys(of master: MasterEndpoint) async throws -> (keys: [ClusterKey: KeyFacts], isReady: Bool) {
        let (response, ready) = try await withClient(master) {
            (try await $0.raw("GET", KeyService.path), try await $0.raw("GET", "/readyz"))
        }
        // Treated like a master that does not respond: it may be starting.
        if response.status == 429 || response.status >= 500 {
            throw Status.failure("", "status \(response.status)", code: response.status)
        }
        guard response.status == 200,
            let keys = [ClusterKey: KeyFacts](try response.json["keys"] ?? [:])
        else { throw CommandFailure("\(master.name) answers \(response.status)") }
        return (keys, ready.status == 200)
    }

    /// Sends the directory's key files to each master that does not use them yet, and restarts these masters one by one.
    func updateMasters(_ plan: KeyPlan, _ rollout: Rollout) async throws {
        var uploads = Uploads(keys: self, plan: plan)
        try await rollout.run(&uploads)
    }

    /// Throws if a master's restart would also upgrade it.
    func requireNoUpgrade() async throws {
        let masters = try await patiently { try await machines.survey().masters }
        for master in masters where master.report != nil {
            try await machines.requireNoUpgrade(of: MemberVersion(master))
        }
    }

    private struct Uploads: RolloutOperation {
        let keys: KeyRollout
        let plan: KeyPlan
        var next: MasterEndpoint?

        /// The keys of all masters decide which one is next.
        mutating func pending() async throws -> [MemberVersion] {
            next = try await keys.patiently { [keys, plan] in try await keys.nextMaster(plan) }
            return next.map { [MemberVersion(.master, $0.name, $0.server, nil)] } ?? []
        }

        /// `pending` has taken the look.
        func prepare(_ member: MemberVersion) {}

        func act(on member: MemberVersion) async throws { if let next { try await keys.send(plan.key, to: next) } }

        func prove(_ member: MemberVersion) async throws { if let next { try await keys.waitForRestart(next, plan) } }
    }

    private struct AbsentMaster: Error, CustomStringConvertible {
        let description: String
    }

    /// Repeats a step that fails because a master is away.
    private func patiently<Value>(_ step: () async throws -> Value) async throws -> Value {
        try await Wait(Self.absenceMax, every: .milliseconds(500)).showing("all masters are ready")
            .insist(while: { $0 is AbsentMaster || (($0 as? StatusError)?.code ?? 0) >= 500 }, step)
    }

    /// Returns the master that restarts next; nil if all use the plan's keys.
    private func nextMaster(_ plan: KeyPlan) async throws -> MasterEndpoint? {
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
        case .restart(let name): return endpoints.first { $0.name == name }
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
        let json = try response.json
        guard response.status == 200 else {
            throw CommandFailure(
                "\(master.name) refuses the keys: \(json["error"]?.string ?? "status \(response.status)")")
        }
        if json["restarts"]?.bool != true { printLine("Restart the master \(master.name) now.") }
    }

    /// Waits until the master uses the plan's keys and is ready.
    private func waitForRestart(_ master: MasterEndpoint, _ plan: KeyPlan) async throws {
        let isBack = try await Wait(seconds: Self.restartTimeoutSeconds).showing("\(master.name) is back").until {
            do {
                let state = try await keys(of: master)
                return state.isReady && state.keys[plan.key].map(plan.isUsed) == true
            } catch is StatusError { return false }
        }
        guard isBack else {
            throw CommandFailure("\(master.name) is not ready again: see its log, then repeat the command")
        }
        printLine("  master \(master.name)")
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
        var problems: [(node: String, reason: String)] = []
        let haveFollowed = try await Wait(seconds: seconds, every: .seconds(1)).showing("the nodes have the key").until
        {
            let isFirstLook = problems.isEmpty
            do { problems = try await self.problems(plan) } catch let error as StatusError where error.code >= 500 {
                problems = [("(no master answers)", error.message)]
            }
            if isFirstLook, !problems.isEmpty {
                printLine(
                    "  waiting for \(problems.count) nodes: \(problems.prefix(5).map(\.node).joined(separator: " "))")
            }
            return problems.isEmpty
        }
        guard !haveFollowed else { return }
        let list = problems.prefix(20).map { "  \($0.node): \($0.reason)" }.joined(separator: "\n")
        throw CommandFailure(
            "these nodes do not follow:\n\(list)\nStart or upgrade their workers, or delete the Nodes; then "
                + "repeat the command")
    }
}
