// The rows of `bench api` on one running system: fills a namespace with what the chosen rows need, once, and measures
// a row: the servers come to rest, a short round warms them, the next round counts.
import ArgumentParser
import Glibc
import NIOCore
import System

enum APIRow: String, CaseIterable, Sendable, ExpressibleByArgument {
    case idle, get, getProtobuf = "get-protobuf", create, createSingle = "create-single", patch, apply
    case list, listProtobuf = "list-protobuf", listLabel = "list-label", listNode = "list-node"
    case table, tableGzip = "table-gzip", clientList = "client-list", clientSync = "client-sync"
    case watch100 = "watch-100", watch, podWrite = "pod-write", podWriteWatched = "pod-write-watched", leases

    var needsGoClient: Bool { self == .clientList || self == .clientSync }
    var isList: Bool {
        needsGoClient || [.list, .listProtobuf, .listLabel, .listNode, .table, .tableGzip].contains(self)
    }
    var needsPods: Bool { isList || self == .podWrite || self == .podWriteWatched }
}

struct APISizes: ParsableArguments {
    @Option(help: "Seconds of each row in each run.") var seconds = 1.0
    @Option(help: "Connections of gets and writes, each with one request under way.") var connections = 10
    @Option(help: "Pods: 30 on each node, 100 with each label.") var pods = 10_000
    @Option(help: "Watchers of the rows watch and pod-write-watched, ten on each connection.") var watchers = 1000
    @Option(help: "Leases; each is renewed every 10 s.") var leases = 5000
    @Option(help: "Record the servers with 'perf record -g' while a row counts, into FOLDER/SYSTEM-ROW.data.")
    var profile: String?

    func validate() throws {
        guard seconds > 0, connections > 0, pods >= max(100, connections), watchers > 0, leases > 0 else {
            throw ValidationError("sizes are above 0, and --pods is at least 100 and at least --connections")
        }
    }
}

/// Unchecked: `changes` is used on the event loop only.
final class APISession: @unchecked Sendable {
    private static let podsPerNode = 30
    private static let podsPerLabel = 100
    /// kubectl's `--chunk-size`.
    private static let tableRowsMax: Int = 500
    private static let syncsPerRun: Int = 3
    private let system: String
    private let client: APIClient
    private let goClient: GoClient?
    private let pids: [pid_t]
    private let sizes: APISizes
    private let namespace = "bench-\(String(UInt32.random(in: 1 << 28 ... .max), radix: 16))"
    private var leases: [NodeLease] = []
    private var hasNodes = false
    private var changes = 0

    init(_ system: String, _ client: APIClient, _ goClient: GoClient?, pids: [pid_t], _ sizes: APISizes) {
        self.goClient = goClient
        self.system = system
        self.client = client
        self.pids = pids
        self.sizes = sizes
    }

    private var configMaps: String { "/api/v1/namespaces/\(namespace)/configmaps" }
    private var pods: String { "/api/v1/namespaces/\(namespace)/pods" }
    private func node(_ number: Int) -> String { "\(namespace)-\(number)" }
    private var nodeCount: Int { (sizes.pods + Self.podsPerNode - 1) / Self.podsPerNode }
    private func podsOf(node number: Int) -> String { "/api/v1/pods?fieldSelector=spec.nodeName%3D\(node(number))" }

    // MARK: Objects

    /// `isOwn`: the cluster ends with this run, so leases may stand where those of kubelets do.
    func fill(for rows: [APIRow], isOwn: Bool) throws {
        try client.ask(.create("/api/v1/namespaces", Manifests.named(namespace)))
        try client.ask(.create("/api/v1/namespaces/\(namespace)/serviceaccounts", Manifests.named("bench")))
        let names = ["read", "watched"] + (0..<sizes.connections).map { "patched-\($0)" }
        try client.sendAll(names.count) { [self] in .create(configMaps, Manifests.configMap(names[$0])) }
        try client.sendAll(sizes.connections) { [self] number in apply(number).with { $0.status = 201 } }
        if rows.contains(where: \.needsPods) { try fillPods() }
        guard rows.contains(.leases) else { return }
        let leases = (0..<sizes.leases).map { NodeLease(node($0), namespace: isOwn ? "kube-node-lease" : namespace) }
        try client.sendAll(leases.count, { leases[$0].creation }, answered: { try leases[$0].take($1) })
        self.leases = leases
    }

    /// The nodes exist because the pod garbage collector removes the pods of missing nodes.
    private func fillPods() throws {
        hasNodes = true
        try client.sendAll(nodeCount) { [self] in
            .create("/api/v1/nodes", Manifests.node(node($0), run: namespace, isClosed: true))
        }
        try client.sendAll(sizes.pods) { [self] number in
            let (group, node) = (number % labelCount, node(number % nodeCount))
            return .create(pods, Manifests.pod("web-\(number)", group: group, node: node))
        }
    }

