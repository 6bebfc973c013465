// `make bench WHAT=scale`: three masters serve simulated nodes and their pods while the leader is killed again and
// again. Prints delays beside Kubernetes' objectives, CPU time and memory. A wrong answer or a pod that never starts
// fails the run, the pod only after the last phase; a delay does not.
import ArgumentParser
import Glibc
import NIOCore
import System

enum ScalePhase: String, CaseIterable, ExpressibleByArgument { case calm, limited, atOnce = "at-once" }

struct ScaleBench: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "bench scale", abstract: "Measure three masters with many simulated nodes and pods.")
    @Option(help: "The program of Tern.") var tern = ".build/release/tern"
    @Option(help: "Simulated nodes.") var nodes = 5000
    @Option(help: "Pods. [default: 30 for each node]") var pods: Int?
    @Option(parsing: .upToNextOption, help: "The phases: without kills, with --handshakes, or without that limit.")
    var phases: [ScalePhase] = ScalePhase.allCases
    @Flag(help: "Nodes send no heartbeats and renew their Leases every 10 s; the masters' grace period is 50 s.")
    var stock: Bool = false
    @Option(help: "Seconds of load without kills, after all pods have started.") var calmSeconds = 60
    @Option(help: "Seconds of each phase with kills.") var seconds = 180
    @Option(help: "Pods that are deleted, created and read each second after the fill.") var rate = 10.0
    @Option(help: "Seconds between kills of the leader, the first after half of them; 0: none.") var killEvery = 60
    @Option(help: "Handshakes at a time for watches, in the phase 'limited'.")
    var handshakes = 32
    @Option(help: "The folder for the masters' data while they run.") var folder = "/tmp"
    @Option(help: "A folder to start from in place of the fill. If it does not exist, only fill and save there.")
    var keep: String?
    @Option(help: "Seconds that masters which start from --keep get before the first phase.") var settleSeconds = 60

    var podCount: Int { pods ?? nodes * 30 }

    func validate() throws {
        guard access(tern, X_OK) == 0 else { throw ValidationError("\(tern) is not a program") }
        guard nodes > 0, podCount >= 10, podCount <= nodes * 100 else {
            throw ValidationError("--pods is at least 10, and at most 100 for each of --nodes")
        }
        guard seconds > 0, calmSeconds > 0, rate > 0, handshakes > 0, killEvery == 0 || killEvery >= 10 else {
            throw ValidationError(
                "--seconds, --calm-seconds, --rate and --handshakes are above 0, and --kill-every is 0 or at least 10")
        }
    }

    func run() throws {
        let data = keep.map { KeptData(in: $0, nodes: nodes, pods: podCount) }
        if let data, try !data.exists() {
            return try withRun(.saved, from: nil) { try $0.fill(savingTo: data) }
        }
        try withRun(stock ? .stock : .worker, from: data) { run in
            try data == nil ? run.fill() : run.resume()
            try run.measure()
        }
    }

    private func withRun(_ habit: NodeHabit, from data: KeptData?, _ body: (inout ScaleRun) throws -> Void) throws {
        try ControlPlane.withTern(tern, in: folder, graceSeconds: habit.graceSeconds, from: data) { servers, admin in
            // Real nodes have their own CPUs. Behind the masters' urgent threads, the simulated ones would read their
            // responses late and all at once, and then renew their Leases all at once too.
            let isUrgent = admin.loop.submit { setpriority(__priority_which_t(PRIO_PROCESS.rawValue), 0, -15) == 0 }
            if try !isUrgent.wait() { say("The load runs without priority, so its delays include its own waits.") }
            let account = try servers.account(madeBy: admin)
            let cluster = ScaleCluster(account, nodes: nodes, pods: podCount, habit: habit)
            defer { admin.loop.execute { cluster.end() } }
            var run = ScaleRun(self, servers, admin, cluster)
            try body(&run)
        }
    }
}

