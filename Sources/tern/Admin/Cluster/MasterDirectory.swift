// Asks each master by its own address, so that an answer needs neither a majority nor a balancer.
import API
import APIClient
import DevCluster
import Health
import Identity
import Machine
import NIOCore
import NIOPosix
import NetBalancer
import NetHTTP
import Operations
import Program

struct MasterDirectory: Sendable {
    private static let reportTarget: String = "\(MasterReport.path)?\(MasterReport.verdictParameter)=1"

    let masters: [MasterEvidence]
    private let identity: String
    /// The answer that has listed the masters. A survey does not ask that master again.
    private var listing: (name: String, response: HTTPClientResponse)?

    /// The members that the master on `connection` lists. One without a name was added but has not started yet.
    init(_ connection: ClusterConnection, identity: String) async throws {
        let response: HTTPClientResponse = try await connection.client.raw("GET", Self.reportTarget)
        let report: MasterReport? = MasterReport(status: try ClusterConnection.json(response, "the cluster's members"))
        let members: [StoreMember] = (report?.members ?? []).filter { !$0.name.isEmpty && !$0.isWitness }
        self.init(members.map { ($0.name, $0.host) }, port: report?.apiPort ?? Self.port(connection.servers), identity)
        listing = report.map { ($0.name, response) }
    }

    /// The target must have the cluster's keys. The members that a silent master has recorded stand in for its answer.
    init(_ target: ClusterTarget) async throws {
        let (servers, identity): ([String], String) = (try target.firstServers(), try target.identity())
        if let layout = target.layout {
            self.init(layout.masters.map { ($0.name, $0.address) }, port: Self.port(servers), identity)
            return
        }
        do {
            self = try await ClusterConnection(identity: identity, servers: servers).closing {
                try await MasterDirectory($0, identity: identity)
            }
        } catch {
            if let host = target.master?.host, let (trouble, remedy) = try MachineAddress.problem(ofMaster: host) {
                throw CommandFailure("\(trouble): \(remedy)")
            }
            let recorded = try target.recordedMembers()
            if recorded.isEmpty { throw error }
            self.init(recorded, port: Self.port(servers), identity)
        }
    }

    private init(_ members: [(name: String, host: String)], port: Int, _ identity: String) {
        self.identity = identity
        masters = Dictionary(members.map { ($0, $1) }) { $1 }.sorted { $0.key < $1.key }.map { name, host in
            var master = MasterEvidence(name: name, host: host)
            master.apiPort = port
            return master
        }
    }

    private static func port(_ servers: [String]) -> Int { servers.first.flatMap { Backend($0) }?.port ?? 6443 }

    /// Asks each master once, all at the same time.
    func survey(within timeout: TimeAmount) async throws -> MasterSurvey {
        let asked: [MasterEvidence] = try await forEach(within: timeout) { master, ask in
            var master: MasterEvidence = master
            let response =
                if let listing, listing.name == master.name { listing.response } else {
                    await ask("GET", Self.reportTarget)
                }
            master.clock = response?.header("date").flatMap { ClockDifference(date: $0, now: Timestamp.nowSeconds()) }
            guard var status = Self.json(response), status["name"]?.string == master.name else { return master }
            if status["build"] == .none { await Self.complete(&status, ask) }
            master.report = MasterReport(status: status)
            return master
        }
        return MasterSurvey(asked)
    }

    /// The answers in the order of `masters`; nil for one that gives no JSON in time.
    func askAll(_ path: String, method: String = "GET", within timeout: TimeAmount) async throws -> [JSON?] {
        try await forEach(within: timeout) { _, ask in Self.json(await ask(method, path)) }
    }

    /// Sends one request to one master; nil without a response.
    private typealias Ask = @Sendable (_ method: String, _ target: String) async -> HTTPClientResponse?

    /// A master of `41be169d` has these parts of a report at paths of their own.
    private static func complete(_ status: inout JSON, _ ask: Ask) async {
        let version: JSON = json(await ask("GET", "/version")) ?? [:]
        let fields = [
            ("git_version", "gitVersion"), ("git_commit", "gitCommit"), ("git_tree_state", "gitTreeState"),
            ("build_date", "buildDate")
        ]
        for (label, field) in fields { status["build", label] = version[field] }
        status["health"] = json(await ask("GET", "\(Verdict.path)?format=json"))
        let ready: HTTPClientResponse? = await ask("GET", "/readyz")
        guard ready?.status != 200 else { return }
        status["failedChecks"] = [
            "readyz": .string(ready.map { Diagnosis.failedChecks(String(buffer: $0.body)) } ?? "no answer")
        ]
    }

    private static func json(_ response: HTTPClientResponse?) -> JSON? {
        guard let response else { return .none }
        do { return try JSON.parse(Array(response.body.readableBytesView)) } catch { return .none }
    }

    private func forEach<Value: Sendable>(
        within timeout: TimeAmount, _ body: @escaping @Sendable (MasterEvidence, Ask) async -> Value
    ) async throws -> [Value] {
        let tls = try ClusterIdentity(existing: identity).administratorTLS()
        let http = HTTPClient(
            configuration: HTTPClientConfiguration(tls: tls), group: MultiThreadedEventLoopGroup.singleton,
            logger: .command)
        let tasks: [Task<Value, Never>] = masters.map { master in
            let endpoint = HTTPEndpoint(host: master.host, port: master.apiPort, isSecure: true)
            return Task {
                await body(master) { method, target in
                    let request = HTTPClientRequest(
                        method: method, endpoint: endpoint, target: target, timeout: timeout)
                    do { return try await http.send(request) } catch { return nil }
                }
            }
        }
        var values: [Value] = []
        for task in tasks { values.append(await task.value) }
        await http.shutdown()
        return values
    }
}

extension ClusterConnection {
    /// A survey for a command that acts on it. It waits for busy masters, and takes a master for ready as `/readyz`
    /// does, so an election does not count. `identity` is the directory with the cluster's CAs and keys.
    func survey(identity: String) async throws -> MasterSurvey {
        var survey: MasterSurvey = try await MasterDirectory(self, identity: identity).survey(within: .seconds(10))
        for (index, master) in survey.masters.enumerated() {
            let failed: [String] = (master.report?.failedChecks ?? [:]).map { "\($0) failed: \($1)" }.sorted()
            survey.masters[index].report?.vitals.unready = failed.isEmpty ? nil : failed.joined(separator: "; ")
        }
        return survey
    }
}
