// What a worker knows about its own health: the outcomes of its trials with their age, and what differs in its setup.
// From these follow the Node's conditions, and how badly the worker would serve a load balancer. No I/O.
import Health
import Kubelet

package struct TrialLedger: Sendable {
    package typealias Instant = ContinuousClock.Instant

    /// An outcome is unknown after this long, and so is a trial without one.
    package static let ageMax: Duration = .seconds(30)
    /// A part of the setup differs once its repair has failed for this long.
    package static let problemGrace: Duration = .seconds(5)
    /// A part also differs when it needs `repairsMax` repairs within this time.
    package static let repairWindow: Duration = .seconds(30)
    package static let repairsMax = 5
    /// A worker is cut off when no master with a leader has answered for this long.
    package static let masterSilenceMax: Duration = .seconds(6)
    private static let problemLengthMax = 200

    /// Whether the trial of the pod network fails for every node that this worker tries.
    package var reachesNoPeer = false
    /// When a master with a leader last answered.
    package var masterHeardAt: Instant?
    private let trials: Set<NodeTrial>
    private var results: [NodeTrial: (outcome: TrialOutcome, at: Instant)] = [:]
    private var firstReportAt: Instant?
    /// By the part of the setup. The worker has a fixed number of parts.
    private var problems: [String: (text: String, since: Instant)] = [:]
    private var repairs: [String: [Instant]] = [:]

    /// `trials` are those that apply to this worker.
    package init(_ trials: Set<NodeTrial>) { self.trials = trials }

    /// Records a round of a trial. With nil, the round has decided nothing, so the last outcome still holds.
    package mutating func record(_ trial: NodeTrial, _ outcome: TrialOutcome?, now: Instant) {
        if let outcome = outcome ?? results[trial]?.outcome { results[trial] = (outcome, now) }
    }

    /// The text of a trial whose last outcome is a failure.
    package func failure(of trial: NodeTrial) -> String? { results[trial]?.outcome.text }

    package mutating func recordRepair(of part: String, now: Instant) {
        repairs[part] = Array(((repairs[part] ?? []) + [now]).suffix(Self.repairsMax))
    }

    /// Records a comparison of the whole setup. `current` has the reason for each part that is not as it should be.
    /// `other` is the failure that another process has found in its parts.
    package mutating func recordSetup(_ current: [String: String], other: String? = nil, now: Instant) {
        problems = problems.filter { current[$0.key] != nil }
        for (part, text) in current where problems[part] == nil {
            problems[part] = (String(text.prefix { !$0.isNewline }.prefix(Self.problemLengthMax)), now)
        }
        let lasting = problems.filter { now - $0.value.since >= Self.problemGrace }
        let contested = repairs.filter { $0.value.count(where: { now - $0 < Self.repairWindow }) >= Self.repairsMax }
        let texts =
            lasting.map { "\($0.key): \($0.value.text)" }
            + contested.keys.map { "\($0): another program keeps changing it" } + (other.map { [$0] } ?? [])
        record(.setup, TrialOutcome(texts.map { TrialFailure($0) }), now: now)
    }

    package mutating func report(now: Instant) -> TrialReport {
        let began = firstReportAt ?? now
        firstReportAt = began
        var report = TrialReport()
        for trial in trials {
            if let result = results[trial] {
                report.outcomes[trial] = now - result.at < Self.ageMax ? result.outcome : .unknown
            } else if now - began < Self.ageMax {
                report.pending.insert(trial)
            } else {
                report.outcomes[trial] = .unknown
            }
        }
        return report
    }

    /// How badly this worker would serve a load balancer's address; 0 if it is well. Each fault outweighs all lighter
    /// ones together. Workers compare these numbers, so they must keep their meaning.
    package func impairment(isReady: Bool, now: Instant) -> UInt8 {
        let isCutOff = masterHeardAt.map { now - $0 >= Self.masterSilenceMax } ?? true
        return trialImpairment | (isCutOff ? 2 : 0) | (isReady ? 0 : 1)
    }

    /// Whether a trial that counts for the impairment has had no outcome since the start.
    package var awaitsTrials: Bool { trials.intersection([.service, .dns]).contains { results[$0] == nil } }

    /// The bits of `impairment` that follow from the trials.
    package var trialImpairment: UInt8 {
        var impairment: UInt8 = 0
        if failure(of: .service) != nil { impairment += 8 }
        if reachesNoPeer { impairment += 4 }
        if failure(of: .dns) != nil { impairment += 1 }
        return impairment
    }
}
