// The verdict as a pure function of the evidence, the previous round and the time. A symptom becomes a finding once it
// has lasted its patience, keeps its `since` while it lasts, and ends in the first round that shows it gone: one with
// recent evidence, in which no other symptom of its subject still waits.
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
    private struct Fault: Hashable, Sendable {
        var name: FindingName
        var subject: String

        /// Each master that the subject of a link names is a part.
        var parts: [Part] { subject.split(separator: ",").map { Part(area: name.area, name: $0) } }
    }

    /// A machine, the store, or another thing whose fault may change its form.
    private struct Part: Hashable {
        var area: FindingName.Area
        var name: Substring
    }

    private struct Course: Sendable {
        var began: HealthTime
        /// It was there in the first round after a start or a gap, so it may be much older.
        var isOfUnknownAge: Bool
        var isHearsay: Bool = false
        var finding: HealthFinding?
    }

    private var courses: [Fault: Course] = [:]
    private var findings: [HealthFinding] = []
    private let time: HealthTime
    /// A symptom waits to become a finding, so the next round should come soon.
    package private(set) var isWaiting: Bool = false

    package init(_ evidence: HealthEvidence, after previous: Judgement?, at now: HealthTime) {
        time = now
        let rules = HealthRules(evidence, now: now.wall)
        // Nothing is known about a gap between two rounds, so no symptom has lasted through it.
        let isContinued: Bool = previous?.isCurrent(at: now) ?? false
        let known: [Fault: Course] = (previous?.courses ?? [:]).filter { isContinued || $0.value.finding != nil }
        // A master that froze within a round has finished that round with old evidence.
        let wasBlind: Bool = !isContinued || known.keys.contains { $0.name == .evidenceOld }
        var waiting: [Part: Symptom] = [:]
        var doubt: Symptom?
        for symptom in rules.symptoms {
            let fault = Fault(name: symptom.name, subject: symptom.subject)
            guard courses[fault] == nil else { continue }
            var course: Course =
                Self.course(of: fault, in: known) ?? Course(began: now, isOfUnknownAge: wasBlind)
            // A master that has just returned is still missed by the others.
            if symptom.isHearsay, !course.isHearsay, course.finding == nil { course.began = now }
            course.isHearsay = symptom.isHearsay
            if course.finding != nil || now.steady - course.began.steady >= symptom.patience {
                course.finding = symptom.finding(since: course.began.wall)
            } else {
                for part in fault.parts where waiting[part] == nil { waiting[part] = symptom }
                if course.isOfUnknownAge, symptom.isUrgent { doubt = doubt ?? symptom }
            }
            courses[fault] = course
        }
        isWaiting = !waiting.isEmpty
        keepUnended(known, waiting, rules)
        findings = courses.values.compactMap(\.finding).sorted { ($0.name, $0.subject) < ($1.name, $1.subject) }
        guard let doubt else { return }
        let text: String = "this master was away, and still checks \(doubt.name.rawValue) of \(doubt.subject)"
        findings += Verdict.missing(text, since: now.wall).findings
    }

    /// A dead master looks blocked or slow until its links time out, which must not begin the wait again.
    private static func course(of fault: Fault, in known: [Fault: Course]) -> Course? {
        let earlier: [FindingName] = fault.name == .masterDown ? [.masterAPIBlocked, .masterAPISlow] : []
        return ([fault.name] + earlier).compactMap { known[Fault(name: $0, subject: fault.subject)] }.first
    }

    /// Keeps the faults that this round neither shows nor shows to be gone. Otherwise the verdict would be ok while a
    /// nearly full store becomes a full one.
    private mutating func keepUnended(_ known: [Fault: Course], _ waiting: [Part: Symptom], _ rules: HealthRules) {
        for (fault, var course) in known where courses[fault] == nil {
            // A master's death explains what was suspected of its port and links.
            if course.finding == nil, fault.parts.contains(where: { waiting[$0]?.name == .masterDown }) { continue }
            // A cause that stops all writes replaces their finding only once it is one itself.
            let causes: [Symptom] = fault.name == .writesFail ? waiting.values.filter(\.name.stopsWrites) : []
            let next: Symptom? =
                fault.parts.compactMap { waiting[$0] }.first { !$0.showsReturn(after: fault.name) }
                ?? causes.min { $0.name.rawValue < $1.name.rawValue }
            if let next, course.finding != nil || next.isUrgent {
                course.finding?.evidence = next.evidence
                course.finding?.remedy = "wait some seconds, because the fault has just changed"
                courses[fault] = course
            } else if course.finding != nil, !rules.sees(fault.name.area) {
                courses[fault] = course
            }
        }
    }

    private func isCurrent(at now: HealthTime) -> Bool { now.steady - time.steady <= HealthEvidence.ageMax }

    /// The verdict of this round, as long as it is not old itself.
    package func verdict(at now: HealthTime) -> Verdict {
        guard !isCurrent(at: now) else { return Verdict(findings: findings) }
        let missing: Verdict = .missing("this master has finished no round of checks since then", since: time.wall)
        return Verdict(findings: findings + missing.findings)
    }
}

extension Symptom {
    /// False for what is usual for a while, such as a node that joins or a trial that begins.
    fileprivate var isUrgent: Bool { patience < HealthEvidence.ageMax }

    /// A machine that was away lacks the results of its trials at first, which is no new form of its absence.
    fileprivate func showsReturn(after fault: FindingName) -> Bool {
        (name == .masterTrialUnknown || name == .nodeTrialUnknown)
            && (fault.isSilence || [.masterNotReady, .nodeDown, .nodeNotReady].contains(fault))
    }
}

extension Verdict {
    /// A command and a master may give different reasons for one master's silence.
    private static func fault(_ name: String, _ subject: String) -> [String] {
        [FindingName(rawValue: name)?.isSilence == true ? FindingName.masterDown.rawValue : name, subject]
    }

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
            told ?? (isSilent ? Verdict(findings: []) : .missing("no master reports the health status", since: now))
        var since: [[String]: Double] = [:]
        for finding in told.findings { since[Self.fault(finding.name, finding.subject)] = finding.since }
        // To a command every silent master seems to be down. The others may know a better reason.
        let explained: [String] = told.findings.filter { FindingName(rawValue: $0.name)?.isSilence == true }.map(
            \.subject)
        let symptoms: [Symptom] = HealthRules(evidence, now: now).symptomsAtOneLook
        let seen: [HealthFinding] = symptoms.filter { !$0.name.isSilence || !explained.contains($0.subject) }.map {
            $0.finding(since: since[Self.fault($0.name.rawValue, $0.subject)] ?? now)
        }
        let unseen: [HealthFinding] = told.findings.filter { finding in
            guard let name = FindingName(rawValue: finding.name), name.showsAtOneLook else { return true }
            // A master that answers the command may still not answer the other masters.
            return name.isSilence || (name.area == .node && evidence.nodes == nil)
        }
        var known: Set<[String]> = []
        self.init(findings: (seen + unseen).filter { known.insert(Self.fault($0.name, $0.subject)).inserted })
        let current: MasterReport? = evidence.masters.compactMap(\.report).first(where: \.hasLeader)
        let accepted: AcceptedFindings? = (current ?? evidence.masters.compactMap(\.report).first)?.vitals.accepted
        self = accepting(accepted ?? AcceptedFindings())
    }
}
