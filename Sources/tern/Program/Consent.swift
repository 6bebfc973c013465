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
}
