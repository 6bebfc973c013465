// A point-in-time export of the whole store, including its history on disk, from which snapshot files are written. It
// is taken on the replica's event loop and can then be read on any thread without delaying the loop.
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
}

extension StoreExport {
    /// Revisions from disk, oldest first, a few at a time; see `StateStore.encodedHistory`.
    package func history(after: Revision, through: Revision) throws -> [EncodedRevision] {
        try store.encodedHistory(after: after, through: through)
    }

    /// The first revision of each second, as far as this member recorded it.
    package func times(after revision: Revision) throws -> [RevisionTime] {
        let written = try store.times(after: revision)
        let last = written.last?.revision ?? .zero
        return written + recentTimes.filter { $0.revision > last && $0.revision <= snapshot.view.revision }
    }
}

extension Replica {
    /// An export of the current state; nil if the replica has stopped or its state is quarantined.
    package func export() async -> StoreExport? {
        let cluster = configuration.clusterID
        return await loop.call(orElse: nil) { loop in
            guard !loop.core.isQuarantined, let store = loop.stateStore.withLock({ $0 }) else { return nil }
            let raft = loop.core.raft.configuration
            return StoreExport(
                snapshot: loop.core.snapshot, leases: loop.core.state.leases.sorted,
                members: loop.core.members.filter { raft.contains($0.id) }, learners: Set(raft.learners),
                applied: loop.core.state.counters.applied, cluster: cluster, store: store,
                recentTimes: loop.stateWriter?.times.kept ?? [])
        }
    }
}
