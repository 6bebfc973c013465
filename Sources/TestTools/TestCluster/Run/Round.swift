// One round: starts a cluster and the operator, runs the command while the fault strikes, and waits for the verdicts
// to hold. A verdict that can heal fails only at the time limit, because a correct operator may pause long before it
// tries again. The exception is a finding for which another round has waited in vain already.
import ChaosCore

/// Holds the results of the rounds without faults.
struct Baseline: Sendable {
    let conduct: [Conduct]
    /// nil without an operator.
    let state: ExpectedState?
}

struct Round: Sendable {
    /// An operator is at rest after this time without a change.
    private static let quietMilliseconds: Int = 3000
    let cluster: RoundCluster
    private let baseline: Baseline?
    private let isAlone: Bool
    private var helpers: [Task<Void, any Error>] = []
    private var exhibits: [RoundResult.Exhibit] = []
    private let outputs: [OutputIndex]
    /// The log before the first drift, whose writes do not count as those of the round.
    private var finishedLog: WriteLog?
    /// The deletions to make after the round; nil lets the round choose. Afterwards, those that the operator answered.
    var drifts: [Drift]?
    private(set) var result: RoundResult
    private(set) var state: EndState = EndState()
    /// As of the last verdict.
    private(set) var conduct: Conduct

    init(_ result: RoundResult, _ site: TestSite, masters: Int, baseline: Baseline?, isAlone: Bool) async throws {
        cluster = try await RoundCluster(site, result.planned, masters: masters)
        (self.result, self.baseline, self.isAlone, conduct) = (result, baseline, isAlone, cluster.conduct)
        outputs = cluster.replicas.map { OutputIndex($0) }
    }

    private var settings: TestSettings { cluster.site.settings }
    private var now: Moment { cluster.site.clock.now }
    private var log: WriteLog { cluster.traffic.with { $0.log } }
    /// A fault keeps the operator from finishing its work.
    private var isHindered: Bool {
        cluster.striker.isBlocking || cluster.traffic.with { $0.interference.withholdsWrite }
    }

    /// Leaves the cluster running. It calls `started` when the cluster and the operator are up, or have failed to.
    /// `known` returns the signatures of the findings of other rounds.
    mutating func run(started: () -> Void, known: () -> Set<[String]>) async {
        do {
            let isUp: Bool
            do {
                defer { started() }
                isUp = try await start()
            }
            if isUp { try await play(known) }
            try cluster.check()
            if result.hasFailed { try await cluster.requireMasters() }
        } catch { result.obstacle = (["\(error)"] + cluster.lastLogLines).joined(separator: "\n") }
        collect()
    }

    mutating func stop() async {
        for helper in helpers {
            helper.cancel()
            if case .failure(let error) = await helper.result, !(error is CancellationError) {
                result.obstacle = "\(error)"
            }
        }
        do { try await cluster.remove() } catch { result.obstacle = "\(error)" }
    }

    private mutating func start() async throws -> Bool {
        try await cluster.start()
        helpers.append(Task { [cluster] in try await cluster.nodes.run() })
        guard try await poll(milliseconds: 120_000, until: { [cluster] in cluster.nodes.areReady }) else {
            throw TestObstacle("the nodes do not get ready")
        }
        for script in settings.setupScripts {
            let setup = cluster.process("setup")
            let status = try await setup.run(script: script, milliseconds: settings.commandMilliseconds)
            guard judge(status, of: setup, named: "--setup") else { return false }
        }
        guard let script = settings.operatorScript else { return true }
        for replica in cluster.replicas.indices {
            helpers.append(Task { [cluster] in try await Self.keep(replica, of: cluster, script: script) })
            helpers.append(Task { [cluster, outputs] in try await outputs[replica].run(cluster.site.clock) })
        }
        _ = try await poll(milliseconds: max(60_000, settings.settleMilliseconds)) { [cluster] in
            cluster.traffic.with { $0.log.replicas.haveAllCalled || $0.log.replicas.exits >= 3 }
        }
        let silence = Breach(object: "--run", text: "it sent no request to the server of KUBECONFIG")
        result.judge(.start, log.replicas.haveAllCalled ? [] : [silence])
        return !result.hasFailed
    }

