// Judges the workload `health`: the cluster's verdict must agree with what probes from outside see. No I/O.
//
// 1. If a probe has failed for 15 s, no master says `ok`, and a verdict names a machine that the fault struck.
// 2. If the verdict is `ok`, the death of one master does not stop writes.
// 3. From 30 s after a fault's end until the next fault, and before the first one, every master says `ok`.

package struct HealthLaw: Sendable {
    package enum Probe: Hashable, Sendable, CustomStringConvertible {
        /// A write through any master.
        case api
        /// A request to a Service, through the port of this node.
        case application(node: String)
        /// A request to a load balancer on the workers' second network.
        case loadBalancer

        package var description: String {
            switch self {
            case .api: "writes to the API"
            case .application(let node): "requests to the application through \(node)"
            case .loadBalancer: "requests to the load balancer"
            }
        }
    }

    /// One master's verdict.
    package struct Answer: Sendable {
        package let isOK: Bool
        /// The name, subject and evidence of each finding that counts.
        let findings: [String]

        package init(isOK: Bool, findings: [String]) { (self.isOK, self.findings) = (isOK, findings) }

        func names(_ host: String) -> Bool {
            findings.contains { $0.split { !$0.isLetter && !$0.isNumber }.contains { $0 == host } }
        }
    }

    /// A probe's failures since its last success.
    private struct Outage {
        let began: Moment
        /// A verdict that was wrong if the probe still fails after it.
        var suspicion: Finding?
        var wasJudged: Bool = false
        var isReported: Bool = false
        var hasStoppedWrites: Bool = false
    }

    package static let noticeMilliseconds: Int = 15_000
    package static let recoveryMilliseconds: Int = 30_000
    /// Writes count as stopped after so long. An election takes far less.
    static let writePauseMillisecondsMax: Int = 10_000
    /// A busy master may miss so many rounds in a row.
    static let silentRoundsMax: Int = 2

    private let masters: [String]
    private var outages: [Probe: Outage] = [:]
    private var succeeded: Set<Probe> = []
    private var silentRounds: [String: Int] = [:]
    /// The number of faults that had begun at the last round, and whether all masters said `ok` in it.
    private var lastRound: (faults: Int, isOK: Bool) = (0, false)
    /// The fault, by its index, before which all masters last said `ok`.
    private var faultAfterOK: Int?
    /// The number of faults at the last report of a needless finding; one report covers a calm period.
    private var reportedCalm: Int?
    package private(set) var findings: Findings = Findings()
    package private(set) var rounds: Int = 0
    /// The outages that lasted long enough for the first rule.
    package private(set) var longOutages: Int = 0

    package init(masters: [String]) { self.masters = masters }

    /// One attempt of a probe. The attempts of one probe do not overlap.
    package mutating func attempt(_ probe: Probe, succeeded isSuccess: Bool, began: Moment, _ strikes: [Strike]) {
        guard !isSuccess else {
            succeeded.insert(probe)
            outages[probe] = nil
            return
        }
        var outage: Outage = outages[probe] ?? Outage(began: began)
        if let suspicion = outage.suspicion, began >= suspicion.at, !outage.isReported {
            findings.add(suspicion.at, suspicion.object, suspicion.text)
            outage.isReported = true
        }
        if probe == .api, !outage.hasStoppedWrites, began - outage.began >= Self.writePauseMillisecondsMax,
            let strike = strikes.last, strike.ended == nil, faultAfterOK == strikes.count - 1,
            Self.killsOneMaster(strike)
        {
            findings.add(began, "the health status", "it was ok, but writes stopped when \(strike.hosts[0]) died")
            outage.hasStoppedWrites = true
        }
        outages[probe] = outage
    }

    /// One round: all masters were asked at `asked`, and these had answered at `now`, when `strikes` had begun.
    package mutating func round(_ answers: [String: Answer], asked: Moment, now: Moment, _ strikes: [Strike]) {
        rounds += 1
        for master in masters {
            silentRounds[master] = answers[master] == nil ? silentRounds[master, default: 0] + 1 : 0
        }
        if strikes.count > lastRound.faults { faultAfterOK = lastRound.isOK ? lastRound.faults : nil }
        lastRound = (strikes.count, masters.allSatisfy { answers[$0]?.isOK == true })
        for (probe, var outage) in outages where asked - outage.began >= Self.noticeMilliseconds {
            if !outage.wasJudged { longOutages += 1 }
            outage.wasJudged = true
            if outage.suspicion == nil, let lack = lack(of: answers, since: outage.began, strikes) {
                let text: String = "they have failed for \(seconds(asked - outage.began)) s, but \(lack)"
                outage.suspicion = Finding(at: now, object: probe.description, text: text)
            }
            outages[probe] = outage
        }
        judgeCalm(answers, asked: asked, strikes)
    }

    /// A run passes only if it has asked, and each probe has worked at some time.
    package mutating func end(probes: [Probe], at now: Moment) {
        if rounds == 0 { findings.add(now, "the health status", "no master was asked in the whole run") }
        for probe in probes where !succeeded.contains(probe) {
            findings.add(now, probe.description, "none succeeded in the whole run")
        }
    }

    /// What the verdicts lack during an outage. A master that does not answer alarms a monitor too.
    private func lack(of answers: [String: Answer], since began: Moment, _ strikes: [Strike]) -> String? {
        if let master = masters.first(where: { answers[$0]?.isOK == true }) { return "\(master) says ok" }
        let causes: [Strike] = strikes.filter { $0.ended.map { $0 + Self.recoveryMilliseconds >= began } ?? true }
        let hosts: [String] = Set(causes.flatMap(\.hosts)).sorted()
        if answers.isEmpty || hosts.isEmpty { return nil }
        let isNamed: Bool = answers.values.contains { answer in hosts.contains { answer.names($0) } }
        return isNamed ? nil : "no health status names \(hosts.joined(separator: " or "))"
    }

    private mutating func judgeCalm(_ answers: [String: Answer], asked: Moment, _ strikes: [Strike]) {
        let isCalm: Bool =
            strikes.last.map { $0.ended.map { asked - $0 >= Self.recoveryMilliseconds } ?? false } ?? true
        guard isCalm, reportedCalm != strikes.count else { return }
        for master in masters {
            if let answer = answers[master], !answer.isOK {
                findings.add(asked, master, "without a fault it finds: \(answer.findings.joined(separator: "; "))")
            } else if silentRounds[master, default: 0] > Self.silentRoundsMax {
                findings.add(asked, master, "without a fault it reports no health status")
            } else {
                continue
            }
            reportedCalm = strikes.count
            return
        }
    }

    private static func killsOneMaster(_ strike: Strike) -> Bool {
        let choices: [FaultChoice] = choices(of: strike)
        guard choices.count == 1, let choice = choices.first, [.kill, .power].contains(choice.kind) else {
            return false
        }
        return strike.hosts.count == 1 && !choice.touchesWorkers && !choice.mayStopCluster
    }

    /// None if the strike's name is not that of a fault.
    private static func choices(of strike: Strike) -> [FaultChoice] {
        let hosts = FaultHosts(
            masters: strike.hosts.filter { $0.hasPrefix("m") }, workers: strike.hosts.filter { $0.hasPrefix("w") })
        do { return try FaultGroup.list(strike.name, on: hosts).flatMap(\.choices) } catch { return [] }
    }
}
