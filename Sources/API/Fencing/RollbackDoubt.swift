// Masters that start from old snapshots of their disks may assign a fenced pod to one node while its successor runs on
// another. No restore has labelled the nodes then, so each worker judges by its own Lease. Times are nanoseconds.
import API

/// A worker's suspicion that the store has gone back. It starts no fenced pod until all others must have stopped the
/// pods that the store has forgotten, and it stops its own within one permit.
package struct RollbackDoubt: Sendable {
    /// The kubelet has this long to stop a forgotten pod in order. Then the guard kills it.
    private static let stopMax: Int64 = FenceTerms.permit - 5 * FenceTerms.second

    private enum Sweep: Equatable {
        case due
        case killing(Set<String>)
        case done
    }

    private let since: Int64
    private var sweep: Sweep = .due

    /// nil if the stored `lease` gives no reason. `acknowledged` is the version of the last renewal before it was read.
    /// A process that has none may itself come from a snapshot, so it doubts a Lease that is old enough for a move.
    package init?(_ lease: JSON, acknowledged: Int64?, now: Int64, wallTime: Int64) {
        if let acknowledged {
            guard let version = Int64(lease.resourceVersion), version < acknowledged else { return nil }
        } else {
            guard lease[note: .witnesses]?.isEmpty == false,
                let renewed = lease["spec", "renewTime"]?.string.flatMap(Timestamp.parseSeconds),
                Double(wallTime - FenceTerms.wait) / Double(FenceTerms.second) > renewed
            else { return nil }
        }
        since = now
    }

    /// Another worker notices with its next renewal, or has lost the masters and then its permit.
    package func holdsStarts(at now: Int64) -> Bool { now - since < FenceTerms.contactMax + FenceTerms.wait }

    package var isSwept: Bool { sweep == .done }

    /// No permit may last longer while this worker may still run a forgotten pod unhindered.
    package var permitEndMax: Int64 { sweep == .due ? since + FenceTerms.permit : .max }

    /// The UIDs of the pods that the guard must kill.
    package var doomed: Set<String> { if case .killing(let pods) = sweep { pods } else { [] } }

    /// `strays` are the fenced pods that run here although the store does not assign them to this node.
    package mutating func saw(strays: [String], at now: Int64) {
        if strays.isEmpty { sweep = .done } else if now - since >= Self.stopMax { sweep = .killing(Set(strays)) }
    }
}
