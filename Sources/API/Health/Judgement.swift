// The verdict as a pure function of the evidence, the previous round and the time. A symptom becomes a finding once it
// has lasted its patience, keeps its `since` while it lasts, and ends in the first round that does not show it.
//
//     judgement = Judgement(evidence, after: judgement, at: now)
//     let shown = judgement.verdict(at: now).accepting(accepted)

/// A time by both clocks. Only the steady one measures durations, so that a step of the other changes no verdict.
package struct HealthTime: Hashable, Sendable {
    package var steady: Duration
    /// In seconds since 1970.
    package var wall: Double

    package init(steady: Duration, wall: Double) { (self.steady, self.wall) = (steady, wall) }
}

package struct Judgement: Sendable {
    /// What stays the same while one fault lasts.
    struct Fault: Hashable, Sendable {
        var name: String
        var subject: String

        /// A dead master looks blocked until its links time out, which must not begin the wait again.
        init(_ name: String, _ subject: String) {
            self.name = name == FindingName.masterAPIBlocked.rawValue ? FindingName.masterDown.rawValue : name
            self.subject = subject
        }
    }

    private struct Course: Sendable {
        var began: HealthTime
        /// It was there in the first round, so it may be much older.
        var isOfUnknownAge: Bool
        var isFinding: Bool = false
    }

    private var courses: [Fault: Course] = [:]
    private var findings: [HealthFinding] = []
    private let time: HealthTime
    /// A symptom waits to become a finding, so the next round should come soon.
    package private(set) var isWaiting: Bool = false

    package init(_ evidence: HealthEvidence, after previous: Judgement?, at now: HealthTime) {
        time = now
        // Nothing is known about a gap between two rounds, so no symptom has lasted through it.
        let isContinued: Bool = previous?.isCurrent(at: now) ?? false
        var doubt: Symptom?
        for symptom in HealthRules(evidence, now: now.wall).symptoms {
            let fault = Fault(symptom.name.rawValue, symptom.subject)
            guard courses[fault] == nil else { continue }
            var course = Course(began: now, isOfUnknownAge: previous == nil)
            if let known = previous?.courses[fault], isContinued || known.isFinding { course = known }
            if now.steady - course.began.steady >= symptom.patience { course.isFinding = true }
            courses[fault] = course
            if course.isFinding {
                var finding: HealthFinding = symptom.finding(since: course.began.wall)
                // A master that starts again opens its store before its API, and is not blocked meanwhile.
                if symptom.name == .masterAPIBlocked,
                    let down = previous?.findings.first(where: {
                        $0.name == FindingName.masterDown.rawValue && $0.subject == symptom.subject
                    })
                {
                    let start = Fault("start", symptom.subject)
                    let starting: Course = previous?.courses[start] ?? Course(began: now, isOfUnknownAge: false)
                    courses[start] = starting
                    if now.steady - starting.began.steady < symptom.patience { finding = down }
                }
                findings.append(finding)
                continue
            }
            isWaiting = true
            // A node that joins or a trial that begins is no reason for doubt.
            if course.isOfUnknownAge, symptom.patience < HealthEvidence.ageMax { doubt = doubt ?? symptom }
        }
        guard let doubt else { return }
        let text: String = "this master has just started, and still checks \(doubt.name.rawValue) of \(doubt.subject)"
        findings += Verdict.missing(text, since: now.wall).findings
    }

    private func isCurrent(at now: HealthTime) -> Bool { now.steady - time.steady <= HealthEvidence.ageMax }

    /// The verdict of this round, as long as it is not old itself.
    package func verdict(at now: HealthTime) -> Verdict {
        guard !isCurrent(at: now) else { return Verdict(findings: findings) }
        let missing: Verdict = .missing("this master has finished no round of checks since then", since: time.wall)
        return Verdict(findings: findings + missing.findings)
    }
}

extension Verdict {
    /// The verdict of an observer that knows nothing.
    package static func missing(_ reason: String, since: Double) -> Verdict {
        let remedy: String = "ask again in some seconds, or ask another master"
        return Verdict(findings: [
            Symptom(.verdictMissing, HealthRules.cluster, reason, remedy: remedy).finding(since: since)
        ])
    }

    /// The verdict for a command: that of a master, brought up to date with the command's own look at the cluster. So
    /// a command shows a dead machine, and the end of a fault, at once. `told` is nil if no master gave its verdict.
    package init(told: Verdict?, seeing evidence: HealthEvidence, now: Double) {
        let isSilent: Bool = !evidence.masters.isEmpty && evidence.masters.allSatisfy { $0.report == nil }
        let told: Verdict =
            told ?? (isSilent ? Verdict(findings: []) : .missing("no master gives its verdict", since: now))
        var since: [Judgement.Fault: Double] = [:]
        for finding in told.findings { since[Judgement.Fault(finding.name, finding.subject)] = finding.since }
        let seen: [HealthFinding] = HealthRules(evidence, now: now).symptomsAtOneLook.map {
            $0.finding(since: since[Judgement.Fault($0.name.rawValue, $0.subject)] ?? now)
        }
        let unseen: [HealthFinding] = told.findings.filter { finding in
            guard let name = FindingName(rawValue: finding.name), name.showsAtOneLook else { return true }
            // A master that answers the command may still not answer the other masters.
            return name == .masterDown || name == .masterAPIBlocked || (name.area == .node && evidence.nodes == nil)
        }
        var known: Set<Judgement.Fault> = []
        self.init(findings: (seen + unseen).filter { known.insert(Judgement.Fault($0.name, $0.subject)).inserted })
        let current: MasterReport? = evidence.masters.compactMap(\.report).first { $0.hasLeader && $0.vitals != nil }
        let accepted: AcceptedFindings? = (current ?? evidence.masters.compactMap(\.report).first)?.vitals?.accepted
        self = accepting(accepted ?? AcceptedFindings())
    }
}