/// The phases of one run, on the main thread.
private struct ScaleRun {
    private static let restartSeconds = 5
    /// After so long a pod is reported, and no longer waited for. It is below the limit of `wait`.
    private static let startSecondsMax: Int = 90
    /// The number of overdue pods that are looked up at a time.
    private static let lookUpsMax: Int = 3
    private let options: ScaleBench
    private let servers: ControlPlane
    private let admin: APIClient
    private let cluster: ScaleCluster
    private let readiness: ReadinessWatch
    /// The CPU time of the masters that were killed.
    private var killedSeconds = 0.0
    /// The requests that they had answered.
    private var servedByKilled = ServedRequests()
    private var kills = 0
    private var bytesMax = (all: 0, one: 0)
    private var lastWord = Clock.seconds()

    init(_ options: ScaleBench, _ servers: ControlPlane, _ admin: APIClient, _ cluster: ScaleCluster) {
        self.options = options
        self.servers = servers
        self.admin = admin
        self.cluster = cluster
        readiness = ReadinessWatch(admin) { cluster.reportReady($0) }
    }

    mutating func fill(savingTo data: KeptData? = nil) throws {
        let (nodes, pods) = (options.nodes, options.podCount)
        try readiness.start()
        try cluster.start()
        var before = usage
        try wait { nodes - $0.nodes }
        try report("\(nodes) nodes registered", count: nodes, since: before)
        before = usage
        try wait { pods - $0.startedCount - $0.overdue.count }
        try report("\(pods) pods started", count: pods, since: before)
        guard let data else { return }
        try requireAllStarted()
        try admin.loop.submit { [cluster] in cluster.end() }.wait()
        try servers.save(to: data)
        say("\nSaved the data. The same command now measures with it.")
    }

    /// Connects the nodes to masters that have just started with all pods, and lets the masters settle.
    mutating func resume() throws {
        let (nodes, before) = (options.nodes, usage)
        try readiness.start()
        try cluster.resume()
        try wait { nodes - $0.nodes }
        try pause(seconds: options.settleSeconds)
        try report("\(nodes) nodes came back", count: nodes, since: before)
    }

    mutating func measure() throws {
        for phase in options.phases {
            guard phase != .calm else {
                try replacePods { try $0.pause(seconds: $0.options.calmSeconds) }
                continue
            }
            let limit: Int? = phase == .limited ? options.handshakes : nil
            say("\nWatches reconnect \(limit.map { "with \($0) handshakes at a time" } ?? "all at once")")
            admin.loop.execute { [cluster] in cluster.tally.reconnections.handshakesMax = limit }
            try replacePods { try $0.killLeaders() }
        }
        say("\nKubernetes' objectives: p99 of writes and gets 1,000 ms, of pod starts 5,000 ms")
        try requireAllStarted()
    }

    private func requireAllStarted() throws {
        let names: [String] = try look { $0.overdue.keys.sorted() }
        try explain(names, "have not started by the end")
        guard names.isEmpty else { throw BenchError.failed("\(names.count) pods never started") }
    }

    private func explain(_ pods: [String], _ problem: String) throws {
        if !pods.isEmpty { say("  \(pods.count) pods \(problem)") }
        for name in pods.prefix(Self.lookUpsMax) {
            for line in try OverduePod(name: name, admin: admin, cluster: cluster).lines() { say("    \(line)") }
        }
    }

    /// Replaces pods while `phase` runs, and reports it.
    private mutating func replacePods(during phase: (inout ScaleRun) throws -> Void) throws {
        let servedBefore = try served()
        kills = 0
        let (cluster, rate, before) = (cluster, options.rate, usage)
        let startedBefore = try look { $0.startedCount }
        admin.loop.execute { cluster.replacePods(perSecond: rate) }
        try phase(&self)
        admin.loop.execute { cluster.replacePods(perSecond: nil) }
        try wait { $0.waiting.count }
        let replaced = try look { $0.startedCount - startedBefore }
        try report("\(replaced) pods replaced, leader killed \(kills) times", count: replaced, since: before)
        var served = try served()
        served.add(servedBefore, times: -1)
        say("  timed by the masters: \(served.slow) of \(served.all) writes and gets took more than 1 s")
    }

    private func served() throws -> ServedRequests {
        var total = servedByKilled
        for server in servers.members.indices {
            try admin.askUntilRight(APIRequest(path: "/livez"), server: server)
            total.add(try ServedRequests(of: server, askedBy: admin))
        }
        return total
    }

