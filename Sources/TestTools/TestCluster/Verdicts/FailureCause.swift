// Finds the moment at which a failed round went wrong, for its headline. It explains a verdict, and never makes one.
// No I/O.
import ChaosCore

package struct FailureCause: Sendable {
    package let text: String
    /// A missing write belongs between two moments; otherwise both are the same.
    package let at: Moment
    let until: Moment

    /// The first refused write that never succeeded, or else the first difference from the rounds without faults. Only
    /// what has happened since the fault began counts.
    package static func find(in journal: Journal, calm: [Journal], since: Moment) -> FailureCause? {
        abandonedWrite(in: journal, usual: calm.first?.writes, since: since)
            ?? WriteComparison(journal, calm: calm, began: 0).differences.first { $0.until >= since }
    }

    /// For a round in which no replica renews a Lease: the request after which the operator gave up.
    package static func abandonedLock(in log: WriteLog, since: Moment) -> FailureCause? {
        guard let (at, call, status) = log.lockRefusal, at >= since else { return nil }
        let text: String = "\(call) was refused with \(status), and no write to that Lease succeeded afterwards"
        return FailureCause(text: text, at: at, until: at)
    }

    private static func abandonedWrite(in journal: Journal, usual: [Journal.Write]?, since: Moment) -> FailureCause? {
        let (lines, writes) = (journal.lines, journal.writes)
        for (index, line) in lines.enumerated() where line.at >= since {
            guard let call = line.attempt?.call, let status = line.attempt?.refusal, call.isWork else { continue }
            // The server chooses the name of a creation with `generateName`.
            func isSame(_ other: APICall?) -> Bool { other == call || (call.name == nil && other?.right == call.right) }
            let tries = lines[index...].filter { isSame($0.write?.call ?? $0.attempt?.call) }
            guard tries.allSatisfy({ $0.attempt?.refusal != nil }) else { continue }
            // An operator with an old cache also sends writes that nothing needs.
            let isNeeded: Bool =
                usual.map { $0.count { isSame($0.call) } > writes.count { isSame($0.call) } }
                ?? !(status == 404 || (status == 409 && call.verb == .create))
            guard isNeeded else { continue }
            let count = tries.reduce(0) { $0 + $1.repeats }
            let text = "\(call) was refused \(times(count)) with \(status), and never succeeded"
            return FailureCause(text: text, at: line.at, until: line.at)
        }
        return nil
    }
}
