// The result of one round. No I/O.
import ChaosCore

/// The user's programs must meet these expectations in a round.
enum Promise: String, CaseIterable, Sendable {
    case start = "the operator uses the API"
    case command = "the command succeeds"
    case check = "the check passes"
    case rest = "the operator comes to rest"
    case lease = "no write follows a lost Lease"
    case termination = "nothing stays Terminating"
    case endState = "the end state is that without faults"
}

struct RoundResult: Sendable {
    let name: String
    /// nil in a round without faults.
    let fault: TestFault?
    var milliseconds: Int = 0
    /// Has the promises that were judged.
    var findings: [Promise: Findings] = [:]
    var strikes: [Strike] = []
    /// The planned fault's write never came, or the fault met no request.
    var hasMissed: Bool = false
    var writes: Int = 0
    var exits: Int = 0
    var excerpt: [String] = []
    var operatorOutput: [String] = []
    /// How Tern has failed.
    var obstacle: String?

    var hasPassed: Bool { failures.isEmpty }

    var failures: [String] {
        if let obstacle { return ["Tern failed: \(obstacle)"] }
        return Promise.allCases.flatMap { promise in
            (findings[promise]?.kept ?? []).map { "expected that \(promise.rawValue), but \($0.object): \($0.text)" }
        }
    }

    mutating func judge(_ promise: Promise, _ broken: [(object: String, text: String)], at now: Moment) {
        findings[promise] = broken.reduce(into: Findings()) { $0.add(now, $1.object, $1.text) }
    }

    static let headings: [String] = ["ROUND", "WRITES", "RESTARTS", "TIME", "VERDICT"]

    var cells: [String] {
        let verdict = !hasPassed ? "FAILED" : hasMissed ? "passed, but the fault found nothing to strike" : "passed"
        return [name, "\(writes)", "\(exits)", "\(seconds(milliseconds)) s", verdict]
    }
}