    /// Starts a replica again whenever it ends, as a kubelet would.
    private static func keep(_ replica: Int, of cluster: RoundCluster, script: String) async throws {
        while let status = try await cluster.replicas[replica].run(script: script, milliseconds: Int(Int32.max)) {
            cluster.traffic.with { $0.log.endProcess(of: replica, status: status, at: cluster.site.clock.now) }
            repeat {
                try await Task.sleep(for: .seconds(1))
            } while cluster.traffic.with({ $0.interference.has(.crash) })
        }
    }

    private mutating func play(_ known: () -> Set<[String]>) async throws {
        try await cluster.striker.beginCommand()
        let command = cluster.process("command", isTested: settings.operatorScript == nil)
        let start: WaitLog.Mark = cluster.traffic.mark
        let status = try await command.run(
            command: settings.command, input: cluster.site.input, isAlone: isAlone,
            milliseconds: settings.commandMilliseconds)
        let hasSucceeded = judge(status, of: command, named: settings.command[0], wasShown: isAlone)
        if hasSucceeded, settings.operatorScript != nil || !settings.checkScripts.isEmpty {
            if cluster.striker.deferred == .rewind {
                let since = now
                _ = try await poll(milliseconds: settings.settleMilliseconds) { [self] in isAtRest(since: since) }
                await cluster.striker.reachRest()
            }
            try await settle(known)
            if cluster.striker.deferred == .restartOperator, !result.hasFailed { try await restart(known) }
            requireWork()
            return try await causeDrifts(known)
        }
        if !hasSucceeded, !cluster.striker.hasUnplannedFaults, let failure = cluster.shelter.failure {
            throw TestObstacle("the command failed after a request that no fault should have met: \(failure)")
        }
        conduct = cluster.conduct
        if settings.operatorScript != nil {
            // The history often tells why the command has failed. The rest had no time to heal.
            for (promise, found) in conduct.breaches(calm: baseline?.conduct ?? []) where !promise.canHeal {
                result.judge(promise, found)
            }
            let hadHostFault: Bool = result.planned?.fault.strikesHosts == true || cluster.striker.hasUnplannedFaults
            if result.signatures().count == 1, !hadHostFault { try requirePromptMasters(since: start) }
        }
        // Masters that do not recover would be the cause of a failure.
        if result.planned?.fault.strikesHosts != false { try await waitForFaults() }
    }

    /// A busy machine delays more than the answers, and the command has limits of its own. So a failure that more time
    /// could have healed is no verdict if the operator has mostly waited for the masters.
    private func requirePromptMasters(since start: WaitLog.Mark) throws {
        guard let lost = cluster.traffic.with({ $0.waits.starvation(since: start, at: now) }) else { return }
        throw TestObstacle(
            "the round has no result, because the operator waited \(seconds(lost)) of the last "
                + "\(seconds(now - start.at)) s for answers. The machine is too busy, or a webhook is slow")
    }

    /// All verdicts hold, so a new process of the operator has nothing to do.
    private mutating func restart(_ known: () -> Set<[String]>) async throws {
        cluster.traffic.with { $0.log.restart.isFinished = true }
        await cluster.striker.reachRest()
        try await settle(known)
        cluster.traffic.with { $0.log.restart.isFinished = false }
    }

    /// A round without faults only learns which deletions the operator answers before it is at rest again.
    private mutating func causeDrifts(_ known: () -> Set<[String]>) async throws {
        guard settings.operatorScript != nil, !settings.plan.isEmpty, !result.hasFailed, !cluster.striker.isPending
        else { return }
        finishedLog = log
        var answered: [Drift] = []
        let hides: Bool = result.planned?.fault.api == .expire
        let steps: [Drift.Step] = Drift.steps(drifts ?? Drift.choices(in: state, after: conduct), hides: hides)
        for (index, (drift, isHidden)) in steps.enumerated() {
            if isHidden {
                try await hideEvents()
            } else if index > 0, drift.reaction == .recreation {
                // The late events of the last deletion would repair this one by chance.
                _ = try await poll(milliseconds: settings.settleMilliseconds) { [self] in isAtRest(since: 0) }
            }
            let round = self
            var since: WaitLog.Mark = cluster.traffic.mark
            let isPatient = baseline != nil && !known().contains(RoundResult.signature(.drift, drift.breach))
            let isAnswered = try await drift.cause(cluster.client, note: cluster.traffic.note) {
                if round.isHindered { since = round.cluster.traffic.mark }
                return round.hasHadTime(since: since) || (!isPatient && round.isAtRest(since: since.at))
            }
            if isAnswered == true { answered.append(drift) }
            guard baseline != nil, let isAnswered else { continue }
            if !isAnswered { try requirePromptMasters(since: since) }
            result.judge(.drift, isAnswered ? [] : [drift.breach])
            if !isAnswered { break }
        }
        drifts = answered
    }

