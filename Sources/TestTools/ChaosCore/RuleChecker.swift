// Judges the workload `rules`: once a master has acknowledged the change of a right or a rule, every master must judge
// later requests by it. A request without an answer proves nothing. No I/O.

/// A right or a rule that one client turns on and off.
package enum ChangingRule: String, CaseIterable, Sendable {
    case role = "Role"
    case binding = "RoleBinding"
    case podSecurity = "Pod Security"
    case limitRange = "LimitRange"
}

package struct RuleChecker: Sendable {
    package enum Verdict: String, CaseIterable, Sendable {
        case allowed, forbidden
    }

    /// An acknowledged change. No other change of its rule is under way.
    package struct Change: Sendable {
        package let rule: ChangingRule
        let verdict: Verdict
        let master: String

        package init(_ rule: ChangingRule, to verdict: Verdict, through master: String) {
            (self.rule, self.verdict, self.master) = (rule, verdict, master)
        }
    }

    private var tried: [ChangingRule: Set<Verdict>] = [:]
    package private(set) var judged: Int = 0
    package private(set) var unknown: Int = 0
    package private(set) var findings: Findings = Findings()

    package init() {}

    /// `master` gave the HTTP status `code` to a request that began after `change`.
    package mutating func answer(_ code: Int, from master: String, after change: Change, at now: Moment) {
        guard code != 429, code < 500 else { return unknown += 1 }
        judged += 1
        tried[change.rule, default: []].insert(change.verdict)
        if change.verdict == .allowed ? (200..<300).contains(code) : code == 403 { return }
        let text = "\(master) answered \(code) to a request that a change through \(change.master) had"
        findings.add(now, change.rule.rawValue, "\(text) \(change.verdict.rawValue)")
    }

    /// A run passes only if it has tried each rule both ways.
    package mutating func end(at now: Moment) {
        for rule in ChangingRule.allCases {
            for verdict in Verdict.allCases where !tried[rule, default: []].contains(verdict) {
                findings.add(now, rule.rawValue, "no \(verdict.rawValue) request was answered in the whole run")
            }
        }
    }
}
