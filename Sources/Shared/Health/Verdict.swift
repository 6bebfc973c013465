// The answer to "does the cluster work, and will it survive the next failure?". Every place that shows health shows
// this value. It is only data: the rules that compute it from evidence are in this module too.

/// The cluster's health in one word. A later case is worse.
package enum HealthLevel: String, CaseIterable, Comparable, Sendable {
    case ok
    /// The cluster works, but one more failure would stop it or lose data. Unknown evidence counts as this.
    case atRisk = "at risk"
    /// Writes, or the traffic of applications, fail now.
    case failing

    package static func < (left: HealthLevel, right: HealthLevel) -> Bool { left.rank < right.rank }

    /// The value of the level in metrics.
    package var rank: Int {
        switch self {
        case .ok: 0
        case .atRisk: 1
        case .failing: 2
        }
    }
}

/// One reason why a verdict is not `ok`.
package struct HealthFinding: Hashable, Sendable {
    /// The stable name, such as `master-down`. It is text, because a newer master may know more names.
    package var name: String
    /// The machine or part, such as `m2`, `m2,m3` or `cluster`.
    package var subject: String
    package var level: HealthLevel
    /// In seconds since 1970.
    package var since: Double
    package var evidence: String
    package var remedy: String
    /// An operator has accepted it, so it does not count.
    package var isAccepted: Bool

    package init(
        name: String, subject: String, level: HealthLevel, since: Double, evidence: String, remedy: String,
        isAccepted: Bool = false
    ) {
        (self.name, self.subject, self.level, self.since) = (name, subject, level, since)
        (self.evidence, self.remedy, self.isAccepted) = (evidence, remedy, isAccepted)
    }
}

package struct Verdict: Hashable, Sendable {
    package var findings: [HealthFinding]

    package init(findings: [HealthFinding]) { self.findings = findings }

    /// The worst level among the findings that count.
    package var level: HealthLevel { findings.filter { !$0.isAccepted }.map(\.level).max() ?? .ok }
}