    /// Repeats the fault `expire`, so that only a new list tells the operator about the next deletion.
    private func hideEvents() async throws {
        try await waitForFaults()
        for await _ in cluster.striker.start(TestFault(.api(.expire, write: nil)), isPlanned: true) { break }
    }

    /// The verdicts cannot see a fault's harm to an operator that never writes.
    private mutating func requireWork() {
        guard baseline == nil, !settings.plan.isEmpty, settings.checkScripts.isEmpty, log.changes == 0,
            !result.hasFailed
        else { return }
        let text: String =
            "it has changed no object, so faults would test nothing. Let the command wait for its work, or give "
            + "--check if it only reads"
        result.judge(.start, [Breach(object: "--run", text: text)])
    }

    /// Returns whether the process has succeeded.
    private mutating func judge(
        _ status: Int32?, of process: UserProcess, named: String, wasShown: Bool = false
    ) -> Bool {
        result.judge(.command, status == 0 ? [] : [Breach(object: named, text: Self.ending(status))])
        exhibits.append(Self.output(of: process, wasShown: wasShown))
        return status == 0
    }

    private static func output(of process: UserProcess, wasShown: Bool = false) -> RoundResult.Exhibit {
        let lines = process.output
        return RoundResult.Exhibit(
            title: "the output of the \(process.name):", lines: lines, excerpt: wasShown ? [] : lines.suffix(20))
    }

    private static func ending(_ status: Int32?) -> String {
        status.map { "it ended with status \($0)" } ?? "it did not end in time: see --timeout and --settle"
    }

    private func waitForFaults() async throws {
        while isHindered { try await Task.sleep(for: .milliseconds(100)) }
        try cluster.striker.check()
    }

    private mutating func settle(_ known: () -> Set<[String]>) async throws {
        var (start, exitsBefore) = (cluster.traffic.mark, log.replicas.exits)
        var (due, pause, judgedChanges) = (now, 500, -1)
        while true {
            if isHindered {
                try await waitForFaults()
                (start, exitsBefore) = (cluster.traffic.mark, log.replicas.exits)
            }
            let (since, isLate) = (start.at, hasHadTime(since: start))
            let isKnown = result.hasFailed && result.signatures(where: \.canHeal).isSubset(of: known())
            guard isLate || (isAtRest(since: since) && (now >= due || isKnown || log.changes != judgedChanges)) else {
                try await Task.sleep(for: .milliseconds(200))
                continue
            }
            let keepsEnding: Bool = !isAtRest(since: since) && log.replicas.exits - exitsBefore > 1
            judgedChanges = log.changes
            if settings.operatorScript != nil { try await judgeOperator(since: since) }
            try await runChecks()
            if keepsEnding { result.judge(.rest, [Breach(object: "--run", text: "it keeps ending")]) }
            if !isHindered, isLate || result.signatures(where: \.canHeal).isSubset(of: known()) {
                let mayHeal: Bool = result.hasFailed && result.signatures() == result.signatures(where: \.canHeal)
                if isLate, mayHeal { try requirePromptMasters(since: start) }
                return
            }
            (due, pause) = (now + pause, min(2 * pause, 16_000))
        }
    }

    private func hasHadTime(since mark: WaitLog.Mark) -> Bool {
        cluster.traffic.hasHad(settings.settleMilliseconds + quietMilliseconds, since: mark)
    }

    /// Late events can still wake the operator.
    private var quietMilliseconds: Int {
        let isStale = cluster.traffic.with { $0.interference.has(.stale) }
        return Self.quietMilliseconds + (isStale ? Interference.lagMilliseconds.upperBound : 0)
    }