    private var labelCount: Int { (sizes.pods + Self.podsPerLabel - 1) / Self.podsPerLabel }

    /// How many pods have this one of `count` labels or nodes, which they got in turn.
    private func podCount(_ number: Int, of count: Int) -> Int { (sizes.pods - number + count - 1) / count }

    /// Removes all that `fill` and the rows made, on a server that outlives the run.
    func remove() throws {
        say("\(system): removing the namespace \(namespace) and the nodes with the label tern-bench=\(namespace)")
        let path = "/api/v1/namespaces/\(namespace)"
        let deleted = try client.ask(APIRequest(method: "DELETE", path: path, status: nil))
        if [401, 403, 404].contains(deleted.status), !hasNodes { return }
        if hasNodes {
            let nodes = "/api/v1/nodes?labelSelector=tern-bench%3D\(namespace)"
            try client.askUntilRight(APIRequest(method: "DELETE", path: nodes))
        }
        try client.askUntilRight(APIRequest(path: path, status: 404), seconds: 300)
    }

    private func change() -> Int {
        changes += 1
        return changes
    }

    private func apply(_ number: Int) -> APIRequest {
        let name = "applied-\(number)"
        let body = Manifests.configMap(name, count: change())
        return .patch("\(configMaps)/\(name)?fieldManager=bench&force=true", body, as: .apply)
    }

