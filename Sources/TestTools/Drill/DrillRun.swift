// One drill: writers, watches and the canary work while the faults strike, one at a time. The caller knows the machines.
import API
import APIClient
import ChaosCore
import Polling

package final class DrillRun {
    /// How long the user's application may take to work again, once the cluster is whole.
    private static let recoveryMillisecondsMax: Int = 120_000
    /// How long the canary's pods may take to work again after a fault of their worker.
    private static let podSecondsMax: Int = 120

    package private(set) var steps: [DrillStep] = []
    private let journal: Journal = Journal()
    private let registers: Registers
    private let address: AddressClient?
    private let pauseMax: Int
    private var probes: [ApplicationProbe] = []
    private var outageMax: Int = 0
    private var canary: Canary
    private var tasks: [Task<Void, Never>] = []
    private var requests: [Canary.Count] = []
    /// The requests that the Service has answered since the first fault.
    private var answered: Int = 0

    /// Call `close` afterwards, whatever happens. Each `client` must have connections of its own.
    package init(pauseMax: Int, masters: Int, address: AddressClient?, client: () throws -> RESTClient) async throws {
        (self.pauseMax, self.address) = (pauseMax, address)
        canary = try await Canary(claimingWith: try client())
        var settings: Registers.Settings = Registers.Settings(namespace: Canary.namespace, writers: masters)
        (settings.owner, settings.pauseMilliseconds) = (canary.owner, 10)
        registers = try Registers(settings, journal, client: client)
    }

    package func start(at places: [Canary.Place], image: String) async throws {
        tasks.append(
            Task { [canary, journal] in
                while await pause(15_000) {
                    let began: Moment = journal.now
                    do { try await canary.prolong(after: began / 1000) } catch { journal.note(.refused, since: began) }
                }
            })
        try await canary.start(at: places, image: image)
        try await Wait.forAnswer { try await registers.prepare() }
        tasks.append(Task { [registers] in await registers.run() })
        if let address { tasks.append(Task { [journal] in await address.run(journal) }) }
        try await Task.sleep(for: .seconds(2))
        _ = try await addressHolder()
        requests = try await Wait.forAnswer { try await canary.counts() }
    }

    /// From now on, a step fails if one of the probes fails for more than `outageMax` milliseconds.
    package func watch(_ probes: [ApplicationProbe], outageMax: Int) {
        (self.probes, self.outageMax) = (probes, outageMax)
        for probe in probes { tasks.append(Task { [journal] in await probe.run(journal) }) }
    }

    /// The master that answers at the shared address now; nil if the cluster has none.
    package func addressHolder() async throws -> String? { try await address?.holder(journal) }

    /// `fault` returns when it has ended. `heal` returns nil when the cluster is whole, or else why it is not.
    package func strike(
        _ planned: DrillPlan.Step, on hosts: [[String]], masters: [String], forecast: [String],
        fault: () async throws -> Void, heal: () async throws -> String?
    ) async throws -> DrillStep {
        let choices: [FaultChoice] = planned.group.choices
        var strike = Strike(
            name: planned.title, hosts: Set(hosts.joined()).sorted(), began: journal.now,
            touchesWorkers: choices.contains(where: \.touchesWorkers))
        strike.namedHosts = zip(choices, hosts).filter { !$0.0.role.isPlural }.flatMap(\.1)
        // No write can succeed while the fault itself leaves no majority.
        let pauseMax: Int = pauseMax + planned.stopMilliseconds(on: hosts, masters: masters)
        var step: DrillStep = DrillStep(strike, pauseMax: pauseMax, outageMax: outageMax)
        step.forecast = forecast
        let (failures, wrongValues): (Int, Int) = (journal.failures, registers.wrongValues)
        let number: Int = journal.begin(step.strike)
        address?.begin(step.strike.began)
        try await fault()
        step.strike.ended = journal.now
        step.unhealed = try await heal()
        step.strike.healed = step.unhealed == nil ? journal.now : nil
        // The pods' counts are up to a second old, and a writer that still waits would pass for one that was served.
        repeat {
            try await Task.sleep(for: .seconds(1))
        } while journal.worstGap == nil && journal.now < step.strike.began + pauseMax
        step.strike.gap = journal.worstGap
        step.address = address?.effect(at: journal.now, mustMove: planned.movesAddress)
        journal.change(number) { $0 = step.strike }
        (step.failedCalls, step.wrongValues) = (journal.failures - failures, registers.wrongValues - wrongValues)
        step.failedRequests = try await failedRequests(awaitingPods: strike.touchesWorkers)
        step.outages = try await outages()
        steps.append(step)
        return step
    }

    /// The failed requests to the Service since the last step, once every pod has had new answers; nil if one has none.
    /// `awaitingPods` gives pods the time to start again, and waits until their requests have stopped failing.
    private func failedRequests(awaitingPods: Bool) async throws -> Int? {
        var (failed, baseline): (Int, [Canary.Count]) = (0, requests)
        let wait =
            awaitingPods
            ? Wait(seconds: Self.podSecondsMax, every: .seconds(1)) : Wait(seconds: 10, every: .milliseconds(500))
        let isAnswered: Bool = try await wait.until {
            let counts: [Canary.Count]
            do { counts = try await canary.counts() } catch { return false }
            let news: [Canary.Count] = zip(counts, requests).map { $0.since($1) }
            let isCalm: Bool = zip(counts, baseline).allSatisfy {
                $0.answered > $1.answered && (!awaitingPods || $0.failed == $1.failed)
            }
            failed += news.reduce(0) { $0 + $1.failed }
            answered += news.reduce(0) { $0 + $1.answered }
            requests = counts
            if awaitingPods { baseline = counts }
            return isCalm
        }
        return isAnswered ? failed : nil
    }

    private func outages() async throws -> [Outage] {
        let now: Moment = journal.now
        var outages: [Outage] = []
        for probe in probes {
            outages.append(
                try await probe.outage(passingSince: now, deadline: now + Self.recoveryMillisecondsMax, journal))
        }
        return outages
    }

    /// Ends the clients, and compares what is stored with what they were told. `obstacle` ended the drill early.
    package func judge(command: String, obstacle: String?) async -> RunRecord {
        await stopClients()
        var findings: Findings = Findings()
        for step in steps { for fault in step.faults { findings.add(step.strike.began, step.strike.title, fault) } }
        if let obstacle { findings.add(journal.now, "the drill stopped", obstacle) }
        var checks: [Check] = []
        do { checks = try await registers.check() } catch {
            findings.add(journal.now, "the writes cannot be checked", "\(error)")
        }
        let summary: String =
            "\(steps.count) injected, "
            + (requests.isEmpty ? "and no worker tested a Service" : "while the Service answered \(answered) requests")
        var record = RunRecord(
            command: command, date: Timestamp.text(journal.startSeconds), length: journal.now,
            requests: journal.requests,
            strikes: journal.strikes, checks: [Check(name: "faults", summary: summary, findings: findings)] + checks)
        record.probes = probes.map(\.trace)
        return record
    }

    package func close() async throws {
        await stopClients()
        // A task of its own, because the caller may have been interrupted.
        try await Task { [canary] in try await canary.remove() }.value
    }

    private func stopClients() async {
        for task in tasks { task.cancel() }
        for task in tasks { await task.value }
    }
}