    /// An operator that has restarted must first get the chance to do harm.
    private func isAtRest(since: Moment) -> Bool {
        guard settings.operatorScript != nil else { return true }
        let log = log
        guard let working = log.replicas.workingSince else { return false }
        return now >= max(since, working, log.lastChange?.at ?? 0, log.lastRepetition?.at ?? 0) + quietMilliseconds
    }

    private mutating func judgeOperator(since: Moment) async throws {
        let quietSince = now - quietMilliseconds
        state = try await insist("the objects cannot be read") { [cluster] in
            try await EndState.read(
                cluster.client, nodes: cluster.nodes.names, exemptions: cluster.site.settings.exemptions)
        }
        conduct = cluster.conduct
        let (log, disturbed) = (conduct.log, cluster.traffic.with { $0.strikes.compactMap(\.healed).max() ?? 0 })
        let isGone = !log.replicas.areConnected && log.replicas.lastRequestOfAll < since
        result.judge(.start, isGone ? [Breach(object: "--run", text: "it has sent no request since it ended")] : [])
        result.judge(.rest, conduct.unrest(since: quietSince))
        result.judge(.termination, state.terminating)
        for (promise, found) in conduct.breaches(calm: baseline?.conduct ?? [], disturbed: disturbed) {
            result.judge(promise, found)
        }
        if let expected = baseline?.state {
            result.judge(.endState, expected.differences(of: state, changed: log.resources))
        }
    }

    private mutating func runChecks() async throws {
        var found: [Breach] = []
        for script in settings.checkScripts {
            let check = cluster.process("check")
            let status = try await check.run(script: script, milliseconds: settings.settleMilliseconds)
            let text = ([Self.ending(status)] + check.output.suffix(20)).joined(separator: "\n")
            if status != 0 { found.append(Breach(object: "--check \(shellWord(script))", text: text)) }
        }
        if !settings.checkScripts.isEmpty { result.judge(.check, found) }
    }

    private mutating func collect() {
        let (traffic, now) = (cluster.traffic.with { $0 }, now)
        let counted = finishedLog ?? traffic.log
        (result.writes, result.exits) = (counted.changes, counted.replicas.exits)
        result.milliseconds = now - result.began
        let needsEffect = result.planned?.fault.strikesHosts == false
        result.hasMissed = cluster.striker.isPending || (needsEffect && traffic.interference.effects == 0)
        result.strikes = traffic.strikes
        // These faults end with their round.
        for index in result.strikes.indices where result.strikes[index].ended == nil && result.obstacle == nil {
            (result.strikes[index].ended, result.strikes[index].healed) = (now, now)
        }
        guard result.hasFailed else { return }
        let calm = baseline?.conduct.map(\.log.journal) ?? []
        let writes = WriteComparison(traffic.log.journal, calm: calm, began: result.began)
        let title = calm.isEmpty ? "the writes:" : "the writes (\(WriteComparison.legend)):"
        let struck = result.strikes.first?.began
        let hasLostLock: Bool = result.breaches[.recovery]?.contains(where: \.isAboutLock) == true
        let lock: FailureCause? = hasLostLock ? FailureCause.abandonedLock(in: counted, since: struck ?? 0) : nil
        let cause =
            result.obstacle == nil
            ? lock ?? FailureCause.find(in: counted.journal, calm: calm, since: struck ?? 0) : nil
        result.cause = cause?.text
        result.exhibits =
            [RoundResult.Exhibit(title: title, lines: writes.lines, excerpt: writes.excerpt)]
            + outputs.map { output(of: $0, since: cause?.at ?? struck) } + exhibits
    }

    private func output(of index: OutputIndex, since: Moment?) -> RoundResult.Exhibit {
        var exhibit = Self.output(of: index.process)
        // An operator often explains a write just before it sends it.
        guard let since = since.map({ $0 - 500 }), !exhibit.excerpt.isEmpty else { return exhibit }
        let (lines, moment) = (index.excerpt(since: since), seconds(max(0, since - result.began)))
        exhibit.excerpt =
            lines.isEmpty ? ["(only before \(moment) s)"] + exhibit.excerpt : ["(from \(moment) s on)"] + lines
        return exhibit
    }
}
