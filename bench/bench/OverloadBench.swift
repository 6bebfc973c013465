// `make bench WHAT=overload`: one ServiceAccount floods three masters, while health checks, leases and an administrator
// must get through. Prints the delays of each kind. A wrong answer fails the run; a delay does not.
import ArgumentParser
import Glibc
import NIOCore
import NIOPosix
import System

struct OverloadBench: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "bench overload", abstract: "Measure important requests while one account floods three masters.")
    @Option(help: "The program of Tern.") var tern = ".build/release/tern"
    @Option(help: "Seconds of the flood.") var seconds = 20
    @Option(help: "Requests of the flood that are open at a time.") var clients = 6000
    @Option(help: "The folder for the masters' data while they run.") var folder = "/tmp"

    func validate() throws {
        guard access(tern, X_OK) == 0 else { throw ValidationError("\(tern) is not a program") }
        guard seconds > 0, clients > 0 else { throw ValidationError("--seconds and --clients are above 0") }
    }

    func run() throws {
        try ControlPlane.withTern(tern, in: folder, graceSeconds: 3600) { servers, admin in
            let account = try servers.account(madeBy: admin)
            try admin.ask(.create("/api/v1/namespaces", Manifests.named("listed")))
            try admin.sendAll(Flood.listedCount) { .create(Flood.listed, Manifests.smallConfigMap("c-\($0)")) }
            let probes = try Probes(servers, admin)
            // The flood has a thread of its own, so that its answers do not delay those of the probes.
            let loop = MultiThreadedEventLoopGroup(numberOfThreads: 1).next()
            let flooder = APIClient(endpoints: account.endpoints, credentials: account.credentials, loop: loop)
            try measure(servers, admin, flooder, probes)
        }
    }

    private func measure(_ servers: ControlPlane, _ admin: APIClient, _ flooder: APIClient, _ probes: Probes) throws {
        let changesBefore = try leaderChanges(admin)
        let (flood, used) = try flooder.withConnections(Flood.connections(for: clients)) { connections in
            let (flood, before) = (Flood(connections, clients: clients), Usage(servers.pids))
            admin.loop.execute { probes.start() }
            defer { admin.loop.execute { probes.stop() } }
            try flooder.run(flood, Round(seconds: Double(seconds), requests: 0))
            return (flood, Usage(servers.pids).since(before))
        }
        try admin.wait(for: "the last probes") { probes.pending == 0 }
        let kinds = [flood.creates, flood.lists, flood.refused] + probes.kinds
        say("\n\(clients) clients for \(seconds) s, the last answer after \(Report.number(used.seconds, 1)) s")
        for kind in kinds { say(Report.delays(kind.name, kind.samples)) }
        let peaks = servers.members.map { "\($0.name) \(Proc.memory($0.pid, "VmHWM") >> 20) MiB" }
        say("  \(used.cores)\n  most memory: \(peaks.joined(separator: ", "))")
        say("  leader changes: \(zip(try leaderChanges(admin), changesBefore).map { $0 - $1 }.max() ?? 0)")
        if flood.refused.samples.count == 0 { say("  nothing was refused: raise --clients") }
        let faults = kinds.compactMap { kind in kind.fault.map { "\(kind.name): \(kind.faults) wrong, first \($0)" } }
        guard faults.isEmpty else { throw BenchError.failed(faults.joined(separator: "\n")) }
    }

    /// How many each master has seen.
    private func leaderChanges(_ admin: APIClient) throws -> [Int] {
        let name = "etcd_server_leader_changes_seen_total"
        return try admin.endpoints.indices.map { server in
            let lines = try admin.ask(.list("/metrics"), server: server).text.split(separator: "\n")
            guard let value = lines.first(where: { $0.hasPrefix(name) })?.split(separator: " ").last,
                let count = Double(value)
            else { throw BenchError.failed("/metrics has no \(name)") }
            return Int(count)
        }
    }
}

/// The answers to one kind of request. Unchecked: confined to one event loop until the last of them has arrived.
private final class Answers: @unchecked Sendable {
    let name: String
    private(set) var samples = Samples()
    private(set) var faults = 0
    private(set) var fault: String?

    init(_ name: String) { self.name = name }

    func count(since began: UInt64, fault: String?) {
        guard let fault else { return samples.add(Clock.nanoseconds() - began) }
        faults += 1
        self.fault = self.fault ?? fault
    }
}

/// Clients that send again at once, also after a refusal. One of four lists; the others create. Unchecked: confined to
/// the event loop.
private final class Flood: APILoad, @unchecked Sendable {
    static let listed = "/api/v1/namespaces/listed/configmaps"
    static let listedCount = 500
    let (creates, lists, refused) = (Answers("served creates"), Answers("served lists"), Answers("refused (429)"))
    private let connections: [APIConnection]
    private let clients: Int

