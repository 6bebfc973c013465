// Masters that start from old snapshots of their disks may assign a fenced pod to one node while its successor runs on
// another. No restore has labelled the nodes then, so each worker judges by its own Lease. Times are nanoseconds.
import API

/// A worker's suspicion that the store has gone back. It starts no fenced pod until all others must have stopped the
/// pods that the store has forgotten, and it stops its own meanwhile.
package struct RollbackDoubt: Sendable {
    /// The kubelet has this long to stop a forgotten pod in order. Then the guard kills it.
    private static let stopMax: Int64 = 10 * FenceTerms.second

    private let since: Int64
    /// The fenced pods that run here although the store does not assign them to this node; nil until that is known.
    package var strays: Set<String>?

    init(since: Int64) { self.since = since }

    /// nil if the stored `lease` gives no reason. `acknowledged` is the version of the last renewal before it was read.
    /// A process that has none may itself come from a snapshot, so it doubts a Lease that is old enough for a move.
    /// A power cut of the whole cluster looks the same. A snapshot with the machine's memory goes unnoticed.
    package init?(_ lease: JSON, acknowledged: Int64?, now: Int64, wallTime: Int64) {
        if let acknowledged {
            guard let version = Int64(lease.resourceVersion), version < acknowledged else { return nil }
        } else if lease[note: .doubt] == nil {
            guard lease[note: .witnesses]?.isEmpty == false,
                let renewed = lease["spec", "renewTime"]?.string.flatMap(Timestamp.parseSeconds),
                Double(wallTime - FenceTerms.wait) / Double(FenceTerms.second) > renewed
            else { return nil }
        }
        since = now
    }

    /// Another worker notices with its next renewal, or has lost the masters and then its permit.
    package func holdsStarts(at now: Int64) -> Bool { now - since < FenceTerms.contactMax + FenceTerms.wait }

    /// No permit may last longer while this worker may run a forgotten pod without knowing it.
    package var permitEndMax: Int64 { strays == nil ? since + FenceTerms.permit : .max }

    /// The UIDs of the pods that the guard must kill.
    package func doomed(at now: Int64) -> Set<String> { now - since >= Self.stopMax ? strays ?? [] : [] }
}
