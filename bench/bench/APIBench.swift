// `make bench WHAT=api`: the same requests to programs of Tern, to kube-apiserver, and to any API server that runs
// already. One system is started, filled, measured in all runs and ended before the next one starts.
import ArgumentParser
import Glibc
import NIOCore
import NIOPosix
import Synchronization
import System

/// `LABEL=PROGRAM`, or a program whose file name is its label.
struct LabelledProgram: ExpressibleByArgument {
    var label: String
    var path: String

    init?(argument: String) {
        let parts = argument.split(separator: "=", maxSplits: 1).map(String.init)
        guard let last = parts.last else { return nil }
        path = last
        label = parts.count > 1 ? parts[0] : Files.lastComponent(last)
        guard label.allSatisfy({ $0.isLetter || $0.isNumber || "-_. ".contains($0) }) else { return nil }
    }
}

extension Endpoint: ExpressibleByArgument {
    /// `https://HOST[:PORT]`.
    init?(argument: String) {
        guard argument.hasPrefix("https://") else { return nil }
        var rest = argument.dropFirst("https://".count)
        if rest.last == "/" { rest.removeLast() }
        port = 443
        if let colon = rest.lastIndex(of: ":"), rest.last != "]" {
            guard let number = UInt16(rest[colon...].dropFirst()) else { return nil }
            (port, rest) = (Int(number), rest[..<colon])
        }
        host = String(rest.filter { !"[]".contains($0) })
        guard !host.isEmpty, !host.contains("/") else { return nil }
    }
}

struct APIBench: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "bench api", abstract: "Measure API servers: the same machine, the same requests, in turn.")
    @Argument(help: "The rows to measure; none: all.") var rows: [APIRow] = []
    @Option(help: "[LABEL=]PROGRAM: three masters of this program. May be repeated.") var tern: [LabelledProgram] = []
    @Option(help: "A folder with kube-apiserver, and with etcd unless that is on the path.") var upstream: String?
    @Option(help: "The kube-controller-manager of the rows client-*. [default: the one of --upstream]")
    var client: String?
    @Option(help: "https://HOST:PORT of a running server; repeated for several of one cluster. The token is $TOKEN.")
    var url: [Endpoint] = []
    @Option(help: "With --url: a file with the certificate of the server's authority.") var ca: String?
    @Option(help: "With --url: a process whose CPU time and memory count. May be repeated.") var pid: [Int32] = []
    @Option(help: "Runs of each row on each system.") var runs = 5
    @OptionGroup var sizes: APISizes
    @Option(help: "The folder for rows and chart; empty: none. [default: bench/results if no rows are named]")
    var results: String?
    @Option(help: "The folder for the servers' data while they run.") var folder = "/tmp"

    func validate() throws {
        guard !tern.isEmpty || upstream != nil || !url.isEmpty else {
            throw ValidationError("name a system: --tern, --upstream or --url")
        }
        let labels = tern.map(\.label) + [PeerVersions.system, "url"]
        guard labels.unique == labels else {
            throw ValidationError("give each --tern a label of its own: LABEL=PROGRAM")
        }
        for program in tern.map(\.path) + (upstream.map { ["\($0)/kube-apiserver"] } ?? [])
            + [client].compactMap(\.self)
        {
            guard access(program, X_OK) == 0 else { throw ValidationError("\(program) is not a program") }
        }
        guard url.isEmpty || getenv("TOKEN") != nil else { throw ValidationError("--url needs the variable TOKEN") }
        for pid in pid where !Files.exists("/proc/\(pid)") { throw ValidationError("there is no process \(pid)") }
        guard goProgram != nil || !rows.contains(where: \.needsGoClient) else {
            throw ValidationError("the rows client-* need kube-controller-manager: in --upstream, or as --client")
        }
        guard runs > 0 else { throw ValidationError("--runs is at least 1") }
    }

    private var chosen: [APIRow] { rows.isEmpty ? APIRow.allCases : rows.unique }

    private var goProgram: String? {
        client ?? upstream.map { "\($0)/kube-controller-manager" }.flatMap { Files.exists($0) ? $0 : nil }
    }

    func run() throws {
        // A running server is measured first, since it cannot be reached from the network of the others.
        let early = url.isEmpty ? try OwnNetwork.enter() : nil
        let scratch = try Leftovers.begin(in: folder)
        defer { Leftovers.clear() }
        Process.raiseFileLimit()
        let running = url.isEmpty ? [] : try measureRunning(MultiThreadedEventLoopGroup(numberOfThreads: 1).next())
        let started = tern.isEmpty && upstream == nil ? [] : try measureOwn(scratch, early ?? OwnNetwork.enter())
        try APIReport(measurements: started + running).finish(in: results ?? (rows.isEmpty ? "bench/results" : ""))
    }

    private func measureOwn(_ scratch: String, _ hosts: [String]) throws -> [APIMeasurement] {
        let loop = MultiThreadedEventLoopGroup(numberOfThreads: 1).next()
        let programs = try tern.flatMap { program in
            // The nodes of the pods have no kubelets, and must stay ready all the same.
            try measure(program.label, ControlPlane(in: scratch, hosts: hosts), loop) {
                try $0.startTern(program.path, graceSeconds: 86_400)
            }
        }
        guard let upstream else { return programs }
        let servers = try ControlPlane(in: scratch, hosts: hosts)
        return programs + (try measure(PeerVersions.system, servers, loop) { try $0.startUpstream(upstream) })
    }

    private func measure(
        _ system: String, _ servers: ControlPlane, _ loop: any EventLoop, start: (ControlPlane) throws -> Void
    ) throws -> [APIMeasurement] {
        defer { servers.end() }
        do {
            try start(servers)
            let client = try servers.account(madeBy: try servers.administrator(on: loop))
            say("\(system): processes \(servers.pids.map(String.init).joined(separator: ","))")
            let goClient: GoClient? = try goProgram.map {
                GoClient(program: $0, kubeconfigs: try servers.kubeconfigs(for: client))
            }
            let session: APISession = APISession(system, client, goClient, pids: servers.pids, sizes)
            var measured: [APIMeasurement] = try measure(system, session, isOwn: true)
            for index in measured.indices { measured[index].peer = servers.peer }
            return measured
        } catch { throw BenchError.failed("\(system): \(error)\n\(servers.lastWords)") }
    }

    private func measureRunning(_ loop: any EventLoop) throws -> [APIMeasurement] {
        let credentials = try Credentials(authority: ca, token: getenv("TOKEN").map { String(cString: $0) })
        let client = APIClient(endpoints: url, credentials: credentials, loop: loop)
        try client.ask(APIRequest(path: "/api"))
        let session = APISession("url", client, nil, pids: pid, sizes)
        Leftovers.defersSignal.store(true, ordering: .relaxed)
        defer { Leftovers.defersSignal.store(false, ordering: .relaxed) }
        defer {
            do { try session.remove() } catch { say("url: not all was removed: \(error)") }
        }
        do { return try measure("url", session, isOwn: false) } catch is CancellationError { throw ExitCode(130) }
    }

    private func measure(_ system: String, _ session: APISession, isOwn: Bool) throws -> [APIMeasurement] {
        let began = Clock.seconds()
        try session.fill(for: chosen, isOwn: isOwn)
        session.waitForRest(seconds: 10)
        say("\(system): filled after \(Int(Clock.seconds() - began)) s")
        return try (0..<runs).flatMap { run in
            say("\(system): run \(run + 1) of \(runs)")
            return try chosen.compactMap { try session.measure($0, run: run) }
        }
    }
}