    private var usage: Usage {
        var now = Usage(servers.pids)
        now.servers += killedSeconds
        return now
    }

    private func look<Value: Sendable>(_ read: @escaping @Sendable (ScaleTally) -> Value) throws -> Value {
        try admin.loop.submit { [tally = cluster.tally] in
            if let fault = tally.fault { throw BenchError.failed(fault) }
            return read(tally)
        }.wait()
    }

    /// Sleeps briefly, notes the memory, and prints the progress and the overdue pods every 15 s.
    private mutating func pause() throws {
        usleep(100_000)
        try servers.checkRunning()
        let bytes = servers.pids.map { Proc.memory($0, "VmRSS") }
        bytesMax = (max(bytesMax.all, bytes.reduce(0, +)), max(bytesMax.one, bytes.max() ?? 0))
        let state = try look { "\($0.nodes) nodes, \($0.startedCount) pods started, \($0.waiting.count) waiting" }
        guard Clock.seconds() > lastWord + 15 else { return }
        lastWord = Clock.seconds()
        say("  \(state), \(bytes.reduce(0, +) >> 20) MiB")
        let overdue: [String] = try look { $0.giveUp(after: Self.startSecondsMax) }
        try explain(overdue, "have not started within \(Self.startSecondsMax) s")
    }

    private mutating func pause(seconds: Int) throws {
        let end = Clock.seconds() + Double(seconds)
        while Clock.seconds() < end { try pause() }
    }

    /// Until nothing is missing; fails when the number has not changed for two minutes.
    private mutating func wait(_ missing: @escaping @Sendable (ScaleTally) -> Int) throws {
        var last = (count: Int.max, at: Clock.seconds())
        while case let count = try look(missing), count > 0 {
            if count != last.count { last = (count, Clock.seconds()) }
            guard Clock.seconds() < last.at + APIClient.answerSecondsMax else {
                throw BenchError.failed("no progress: \(count) nodes or pods are missing")
            }
            try pause()
        }
    }

    private mutating func killLeaders() throws {
        let end = Clock.seconds() + Double(options.seconds)
        var next = options.killEvery == 0 ? .infinity : Clock.seconds() + Double(options.killEvery) / 2
        while Clock.seconds() < end {
            try pause()
            guard Clock.seconds() >= next, let leader = try servers.leader(askedBy: admin) else { continue }
            next = Clock.seconds() + Double(options.killEvery)
            servedByKilled.add(try ServedRequests(of: leader, askedBy: admin))
            killedSeconds += Proc.cpuSeconds(servers.members[leader].pid)
            servers.kill(leader)
            kills += 1
            say("  killed the leader \(servers.members[leader].name)")
            try pause(seconds: Self.restartSeconds)
            try servers.start(leader)
        }
    }

    private mutating func report(_ title: String, count: Int, since before: Usage) throws {
        let used = usage.since(before)
        let (kinds, retries, heartbeats) = try look { tally in
            defer { tally.forgetSamples() }
            let kinds = [("writes", tally.writes), ("gets", tally.gets), ("lists", tally.lists)]
            return (kinds + [("pod starts", tally.starts)], tally.retries, tally.heartbeats.counts)
        }
        say("\n\(title) in \(Report.number(used.seconds, 1)) s, \(Report.number(Double(count) / used.seconds, 0))/s")
        for (name, samples) in kinds where samples.count > 0 { say(Report.delays(name, samples)) }
        for line in heartbeats.lines { say(line) }
        say("  nodes ever marked NotReady or Unknown: \(try readiness.summary(writingTo: "node-0"))")
        let connections: [Int] = try look { [cluster] _ in cluster.connectionCounts }
        let spread: [String] = zip(servers.members, connections).map { "\($0.name) \($1)" }
        say("  nodes connected at the end: \(spread.joined(separator: ", "))")
        say("  \(used.cores); requests repeated: \(retries)")
        say("  most memory: all masters \(bytesMax.all >> 20) MiB, one master \(bytesMax.one >> 20) MiB")
        bytesMax = (0, 0)
    }
}
