// A batch of changes that are not yet in the state database: whole revisions, changed leases and sessions, and the
// current counters. Each batch is one SQLite transaction, so the applied index is never stored without its effects.
import Raft

/// One write of the state database.
package struct StateChanges: Sendable {
    /// The applied index before these changes. A database that has not reached it must refuse them.
    package var after = LogIndex.zero
    package var events: [RevisionEvents] = []
    /// The changed leases; `lease` is nil for one that ended.
    package var leases: [(id: LeaseID, lease: Lease?)] = []
    /// The changed sessions; `session` is nil for one that ended.
    package var sessions: [(client: ClientID, session: Session?)] = []
    /// The names and addresses of all members, changed or not.
    package var members: [Member] = []
    /// The wall-clock times of the revisions in `events`.
    package var times: [RevisionTime] = []
    package var counters = StateCounters()
    /// The hash of the state with these changes; a state that is read back must match it.
    package var hash: UInt64?
    /// Raft's configuration at `counters.applied`.
    package var configuration = Configuration.empty
    package init() {}
}

/// The fields of the state that are written whole with every batch.
package struct StateCounters: Hashable, Sendable {
    package var applied = EntryID.zero
    package var revision = Revision(1)
    package var compactRevision = Revision.zero
    /// The replicated clock, in milliseconds.
    package var logTime: Int64 = 0
    /// The entry format version that the cluster uses.
    package var clusterVersion = EntryFormat.oldest
    /// The users and roles.
    package var auth: AuthRecord?
    package init() {}

    /// The highest valid revision, which no real store reaches.
    package static let revisionMax = Revision(1 << 62)

    /// Whether a real store can have these counters.
    package var isPlausible: Bool {
        revision >= Revision(1) && revision <= Self.revisionMax && compactRevision >= .zero
            && compactRevision <= revision
    }
}

extension StateMachine {
    package var counters: StateCounters {
        var counters = StateCounters()
        counters.applied = EntryID(index: appliedIndex, term: appliedTerm)
        counters.revision = revision
        counters.compactRevision = compactRevision
        counters.logTime = logTime
        counters.clusterVersion = clusterVersion
        counters.auth = auth
        return counters
    }

    /// How many revisions wait to be written.
    package var unsavedRevisions: Int { unsaved.events.count }

    /// Returns the changes since the last call.
    package mutating func takeChanges() -> StateChanges {
        var changes = unsaved
        unsaved = StateChanges()
        unsaved.after = appliedIndex
        unsavedBytes = 0
        changes.leases = leases.dirty.sorted().map { ($0, leases[$0]) }
        changes.sessions = sessions.dirty.sorted().map { ($0, sessions[$0]) }
        leases.dirty = []
        sessions.dirty = []
        changes.members = sortedMembers
        changes.counters = counters
        changes.hash = stateHash
        return changes
    }

    /// Forgets unwritten changes, after the whole state was written.
    package mutating func discardChanges() {
        unsaved = StateChanges()
        unsaved.after = appliedIndex
        unsavedBytes = 0
        leases.dirty = []
        sessions.dirty = []
    }

    /// Creates the state from the contents of a database or a snapshot. `history` must be in revision order.
    package init(
        counters: StateCounters, records: OrderedTree, leases: [Lease], sessions: [Session], members: [Member],
        history: [RevisionEvents]
    ) {
        self.init()
        appliedIndex = counters.applied.index
        appliedTerm = counters.applied.term
        revision = counters.revision
        compactRevision = counters.compactRevision
        logTime = counters.logTime
        clusterVersion = counters.clusterVersion
        auth = counters.auth
        for lease in leases { self.leases.set(lease) }
        for session in sessions { self.sessions.set(session) }
        for member in members { self.members[member.id] = member }
        hashMembers()
        tree = records
        records.forEach(.all) { record in
            // Adds the record to the state's size and hash.
            account(added: record, removed: nil)
            self.leases.attach(record.key, to: record.lease)
            return true
        }
        restoreWindow(history)
        discardChanges()
    }

    /// Rebuilds the event window from stored history. Only a contiguous run of revisions that ends at the current one
    /// is used.
    private mutating func restoreWindow(_ history: [RevisionEvents]) {
        var first = history.count
        var expected = revision
        while first > 0, history[first - 1].revision == expected {
            expected = Revision(expected.rawValue &- 1)
            first -= 1
        }
        window = EventWindow(floor: expected)
        for item in history[first...] {
            window.append(item)
            if item.revision > compactRevision { historySizes.add(item.revision, bytes: item.bytes) }
        }
    }
}
