// `make bench WHAT=objects`: fills three masters with ConfigMaps and prints their memory, then kills the leader again
// and again and prints the gaps in writes. A wrong answer or a lost object fails the run; a delay does not.
import ArgumentParser
import Glibc
import NIOCore
import System

struct ObjectsBench: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "bench objects", abstract: "Measure memory and fail-over of three masters with many objects.")
    @Option(help: "The program of Tern.") var tern = ".build/release/tern"
    @Option(help: "ConfigMaps of about 430 stored bytes.") var objects = 1_000_000
    @Option(help: "Kills of the leader.") var kills = 100
    @Option(help: "Seconds from when all masters are ready to the next kill.") var calm = 1.0
    @Option(help: "No more kills this many minutes after the first. [default: no limit]") var minutes: Double?
    @Option(help: "The folder for the masters' data while they run.") var folder = "/tmp"

    func validate() throws {
        guard access(tern, X_OK) == 0 else { throw ValidationError("\(tern) is not a program") }
        guard objects > 0, minutes ?? 1 > 0 else { throw ValidationError("--objects and --minutes are above 0") }
        guard kills >= 0, calm >= 0 else { throw ValidationError("--kills and --calm are at least 0") }
    }

    func run() throws {
        try ControlPlane.withTern(tern, in: folder, graceSeconds: 50) { servers, admin in
            try ObjectsRun(options: self, servers: servers, admin: admin).all()
        }
    }
}

/// The phases of one run, on the main thread.
private struct ObjectsRun {
    private static let firstStop = 100_000
    private static let restSeconds = 5
    private static let restWaitSecondsMax = 60.0
    /// So long without progress is no longer a delay.
    private static let stallSeconds = 600.0
    let options: ObjectsBench
    let servers: ControlPlane
    let admin: APIClient

    func all() throws {
        let client = try servers.account(madeBy: admin)
        try reportMemory("empty")
        try client.sendAll(Filler.namespaces) { .create("/api/v1/namespaces", Manifests.named("objects-\($0)")) }
        var count = 0
        for stop in [min(Self.firstStop, options.objects), options.objects].unique {
            try fill(count..<stop, client)
            try reportMemory("\(stop) objects")
            count = stop
        }
        let writer = GapWriter(client.loop)
        try killLeaders(writer, client)
        try check(writer)
    }

    private func fill(_ numbers: Range<Int>, _ client: APIClient) throws {
        let (filler, before) = (Filler(numbers, client), Usage(servers.pids))
        client.loop.execute { filler.start() }
        defer { client.loop.execute { filler.end() } }
        var (last, lastWord) = ((count: numbers.count, at: Clock.seconds()), Clock.seconds())
        while case let missing = try client.loop.submit({ try filler.missing }).wait(), missing > 0 {
            if missing != last.count { last = (missing, Clock.seconds()) }
            guard Clock.seconds() < last.at + Self.stallSeconds else { throw BenchError.failed("no more answers") }
            try pause(0.1)
            guard Clock.seconds() > lastWord + 15 else { continue }
            lastWord = Clock.seconds()
            say("  \(numbers.upperBound - missing) objects")
        }
        let used = Usage(servers.pids).since(before)
        let retries = try client.loop.submit { filler.tally.retries }.wait()
        let rate = Report.number(Double(numbers.count) / used.seconds, 0)
        say("\n\(numbers.count) objects created in \(Report.number(used.seconds, 1)) s, \(rate)/s")
        say("  \(used.cores); requests repeated: \(retries)")
    }

    private func pause(_ seconds: Double) throws {
        let end = Clock.seconds() + seconds
        while case let left = end - Clock.seconds(), left > 0 { usleep(UInt32(min(left, 0.5) * 1e6)) }
        try servers.checkRunning()
    }

    private var mebibytes: [Int] { servers.pids.map { Proc.memory($0, "VmRSS") >> 20 } }

