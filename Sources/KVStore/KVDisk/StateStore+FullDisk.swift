// Handles a full disk for the state database. Changes that do not fit wait in a backlog, to which later ones are added,
// so that the deletions and compactions among them can make the room. The process keeps running.
import KVCore
import Raft
import Synchronization

extension StateStore {
    /// Like `write`. Returns false if the changes wait in the backlog.
    package func writeIfRoom(_ changes: StateChanges) throws(DiskError) -> Bool {
        do throws(DiskError) { try write(changes) } catch {
            guard case .full = error else { throw error }
            return false
        }
        return true
    }

    /// Stores the backlog, and frees space first if it does not fit.
    func writeBacklog(_ mutable: inout MutableState) throws(DiskError) {
        guard var changes = mutable.backlog else { return }
        let lastReserve: Int = database.sizes.lastReserveBytes
        do throws(DiskError) { return try store(changes, leaving: lastReserve, &mutable) } catch {
            guard case .full = error else { throw error }
        }
        database.isShortOfSpace = true
        try unlessFull { () throws(DiskError) in try foldIfDue(&mutable) }
        try trimHistory(bytes: .max, &mutable)
        let compacted: Revision = changes.counters.compactRevision
        // A watch may start at the compaction revision, so that one is thinned only if it is large.
        let isLarge: Bool = changes.events.contains {
            $0.revision == compacted && $0.bytes > database.sizes.smallStepBytes
        }
        let firstWhole: Revision = isLarge ? compacted.next : compacted
        changes.events = Self.thinned(changes.events, below: firstWhole, compacted: compacted)
        // The last reserve is for changes that lead to free space.
        let freesSpace: Bool =
            compacted == changes.counters.revision
            || changes.events.contains { $0.revision <= compacted && $0.events.contains { $0.kind == .delete } }
        try store(changes, leaving: freesSpace ? 0 : lastReserve, &mutable)
        mutable.firstReadable = max(mutable.firstReadable, firstWhole)
    }

    /// Reduces the revisions below `end` to what a start needs to replay them: the last change of each key,
    /// without its previous value. So a deletion takes little space. The revision `compacted` keeps all its changes,
    /// by which a start recognizes it as thin.
    private static func thinned(
        _ items: [RevisionEvents], below end: Revision, compacted: Revision
    ) -> [RevisionEvents] {
        var (items, changedLater): ([RevisionEvents], Set<Key>) = (items, [])
        for position in items.indices.reversed() {
            let item: RevisionEvents = items[position]
            if item.revision < end {
                items[position].events = item.events
                    .filter { item.revision == compacted || !changedLater.contains($0.current.key) }
                    .map { KVEvent(kind: $0.kind, current: $0.current, previous: nil) }
            }
            for event in item.events { changedLater.insert(event.current.key) }
        }
        return items
    }

    /// Replaces the whole state. On a full disk it retries while `wait` returns true, and then throws.
    package func install(
        _ state: StateMachine, _ configuration: Configuration, wait: () -> Bool
    ) throws(DiskError) {
        while true {
            do throws(DiskError) { return try install(state, configuration) } catch {
                guard case .full = error, wait() else { throw error }
            }
        }
    }

    /// Makes a checkpoint and returns the applied index that is now durable; nil if the disk is full. Nothing is lost
    /// then, because a later checkpoint includes the changes.
    package func checkpointIfRoom() throws(DiskError) -> LogIndex? {
        do throws(DiskError) { return try checkpoint() } catch {
            guard case .full = error else { throw error }
            return nil
        }
    }
}

extension RevisionEvents {
    /// Whether a change lacks the value that it replaced. Such a revision is no history, and only a start reads it.
    var isThin: Bool { events.contains { $0.previous == nil && ($0.kind == .delete || $0.current.version > 1) } }
}

extension StateChanges {
    /// Adds the changes that follow these. If they are no newer, nothing changes.
    mutating func append(_ later: StateChanges) {
        guard later.counters.applied.index > counters.applied.index else { return }
        let (leaseIDs, clients) = (Set(later.leases.map(\.id)), Set(later.sessions.map(\.client)))
        let revision: Revision = counters.revision
        events += later.events.filter { $0.revision > revision }
        leases = leases.filter { !leaseIDs.contains($0.id) } + later.leases
        sessions = sessions.filter { !clients.contains($0.client) } + later.sessions
        times += later.times
        (members, counters, hash, configuration) = (later.members, later.counters, later.hash, later.configuration)
    }
}