    private func patch(_ name: String) -> APIRequest {
        .patch("\(configMaps)/\(name)", #"{"data":{"count":"\#(change())"}}"#)
    }

    private func writePod(_ number: Int) -> APIRequest {
        .patch("\(pods)/web-\(number)", #"{"metadata":{"annotations":{"count":"\#(change())"}}}"#)
    }

    // MARK: Rows

    /// Nil if the row cannot be measured on this system.
    func measure(_ row: APIRow, run: Int) throws -> APIMeasurement? {
        func closed(_ count: Int, _ request: @escaping (Int, Int) -> APIRequest) throws -> APIMeasurement {
            try client.withConnections(count) { try measure(row, run, ClosedLoad($0, request: request)) }
        }
        let many = sizes.connections
        switch row {
        case .idle: return try measure(row, run, NoLoad())
        case .get, .getProtobuf:
            let get = APIRequest(path: "\(configMaps)/read", accept: row == .get ? .json : .protobuf, objects: 1)
            return try closed(many) { _, _ in get }
        case .create, .createSingle:
            return try closed(row == .create ? many : 1) { [self] _, _ in
                APIRequest.create(configMaps, Manifests.configMap("created-\(change())")).with { $0.objects = 1 }
            }
        case .patch: return try closed(many) { [self] client, _ in patch("patched-\(client)") }
        case .apply: return try closed(many) { [self] client, _ in apply(client) }
        case .list, .listProtobuf, .listLabel, .listNode: return try closed(1) { [self] in list(row, $1) }
        case .table, .tableGzip:
            let request: APIRequest = try table(isCompressed: row == .tableGzip)
            return try closed(1) { _, _ in request }
        case .clientList, .clientSync: return try measureGoClient(row, run)
        case .podWrite: return try closed(many) { [self] client, _ in writePod(client) }
        case .podWriteWatched:
            let paths = (0..<sizes.watchers).map { podsOf(node: nodeCount + $0) }
            return try watching(paths) { watches in
                let measured = try closed(many) { [self] client, _ in writePod(client) }
                try watches.check(events: 0, client)
                return measured
            }
        case .watch100, .watch: return try measureFanOut(row, run)
        case .leases:
            return try client.withConnections(min(100, leases.count)) {
                try measure(row, run, LeaseLoad($0, leases, perSecond: Double(leases.count) / 10, client.loop))
            }
        }
    }

    private func list(_ row: APIRow, _ number: Int) -> APIRequest {
        let (label, node) = (number % labelCount, number % nodeCount)
        return switch row {
        case .listLabel: .list("\(pods)?labelSelector=group%3Dg\(label)", objects: podCount(label, of: labelCount))
        case .listNode: .list(podsOf(node: node), objects: podCount(node, of: nodeCount))
        default: .list(pods, as: row == .list ? .json : .protobuf, objects: sizes.pods)
        }
    }

    /// The first request of `kubectl get pods`. The rows of a compressed answer cannot be counted.
    private func table(isCompressed: Bool) throws -> APIRequest {
        let count: Int = min(Self.tableRowsMax, sizes.pods)
        let request: APIRequest = .list("\(pods)?limit=\(Self.tableRowsMax)", as: .table, objects: count)
        let answer: Exchange = try client.ask(request)
        guard answer.body.readableBytesView.firstRange(of: #""columnDefinitions""#.utf8) != nil else {
            throw BenchError.failed("\(request.path): the answer is not a Table")
        }
        return isCompressed ? request.with { ($0.acceptsGzip, $0.objects) = (true, nil) } : request
    }

    private func measureGoClient(_ row: APIRow, _ run: Int) throws -> APIMeasurement? {
        guard let goClient else {
            if run == 0 {
                say("\(system): no \(row.rawValue): it needs --upstream or --client, and servers of this run")
            }
            return nil
        }
        let recorder: pid_t? = try sizes.profile.map { try record(row, in: $0) }
        defer { if let recorder { Process.end(recorder, SIGINT) } }
        let syncs: [GoClient.Sync] = try (0...Self.syncsPerRun).map { number in
            waitForRest(seconds: 1)
            return try goClient.sync(number: number, asksForStream: row == .clientSync, pods: sizes.pods, servers: pids)
        }
        guard row == .clientList || syncs.allSatisfy(\.isStreamed) else {
            say("\(system): no \(row.rawValue): the client did not get all pods as a stream")
            return nil
        }
        return APIMeasurement(run: run, system: system, row: row.rawValue, syncs: syncs.dropFirst().map(\.used), pids)
    }

    private func measureFanOut(_ row: APIRow, _ run: Int) throws -> APIMeasurement {
        let path = "\(configMaps)?fieldSelector=metadata.name%3Dwatched"
        return try watching(Array(repeating: path, count: row == .watch100 ? 100 : sizes.watchers)) { watches in
            try client.withConnections(1) { writer in
                let load = FanOutLoad(writer[0], watches) { [self] in patch("watched") }
                let measured = try measure(row, run, load)
                try watches.check(events: load.events, client)
                return measured
            }
        }
    }

    /// `lists`: the paths of lists, each watched from now on.
    private func watching(_ lists: [String], _ body: (Watches) throws -> APIMeasurement) throws -> APIMeasurement {
        let version = try client.ask(.list(lists[0])).string("resourceVersion")
        let paths = lists.map { "\($0)&watch=true&allowWatchBookmarks=true&resourceVersion=\(version)" }
        return try client.withConnections((paths.count + 9) / 10) { try body(try Watches(paths, on: $0, client)) }
    }

    private func measure(_ row: APIRow, _ run: Int, _ load: any APILoad) throws -> APIMeasurement {
        waitForRest(seconds: 1)
        if row != .idle { try client.run(load, Round(seconds: 0.25, requests: 1)) }
        let recorder = try sizes.profile.flatMap { pids.isEmpty ? nil : try record(row, in: $0) }
        defer { if let recorder { Process.end(recorder, SIGINT) } }
        let switchesBefore: [String: Int] = Proc.contextSwitches(pids)
        let before = Usage(pids)
        let round = Round(seconds: sizes.seconds, requests: row == .idle ? 0 : 3)
        try client.run(load, round)
        let used: Usage = Usage(pids).since(before)
        let switches: Int = Proc.contextSwitches(pids).reduce(0) { $0 + $1.value - (switchesBefore[$1.key] ?? 0) }
        return APIMeasurement(run: run, system: system, row: row.rawValue, round, used, switches: switches, pids)
    }

    private func record(_ row: APIRow, in folder: String) throws -> pid_t {
        try Files.makeDirectory(folder, mode: 0o755)
        let (file, servers) = ("\(folder)/\(system)-\(row.rawValue)", pids.map(String.init).joined(separator: ","))
        try Files.writeInPlace([], to: "\(file).log")
        // With a delay, perf says when it has begun.
        let command = ["perf", "record", "-g", "--delay", "1", "-p", servers, "-o", "\(file).data"]
        let pid = try Process.spawn(command, output: "\(file).log")
        let deadline = Clock.seconds() + 30
        while case let log = try Files.text("\(file).log"), log.firstRange(of: "Events enabled") == nil {
            guard !Process.hasEnded(pid), Clock.seconds() < deadline else { throw BenchError.failed("perf: \(log)") }
            usleep(20_000)
        }
        return pid
    }

    /// Waits until the servers use less than 0.15 cores, so that work left by one row does not count for the next.
    func waitForRest(seconds: Double) {
        let deadline = Clock.seconds() + seconds
        var used: Usage
        repeat {
            let before = Usage(pids)
            usleep(100_000)
            used = Usage(pids).since(before)
        } while used.servers / used.seconds > 0.15 && Clock.seconds() < deadline
    }
}