    /// Waits for rest first: some seconds with hardly any CPU time and the same memory.
    private func reportMemory(_ title: String) throws {
        let deadline = Clock.seconds() + Self.restWaitSecondsMax
        var quietSeconds = 0
        while quietSeconds < Self.restSeconds, Clock.seconds() < deadline {
            let (before, memory) = (Usage(servers.pids), mebibytes)
            try pause(1)
            let isQuiet = Usage(servers.pids).since(before).servers < 0.1 && memory == mebibytes
            quietSeconds = isQuiet ? quietSeconds + 1 : 0
        }
        let each = zip(servers.members, mebibytes).map { "\($0.name) \($1) MiB" }.joined(separator: ", ")
        let status = try admin.ask(APIRequest(path: "/tern/status"))
        let store = "\(status.number("keys") ?? 0) keys, \(status.number("stateBytes") ?? 0) bytes"
        say("memory, \(title)\(quietSeconds < Self.restSeconds ? " (not at rest)" : ""): \(each); store: \(store)")
    }

    // MARK: Kills

    private func killLeaders(_ writer: GapWriter, _ client: APIClient) throws {
        let end = Clock.seconds() + (options.minutes ?? .infinity) * 60
        var (gaps, restarts) = (Samples(), Samples())
        while gaps.count < options.kills, Clock.seconds() < end {
            let leader = try readyLeader()
            let gap = try kill(leader, writer, client)
            let began = Clock.nanoseconds()
            try servers.start(leader)
            _ = try readyLeader()
            let restart = Clock.nanoseconds() - began
            gaps.add(gap)
            restarts.add(restart)
            let times = [gap, restart].map { Report.number(Double($0) / 1e6, 1) }
            say("  kill \(gaps.count), \(servers.members[leader].name): gap \(times[0]) ms, ready in \(times[1]) ms")
            try pause(options.calm)
        }
        say("\nleader killed \(gaps.count) of \(options.kills) times")
        say(Report.delays("gap", gaps))
        say(Report.delays("restart to ready", restarts))
    }

    /// Waits until all masters are ready.
    private func readyLeader() throws -> Int {
        let deadline = Clock.seconds() + Self.stallSeconds
        while Clock.seconds() < deadline {
            if let leader = try servers.leader(askedBy: admin) { return leader }
            try pause(0.05)
        }
        throw BenchError.failed("the masters do not get ready")
    }

    /// Returns the gap in nanoseconds.
    private func kill(_ leader: Int, _ writer: GapWriter, _ client: APIClient) throws -> UInt64 {
        let others = servers.members.indices.filter { $0 != leader }.map { client.endpoints[$0] }
        let pid = servers.members[leader].pid
        let survivors = APIClient(endpoints: others, credentials: client.credentials, loop: client.loop)
        return try survivors.withConnections(8) { connections in
            client.loop.execute { writer.start(connections) }
            defer { client.loop.execute { writer.stop() } }
            try client.wait(for: "writes before the kill", seconds: Self.stallSeconds) { writer.isWarm }
            try client.loop.submit { writer.kill(pid) }.wait()
            servers.kill(leader)
            try client.wait(for: "a write after the kill", seconds: Self.stallSeconds) { writer.gap != nil }
            return try client.loop.submit { writer.gap ?? 0 }.wait()
        }
    }

    private func check(_ writer: GapWriter) throws {
        let (written, fault) = try admin.loop.submit { (writer.lastWrites, writer.fault) }.wait()
        if let fault { throw BenchError.failed(fault) }
        // Each namespace also has this ConfigMap: after the first of a list, as many remain as were created.
        for space in 0..<Filler.namespaces {
            try admin.askUntilRight(APIRequest(path: "\(Filler.path(space))/kube-root-ca.crt"))
        }
        for (server, member) in servers.members.enumerated() {
            let count = try (0..<Filler.namespaces).reduce(0) { sum, space in
                let page = try admin.ask(.list("\(Filler.path(space))?limit=1"), server: server)
                return sum + (page.number("remainingItemCount") ?? 0)
            }
            guard count == options.objects else {
                throw BenchError.failed("\(member.name) has \(count) objects instead of \(options.objects)")
            }
            for path in written { try admin.ask(APIRequest(path: path, objects: 1), server: server) }
        }
        say("each master has all \(options.objects) objects, and the last writes before and after each kill")
    }
}