    init(_ connections: [APIConnection], clients: Int) {
        self.connections = connections
        self.clients = clients
    }

    /// Equally many to each master, each with at most 100 clients.
    static func connections(for clients: Int) -> Int { (clients + 299) / 300 * 3 }

    func start(_ round: Round) {
        for client in 0..<clients { next(on: connections[client % connections.count], isList: client % 4 == 0, round) }
    }

    private func next(on connection: APIConnection, isList: Bool, _ round: Round) {
        guard round.wantsMore, connection.loss == nil else { return }
        round.countRequest()
        let request: APIRequest =
            isList
            ? .list(Self.listed, objects: Self.listedCount)
            : .create("/api/v1/namespaces/default/configmaps", Manifests.smallConfigMap("c-\(round.sent)"))
        let began = Clock.nanoseconds()
        connection.send(
            Exchange(request) { [self] answer in
                if answer.status == 429 {
                    refused.count(since: began, fault: answer.hasRetryAfter ? answer.loss : "429 without Retry-After")
                } else {
                    (isList ? lists : creates).count(since: began, fault: answer.fault)
                }
                round.countAnswer()
                next(on: connection, isList: isList, round)
            })
    }
}

/// The requests that must get through, each to each master at a fixed rate. Unchecked: confined to the administrator's
/// event loop once it is made.
private final class Probes: @unchecked Sendable {
    private struct Probe {
        let kind: Answers
        let connection: APIConnection
        let request: APIRequest
        /// If there is one, its renewal takes the place of `request`.
        let lease: NodeLease?
        var pending = 0
    }
    private static let everyMilliseconds: Int64 = 100
    let kinds = ["/livez", "/readyz", "node lease", "leader lease", "admin get"].map(Answers.init)
    private let loop: any EventLoop
    private var probes: [Probe] = []
    private var task: RepeatedTask?

    /// On the main thread. Each master gets a node and two leases of its own.
    init(_ servers: ControlPlane, _ admin: APIClient) throws {
        loop = admin.loop
        let checker = try servers.user("checker", "/CN=checker", on: loop)
        let manager = try servers.user("manager", "/CN=system:kube-controller-manager", on: loop)
        for server in admin.endpoints.indices {
            let name = "probe-\(server)"
            let node = try admin.ask(.create("/api/v1/nodes", Manifests.node(name, run: "overload", isClosed: true)))
            let kubelet = try servers.user(name, "/O=system:nodes/CN=system:node:\(name)", on: loop)
            let nodeLease = NodeLease(name, namespace: "kube-node-lease", nodeUID: try node.string("uid"))
            let leaderLease = NodeLease(name, namespace: "kube-system")
            try add(kinds[0], checker, server, APIRequest(path: "/livez"))
            try add(kinds[1], checker, server, APIRequest(path: "/readyz"))
            try add(kinds[2], kubelet, server, nodeLease.creation, lease: nodeLease)
            try add(kinds[3], manager, server, leaderLease.creation, lease: leaderLease)
            try add(kinds[4], admin, server, APIRequest(path: "\(Flood.listed)/c-0", objects: 1))
        }
        try admin.wait(for: "connections") { [self] in probes.allSatisfy(\.connection.isReady) }
    }

    /// Sends the request once, and opens the probe's connection.
    private func add(
        _ kind: Answers, _ client: APIClient, _ server: Int, _ request: APIRequest, lease: NodeLease? = nil
    ) throws {
        let answer = try client.ask(request, server: server)
        try lease?.take(answer)
        let connection = try loop.submit { client.dial(server) }.wait()
        probes.append(Probe(kind: kind, connection: connection, request: request, lease: lease))
    }

    var pending: Int { probes.reduce(0) { $0 + $1.pending } }

    func start() {
        task = loop.scheduleRepeatedTask(initialDelay: .zero, delay: .milliseconds(Self.everyMilliseconds)) {
            [self] _ in probes.indices.forEach(send)
        }
    }

    func stop() { task?.cancel() }

    private func send(_ index: Int) {
        let (probe, began) = (probes[index], Clock.nanoseconds())
        // A renewal needs the version from the answer to the last one.
        guard probe.lease == nil || probe.pending == 0 else { return }
        probes[index].pending += 1
        probe.connection.send(
            Exchange(probe.lease?.renewal ?? probe.request) { [self] answer in
                probes[index].pending -= 1
                var fault = answer.fault
                do { if fault == nil { try probe.lease?.take(answer) } } catch { fault = "\(error)" }
                probe.kind.count(since: began, fault: fault)
            })
    }
}
