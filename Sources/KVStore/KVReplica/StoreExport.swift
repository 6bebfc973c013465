// A point-in-time export of the whole store, including its history on disk, from which snapshot files are written. It
// is taken on the replica's event loop and can then be read on any thread without delaying the loop.
import Glibc
import KVCore
import KVDisk
import Raft
import Synchronization

/// The data of a snapshot file.
package struct StoreExport: Sendable {
    /// The keys and the recent changes, from memory.
    package var snapshot: StoreSnapshot
    package var leases: [Lease]
    package var members: [Member]
    package var learners: Set<PeerID>
    package var applied: EntryID
    package var cluster: UInt64
    /// The state database, from which older history is read.
    let store: StateStore
    /// The times of the most recent revisions, which may not be on disk yet.
    let recentTimes: [RevisionTime]
    /// Keeps the history on disk through compactions; nil for a stopped member.
    var hold: HistoryHold?
}

extension StoreExport {
    private static let writeWaitsMax: Int = 200

    /// Blocks until the changes that memory no longer has are on disk. Returns false if that takes ten seconds, as on a
    /// full disk.
    package func waitForHistory() -> Bool {
        for _ in 0..<Self.writeWaitsMax where store.writtenRevision < snapshot.windowFloor && hold != nil {
            usleep(50_000)  // 50 ms
        }
        return store.writtenRevision >= snapshot.windowFloor
    }

    /// Reads from disk the changes of the revisions above `after`, up to and including `through`, oldest first. One
    /// call returns a limited number of them, so the caller repeats it after the last one that it got.
    package func history(after: Revision, through: Revision) throws -> [EncodedRevision] {
        try store.encodedHistory(after: after, through: through)
    }

    /// Returns when revisions were applied, oldest first. The member records one time for each second with a change:
    /// that of the second's first revision. The list begins with the last record on disk at or before `revision`.
    package func times(after revision: Revision) throws -> [RevisionTime] {
        let written = try store.times(after: revision)
        let last = written.last?.revision ?? .zero
        return written + recentTimes.filter { $0.revision > last && $0.revision <= snapshot.view.revision }
    }
}

extension Replica {
    /// An export of the current state. Returns nil if the replica has stopped, or if its state is quarantined: it
    /// differs from the majority's and must not be served.
    package func export() async -> StoreExport? {
        let cluster = configuration.clusterID
        // `call` runs the closure on the event loop, or returns `orElse` if the loop has stopped.
        return await loop.call(orElse: nil) { loop in
            // `stateStore` is nil once the replica has stopped. It has a lock because other threads read it too.
            guard !loop.core.isQuarantined, let store = loop.stateStore.withLock({ $0 }) else { return nil }
            let raft = loop.core.raft.configuration
            // `core.members` holds names and addresses, possibly also of members that are not in Raft's configuration.
            // `times.kept` holds the latest revision times in memory, whether or not they are on disk yet.
            return StoreExport(
                snapshot: loop.core.snapshot, leases: loop.core.state.leases.sorted,
                members: loop.core.members.filter { raft.contains($0.id) }, learners: Set(raft.learners),
                applied: loop.core.state.counters.applied, cluster: cluster, store: store,
                recentTimes: loop.stateWriter?.times.kept ?? [],
                hold: store.holdHistory(after: loop.core.state.compactRevision, within: loop.core.limits.budget))
        }
    }
}
