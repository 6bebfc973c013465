// `tern status`, `tern leader`: show the state of the masters. The command asks each master directly: those of the
// development cluster from inside its network, so that the answer does not depend on the gateway, otherwise those of
// the cluster that this machine's master belongs to.
import API
import APIClient
import ArgumentParser
import Glibc
import Health
import Identity
import KVReplica
import Logging
import NIOCore
import NIOPosix
import NetHTTP
import NetPKI
import Operations

/// Each master's response to `/tern/status`; nil for a master that did not respond.
struct MastersReport {
    var statuses: [(host: Host, status: JSON?)]
    let clients: MasterClients

    /// The leader that the masters name; if they differ, the one with the highest term.
    var leader: String? {
        let withLeader = statuses.compactMap(\.status).filter { $0["leader"]?.string != nil }
        let newest = withLeader.max { ($0["term"]?.int ?? 0) < ($1["term"]?.int ?? 0) }
        return newest?["leader"]?.string
    }
    var term: Int64 { statuses.compactMap { $0.status?["term"]?.int }.max() ?? 0 }

    static func collect(_ layout: Layout) async throws -> MastersReport {
        await collect(try MasterClients(layout), layout.masters)
    }

    static func current() async throws -> MastersReport {
        let (clients, masters) = try await MasterClients.current()
        return await collect(clients, masters)
    }

    /// For the verdict. Neither busy masters nor the death of this machine's own mean that the cluster has stopped.
    static func thorough() async throws -> MastersReport {
        var (clients, masters) = try await MasterClients.current(needsOwnMaster: false)
        let report: MastersReport = await collect(clients, masters)
        if report.leader != nil { return report }
        clients.timeout = .seconds(3)
        return await collect(clients, masters)
    }

    private static func collect(_ clients: MasterClients, _ masters: [Host]) async -> MastersReport {
        let responses = await withTaskGroup(of: (Int, JSON?).self) { group in
            for (i, host) in masters.enumerated() {
                group.addTask { (i, await clients.call("GET", host, "/tern/status")) }
            }
            var statusByIndex: [Int: JSON] = [:]
            for await (i, status) in group { statusByIndex[i] = status }
            return statusByIndex
        }
        return MastersReport(
            statuses: masters.enumerated().map { index, host in (host, responses[index]) }, clients: clients)
    }

    /// The verdict, and whether the cluster takes writes. A moment without a leader is an election, not a failure.
    func health(at environment: RunEnvironment) async -> (verdict: Verdict, works: Bool) {
        // A master that has not joined answers with an error.
        let answering = statuses.filter { $0.status?["role"] != nil }
        var told: Verdict?
        if let source = answering.first(where: { $0.host.name == leader }) ?? answering.first {
            told = await clients.call("GET", source.host, "\(Verdict.path)?format=json").flatMap { Verdict($0) }
        }
        let masters: [MasterEvidence] = statuses.map { host, status in
            let report: MasterReport? = status.flatMap { $0["role"] == nil ? nil : MasterReport(status: $0) }
            return MasterEvidence(name: host.name, host: host.address, report: report)
        }
        let evidence = HealthEvidence(masters, statuses: answering.compactMap(\.status), at: environment)
        let verdict = Verdict(told: told, seeing: evidence, now: Timestamp.nowSeconds())
        let isElecting: Bool = leader == nil && 2 * answering.count > statuses.count && told?.stopsWrites != true
        return (verdict, !verdict.stopsWrites || isElecting)
    }
}

/// Calls each master by its own address.
struct MasterClients: Sendable {
    private let http: HTTPClient
    private let port: Int
    var timeout: TimeAmount = .seconds(1)

    init(_ layout: Layout) throws {
        try layout.enterNetwork()
        self.init(
            try ClientTLS(
                trustRootsPEM: try PrivateFile.read("\(layout.pki)/ca.crt"),
                identity: try AdministratorFiles(layout).identity()), port: layout.apiPort)
    }

    /// The clients for the development cluster or, without one, for this machine's cluster. Unless
    /// `needsOwnMaster`, the members that a silent master has recorded stand in for its answer.
    static func current(needsOwnMaster: Bool = true) async throws -> (clients: MasterClients, masters: [Host]) {
        if let layout = try Layout.current(unlessInstalled: .master) {
            return (try MasterClients(layout), layout.masters)
        }
        guard let master = try InstalledMaster.current() else { throw CommandFailure("this machine has no master") }
        try requireRoot("to read the cluster's identity")
        let connection = try master.open()
        let members: [(name: String, host: String)]
        do { members = try await connection.members().map { ($0.name, $0.host) } } catch {
            if let (trouble, remedy) = try MachineAddress.problem(ofMaster: master.host) {
                throw CommandFailure("\(trouble): \(remedy)")
            }
            guard !needsOwnMaster, let record = try ClusterRecord(master.identity) else { throw error }
            members = record.members.map { ($0.name, $0.host) }
        }
        await connection.client.shutdown()
        let identity = try ClusterIdentity(existing: master.identity)
        let tls = try ClientTLS(
            trustRootsPEM: connection.authorityPEM,
            identity: try TLSIdentity(try identity.administratorCertificate(name: "tern-admin")))
        // A member without a name was added but has not started yet.
        let masters = members.filter { !$0.name.isEmpty }.map {
            Host(name: $0.name, role: .master, addresses: [$0.host])
        }
        return (MasterClients(tls, port: Int(master.port) ?? 6443), masters.sorted { $0.name < $1.name })
    }

