// The result of one round. No I/O.
import ChaosCore

struct RoundResult: Sendable {
    /// A part of the explanation of a failure. A terminal gets only the excerpt.
    struct Exhibit: Sendable {
        let title: String
        let lines: [String]
        var excerpt: [String]
    }

    private static let placesShownMax: Int = 5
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
    /// Where a failed round went wrong, if its writes tell that.
    var cause: String?
    /// How Tern has failed.
    var obstacle: String?

    init(name: String, planned: PlannedFault?) { (self.name, self.planned) = (name, planned) }

    var hasFailed: Bool { obstacle != nil || breaches.values.contains { !$0.isEmpty } }
    /// A round that has tested nothing has neither failed nor passed.
    var hasPassed: Bool { !hasFailed && !hasMissed }

    var failures: [String] {
        if let obstacle { return ["Tern failed: \(obstacle)"] }
        return Promise.allCases.flatMap { promise in
            (breaches[promise] ?? []).map { "expected that \(promise.rawValue), but \(Self.text(of: $0))" }
        }
    }

    /// The cause, and then the failures.
    var explanation: [String] { (cause.map { [$0] } ?? []) + failures }

    private static func text(of breach: Breach) -> String {
        let all = [breach] + breach.consequences
        let others = Set(all.map(\.object)).subtracting([breach.object]).sorted()
        let shown = others.prefix(placesShownMax) + (others.count > placesShownMax ? ["..."] : [])
        let flags = Set(all.compactMap(\.remedy)).sorted().prefix(Breach.findingsMax).map {
            "--ignore \(shellWord($0))"
        }
        return "\(breach.object): \(breach.text)"
            + (others.isEmpty ? "" : "; that also shows in \(shown.joined(separator: ", "))")
            + (flags.isEmpty ? "" : " (if that is intended: \(flags.joined(separator: " ")))")
    }

    /// The same bug has the same signature in each round, whatever its wrong values are.
    func signatures(where isWanted: (Promise) -> Bool = { _ in true }) -> Set<[String]> {
        Set(
            breaches.filter { isWanted($0.key) }.flatMap { promise, found in found.map { Self.signature(promise, $0) } }
        )
    }

    static func signature(_ promise: Promise, _ breach: Breach) -> [String] {
        [promise.rawValue, breach.object, breach.remedy ?? ""]
    }

    mutating func judge(_ promise: Promise, _ found: [Breach]) {
        breaches[promise] = Array(found.prefix(Breach.findingsMax))
    }

    static let headings: [String] = ["ROUND", "WRITES", "RESTARTS", "TIME", "RESULT"]

    var cells: [String] {
        let verdict = hasFailed ? "FAILED" : hasMissed ? "skipped, because the fault found no target" : "passed"
        return [name, "\(writes)", "\(exits)", "\(seconds(milliseconds)) s", verdict]
    }
}

/// Quotes a word for a shell, unless it needs no quotes.
func shellWord(_ word: String) -> String {
    let isPlain = !word.isEmpty && word.allSatisfy { $0.isLetter || $0.isNumber || "-_./:=@,+".contains($0) }
    return isPlain ? word : "'\(word.replacing("'", with: #"'\''"#))'"
}