/// Creates ConfigMaps as fast as the masters allow. Unchecked: confined to the event loop.
private final class Filler: @unchecked Sendable {
    static let namespaces = 100
    private static let pendingPerCaller = 64
    let tally = ScaleTally()
    private let callers: [Caller]
    private var unsent: Range<Int>
    private var unanswered: Int

    init(_ numbers: Range<Int>, _ client: APIClient) {
        unsent = numbers
        unanswered = numbers.count
        callers = (0..<6).map { [tally] in Caller(client, server: $0, tally) }
    }

    static func path(_ number: Int) -> String { "/api/v1/namespaces/objects-\(number % namespaces)/configmaps" }

    var missing: Int {
        get throws {
            if let fault = tally.fault { throw BenchError.failed(fault) }
            return unanswered
        }
    }

    func start() { for _ in 0..<Self.pendingPerCaller { callers.forEach(next) } }

    func end() {
        tally.isRunning = false
        for caller in callers { caller.close() }
    }

    private func next(_ caller: Caller) {
        guard let number = unsent.popFirst() else { return }
        caller.call(.create(Self.path(number), Manifests.smallConfigMap("c-\(number)")), repeated: 409) { [self] _ in
            unanswered -= 1
            next(caller)
        }
    }
}

/// Creates ConfigMaps around a kill at a fixed pace, whether or not earlier ones were answered, so that a request that
/// was lost with the leader does not count as the gap. Unchecked: confined to the event loop.
private final class GapWriter: @unchecked Sendable {
    private static let path = "/api/v1/namespaces/default/configmaps"
    private static let warmWrites = 50
    private let loop: any EventLoop
    private var task: RepeatedTask?
    private var sent = 0
    private var acknowledged = 0
    private var lastWrite = ""
    /// When the leader was killed, and how many writes were sent until then.
    private var killed: (at: UInt64, sent: Int)?
    private(set) var gap: UInt64?
    /// The paths of the last acknowledged writes before and after each kill.
    private(set) var lastWrites: [String] = []
    private(set) var fault: String?

    init(_ loop: any EventLoop) { self.loop = loop }

    var isWarm: Bool { acknowledged >= Self.warmWrites }

    func start(_ connections: [APIConnection]) {
        (acknowledged, killed, gap) = (0, nil, nil)
        task = loop.scheduleRepeatedTask(initialDelay: .zero, delay: .microseconds(Pulse.everyMicroseconds)) {
            [self] _ in write(on: connections[sent % connections.count])
        }
    }

    /// The signal leaves from the event loop, so each write is sent clearly before or after it.
    func kill(_ pid: pid_t) {
        killed = (Clock.nanoseconds(), sent)
        Glibc.kill(pid, SIGKILL)
        lastWrites.append(lastWrite)
    }

    func stop() {
        task?.cancel()
        lastWrites.append(lastWrite)
    }

    private func write(on connection: APIConnection) {
        sent += 1
        let number = sent
        connection.send(
            Exchange(.create(Self.path, Manifests.smallConfigMap("gap-\(number)"))) { [self] answer in
                guard answer.loss == nil, answer.status != 429, answer.status < 500 else { return }
                if let wrong = answer.fault { return fault = fault ?? wrong }
                acknowledged += 1
                lastWrite = "\(Self.path)/gap-\(number)"
                if gap == nil, let killed, number > killed.sent { gap = Clock.nanoseconds() - killed.at }
            })
    }
}