    private init(_ tls: ClientTLS, port: Int) {
        var logger = Logger(label: "tern", factory: { StreamLogHandler.standardError(label: $0) })
        logger.logLevel = .error
        http = HTTPClient(
            configuration: HTTPClientConfiguration(tls: tls), group: MultiThreadedEventLoopGroup(numberOfThreads: 1),
            logger: logger)
        self.port = port
    }

    /// Sends a request to a master; nil if it does not answer with JSON within `timeout`.
    func call(_ method: String, _ host: Host, _ target: String) async -> JSON? {
        let endpoint = HTTPEndpoint(host: host.address, port: port, isSecure: true)
        do {
            let response = try await http.send(
                HTTPClientRequest(method: method, endpoint: endpoint, target: target, timeout: timeout))
            return try JSON.parse(Array(response.body.readableBytesView))
        } catch {
            return nil
        }
    }
}

extension Layout {
    /// Re-executes this program inside the network namespace of the development cluster's bridge, because all
    /// its threads must be in there. Returns only if the process is already inside, or the cluster is on loopback.
    func enterNetwork() throws {
        try requireRights("to enter the cluster's network")
        if getenv("TERN_INSIDE") != nil { return }
        let namespace = namespacePath(switchNamespace)
        guard HostHealth.isRunning(self) else {
            throw CommandFailure("the cluster does not run here: 'make up' or 'tern up' starts it")
        }
        if isOnLoopback { return }
        setenv("TERN_INSIDE", "1", 1)
        throw replaceProcess(
            with: ["nsenter", "--net=\(namespace)", "--", executablePath()] + CommandLine.arguments.dropFirst())
    }

    /// The masters' API with the administrator's rights; only from inside the switch's network.
    func connectToMasters() throws -> ClusterAccess.Connection {
        try ClusterAccess(identity: pki, servers: masters.map { "\($0.address.bracketed):\(apiPort)" }).open()
    }

    /// The client URL of the leader's store, or without one that of any master that answers.
    func storeURL() async throws -> String {
        let report: MastersReport = try await MastersReport.thorough()
        let answering: [Host] = report.statuses.filter { $0.status?["role"] != nil }.map(\.host)
        guard let host = answering.first(where: { $0.name == report.leader }) ?? answering.first else {
            throw CommandFailure("no master answers: 'tern heal' brings them back")
        }
        return "https://\(host.address.bracketed):\(etcdPort)"
    }
}

struct StatusCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "Show the masters, their leader and the verdict. Run it on a master, or for the development cluster.",
        discussion: "Exits with 1 only when the cluster refuses writes.")
    enum Format: String, ExpressibleByArgument, CaseIterable { case text, json }
    @Option(name: [.short, .customLong("output")], help: "text or json.")
    var output = Format.text

    func run() async throws {
        // The development cluster's hosts and paths; nil if there is only this machine's own master.
        let layout = try Layout.current(unlessInstalled: .master)
        let report = try await MastersReport.thorough()
        var isRunningByHost: [String: Bool] = [:]
        // A master on another machine counts as running if it responds.
        for (host, status) in report.statuses { isRunningByHost[host.name] = status != nil }
        for host in layout?.hosts ?? [] {
            isRunningByHost[host.name] = layout.flatMap { HostProcess(layout: $0, host: host).pid } != nil
        }
        let (verdict, works) = await report.health(at: layout == nil ? .machines : .development)
        switch output {
        case .json:
            var document: JSON = json(report, isRunningByHost)
            for field in ["verdict", "findings"] { document[field] = verdict.tree[field] }
            printLine(String(decoding: document.serialized(), as: UTF8.self))
        case .text:
            printTable(report, layout?.workers ?? [], isRunningByHost)
            printLine("\nverdict: \(Verdict(findings: verdict.findings.filter { !$0.isAccepted }).text)")
        }
        if !works { throw ExitCode(1) }
    }

    private func json(_ report: MastersReport, _ isRunningByHost: [String: Bool]) -> JSON {
        let members: [JSON] = report.statuses.map { host, status in
            var member: JSON = [
                "name": .string(host.name), "address": .string(host.address),
                "isRunning": .bool(isRunningByHost[host.name] ?? false)
            ]
            member["status"] = status ?? .null
            return member
        }
        return [
            "leader": report.leader.map { .string($0) } ?? .null, "term": .int(report.term), "members": .array(members)
        ]
    }

    private func printTable(_ report: MastersReport, _ workers: [Host], _ isRunningByHost: [String: Bool]) {
        printLine("leader \(report.leader ?? "none"), term \(report.term)")
        var rows = [["HOST", "ADDRESS", "RUNS", "ROLE", "APPLIED", "REVISION"]]
        for (host, status) in report.statuses {
            let role = status?["role"]?.string ?? (isRunningByHost[host.name] == true ? "no answer" : "down")
            rows.append([
                host.name, host.address, isRunningByHost[host.name] == true ? "yes" : "no", role,
                status?["appliedIndex"]?.int.map(String.init) ?? "-",
                status?["revision"]?.int.map(String.init) ?? "-"
            ])
        }
        for host in workers {
            rows.append([host.name, host.address, isRunningByHost[host.name] == true ? "yes" : "no", "worker", "-", "-"]
            )
        }
        // Each column is at least 12 characters wide.
        let widths = rows[0].indices.map { column in rows.map { $0[column].count + 1 }.reduce(12, max) }
        for row in rows {
            printLine(zip(row, widths).map { $0 + String(repeating: " ", count: $1 - $0.count) }.joined())
        }
    }
}

struct LeaderCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "leader", abstract: "Print the leader's name; exit with 1 if there is no leader.")

    func run() async throws {
        guard let leader = try await MastersReport.current().leader else {
            throw CommandFailure("no master leads")
        }
        printLine(leader)
    }
}
