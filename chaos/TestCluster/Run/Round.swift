// One round: starts a cluster and the operator, runs the command while the fault strikes, and waits for the verdicts
// to hold. A verdict fails only at the time limit, because a correct operator may pause long before it tries again.
import ChaosCore

struct Round {
    /// An operator is at rest after this time without a change.
    private static let quietMilliseconds: Int = 3000
    private let cluster: RoundCluster
    private let expected: ExpectedState?
    private(set) var result: RoundResult
    private(set) var state: EndState = EndState()

    init(_ name: String, _ site: TestSite, fault: PlannedFault? = nil, expected: ExpectedState? = nil) async throws {
        (cluster, self.expected) = (try await RoundCluster(site, fault), expected)
        result = RoundResult(name: name, fault: fault?.fault)
    }

    private var settings: TestSettings { cluster.site.settings }
    private var now: Moment { cluster.site.clock.now }
    var log: WriteLog { cluster.traffic.with { $0.log } }

    mutating func run() async {
        let began = now
        var helpers: [Task<Void, any Error>] = []
        do {
            try await cluster.start()
            helpers.append(Task { [cluster] in try await cluster.nodes.run() })
            guard try await poll(milliseconds: 120_000, until: { cluster.nodes.areReady }) else {
                throw TestObstacle("the nodes do not get ready")
            }
            helpers.append(Task { [cluster] in try await Self.keepOperator(cluster) })
            try await play()
            try cluster.check()
            if !result.hasPassed { try await cluster.requireMasters() }
        } catch { result.obstacle = (["\(error)"] + cluster.lastLogLines).joined(separator: "\n") }
        collect()
        for helper in helpers {
            helper.cancel()
            if case .failure(let error) = await helper.result, !(error is CancellationError) {
                result.obstacle = "\(error)"
            }
        }
        await cluster.stop()
        result.milliseconds = now - began
    }

    /// Starts the operator again whenever it ends, as a kubelet would.
    private static func keepOperator(_ cluster: RoundCluster) async throws {
        guard let script = cluster.site.settings.operatorScript else { return }
        while let status = try await cluster.program.run(["sh", "-c", script], milliseconds: Int(Int32.max)) {
            cluster.traffic.with { $0.log.endProcess(status: status, at: cluster.site.clock.now) }
            repeat {
                try await Task.sleep(for: .seconds(1))
            } while cluster.traffic.with({ $0.interference.has(.crash) })
        }
    }

    private mutating func play() async throws {
        if settings.operatorScript != nil {
            let limit = max(60_000, settings.settleMilliseconds)
            _ = try await poll(milliseconds: limit) { log.lastRequest != nil || log.exits >= 3 }
            let hasRequests = log.lastRequest != nil
            result.judge(
                .start, hasRequests ? [] : [("--run", "it sent no request to the server of KUBECONFIG")], at: now)
            guard hasRequests else { return }
        }
        await cluster.striker.reach(.after(write: 0))
        let status = try await cluster.site.process(.command).run(
            settings.command, milliseconds: settings.commandMilliseconds)
        result.judge(.command, status == 0 ? [] : [(settings.command[0], Self.ending(status))], at: now)
        if status == 0, settings.operatorScript != nil || settings.checkScript != nil { return try await settle() }
        if status != 0, !cluster.striker.hasUnplannedFaults, let failure = cluster.shelter.failure {
            throw TestObstacle("the command failed after a request that no fault should have met: \(failure)")
        }
        // Masters that do not recover would be the cause of a failure.
        if result.fault?.api == nil { try await waitForFaults() }
    }

    private static func ending(_ status: Int32?) -> String {
        status.map { "it ended with status \($0)" } ?? "it did not end in time: see --timeout and --settle"
    }

    private func waitForFaults() async throws {
        while cluster.striker.isBlocking { try await Task.sleep(for: .milliseconds(100)) }
        try cluster.striker.check()
    }

    private mutating func settle() async throws {
        var (since, pause, exitsBefore) = (now, 500, log.exits)
        while true {
            if cluster.striker.isBlocking {
                try await waitForFaults()
                (since, exitsBefore) = (now, log.exits)
            }
            let isLate = now >= since + settings.settleMilliseconds + quietMilliseconds
            guard isLate || isAtRest(since: since) else {
                try await Task.sleep(for: .milliseconds(100))
                continue
            }
            let keepsEnding: Bool = !isAtRest(since: since) && log.exits - exitsBefore > 1
            try await judge(since: since)
            if keepsEnding { result.judge(.rest, [("--run", "it keeps ending")], at: now) }
            if !cluster.striker.isBlocking, isLate || result.hasPassed { return }
            try await Task.sleep(for: .milliseconds(pause))
            pause = min(2 * pause, 4000)
        }
    }

    /// Late events can still wake the operator.
    private var quietMilliseconds: Int {
        let isStale = cluster.traffic.with { $0.interference.has(.stale) }
        return Self.quietMilliseconds + (isStale ? Interference.lagMilliseconds.upperBound : 0)
    }

    /// An operator that has restarted must first get the chance to do harm.
    private func isAtRest(since: Moment) -> Bool {
        guard settings.operatorScript != nil else { return true }
        guard let working = log.workingSince else { return false }
        return now >= max(since, working, log.lastChange?.at ?? 0) + quietMilliseconds
    }

    private mutating func judge(since: Moment) async throws {
        if settings.operatorScript != nil {
            let quietSince = now - quietMilliseconds
            state = try await insist("the objects cannot be read") { [cluster] in
                try await EndState.read(
                    cluster.client, nodes: cluster.nodes.names, exemptions: cluster.site.settings.exemptions)
            }
            let isGone = !log.isConnected && log.lastRequest ?? 0 < since
            result.judge(.start, isGone ? [("--run", "it has sent no request since it ended")] : [], at: now)
            let last = log.lastChange.flatMap { $0.at > quietSince ? $0.call : nil }
            result.judge(.rest, last.map { [($0.object, "it is still being changed")] } ?? [], at: now)
            result.judge(.termination, state.terminating, at: now)
            if let expected {
                result.judge(.endState, expected.differences(of: state, changed: log.resources), at: now)
            }
        }
        guard let script = settings.checkScript else { return }
        let check = cluster.site.process(.check)
        let status = try await check.run(["sh", "-c", script], milliseconds: settings.settleMilliseconds)
        let text = ([Self.ending(status)] + check.lastOutput).joined(separator: "\n")
        result.judge(.check, status == 0 ? [] : [("--check", text)], at: now)
    }

    private mutating func collect() {
        let (traffic, now) = (cluster.traffic.with { $0 }, now)
        if settings.operatorScript != nil { result.findings[.lease] = traffic.log.writesWithoutLease }
        (result.writes, result.exits, result.excerpt) = (traffic.log.changes, traffic.log.exits, traffic.log.excerpt)
        result.operatorOutput = cluster.program.lastOutput
        result.hasMissed =
            cluster.striker.isPending
            || (result.fault?.api?.allowsProgress == true && traffic.interference.effects == 0)
        result.strikes = traffic.strikes
        // These faults end with their round.
        for index in result.strikes.indices where result.strikes[index].ended == nil && result.obstacle == nil {
            (result.strikes[index].ended, result.strikes[index].healed) = (now, now)
        }
    }
}
