// The one way in which a command that destroys something gets the operator's agreement. It comes after all checks and
// before the first change.

/// The operator's answer to `--yes` and `--dry-run`.
package enum Consent: Sendable {
    /// Standard input must give the answer. A missing terminal is no consent.
    case asked
    case given
    case dryRun

    /// Returns if the command may go on. `effect` says in whole sentences what the command will do. A dry run prints it,
    /// and ends the command with success.
    package func obtain(_ effect: String) throws {
        switch self {
        case .given: return
        case .dryRun:
            printLine("\(effect)\nThis was a dry run, so nothing was changed.")
            throw CommandEnd(.success)
        case .asked:
            printError("\(effect)\nType 'yes' to begin:")
            guard readLine() == "yes" else {
                throw CommandFailure("not confirmed, so nothing was done; scripts use --yes")
            }
        }
    }

    /// Obtains consent to a plan that is made from a state which others can change. The answer may come hours later,
    /// so the plan is made again after it, and is returned only if it has the same effect.
    package func obtain<Plan>(for plan: () async throws -> Plan, effect: (Plan) -> String) async throws -> Plan {
        let first: Plan = try await plan()
        try obtain(effect(first))
        guard self == .asked else { return first }
        let second: Plan = try await plan()
        guard effect(second) == effect(first) else {
            throw CommandFailure("nothing was done, because the plan has changed since the question: \(effect(second))")
        }
        return second
    }
}
