// The result of one round. No I/O.
import ChaosCore

struct RoundResult: Sendable {
    /// A part of the explanation of a failure. A terminal gets only the excerpt.
    struct Exhibit: Sendable {
        let title: String
        let lines: [String]
        let excerpt: [String]
    }

    private static let breachesMax: Int = 50
    let name: String
    /// nil in a round without faults.
    let planned: PlannedFault?
    var began: Moment = 0
    var milliseconds: Int = 0
    /// Has the promises that were judged.
    private(set) var breaches: Breaches = [:]
    var strikes: [Strike] = []
    /// The planned fault's write never came, or the fault met no request.
    var hasMissed: Bool = false
    var writes: Int = 0
    var exits: Int = 0
    var exhibits: [Exhibit] = []
    /// How Tern has failed.
    var obstacle: String?

    init(name: String, planned: PlannedFault?) { (self.name, self.planned) = (name, planned) }

    var hasFailed: Bool { obstacle != nil || breaches.values.contains { !$0.isEmpty } }
    /// A round that has tested nothing has neither failed nor passed.
    var hasPassed: Bool { !hasFailed && !hasMissed }

    var failures: [String] {
        if let obstacle { return ["Tern failed: \(obstacle)"] }
        return Promise.allCases.flatMap { promise in
            (breaches[promise] ?? []).map { breach in
                "expected that \(promise.rawValue), but \(breach.object): \(breach.text)"
                    + (breach.remedy.map { " (if that is intended: --ignore \(shellWord($0)))" } ?? "")
            }
        }
    }

    /// The same bug has the same signature in each round, whatever its wrong values are.
    func signatures(where isWanted: (Promise) -> Bool = { _ in true }) -> Set<[String]> {
        Set(
            breaches.filter { isWanted($0.key) }.flatMap { promise, found in
                found.map { [promise.rawValue, $0.object, $0.remedy ?? ""] }
            })
    }

    mutating func judge(_ promise: Promise, _ found: [Breach]) {
        breaches[promise] = Array(found.prefix(Self.breachesMax))
    }

    static let headings: [String] = ["ROUND", "WRITES", "RESTARTS", "TIME", "VERDICT"]

    var cells: [String] {
        let verdict = hasFailed ? "FAILED" : hasMissed ? "skipped, because the fault found nothing to strike" : "passed"
        return [name, "\(writes)", "\(exits)", "\(seconds(milliseconds)) s", verdict]
    }
}

/// Quotes a word for a shell, unless it needs no quotes.
func shellWord(_ word: String) -> String {
    let isPlain = !word.isEmpty && word.allSatisfy { $0.isLetter || $0.isNumber || "-_./:=@,+".contains($0) }
    return isPlain ? word : "'\(word.replacing("'", with: #"'\''"#))'"
}
