// The replicated state machine: keys, leases and sessions, changed only by applying entries in log order. `apply` is
// deterministic: it uses no clock, randomness or dictionary order. An invalid command has a refusal as its outcome. No
// entry may cause a trap, or every member would crash on it at every start.
import Raft

/// The result of applying one entry.
package struct Applied: Hashable, Sendable {
    package var index: LogIndex
    /// The ID of the entry's proposal; nil for an entry without one.
    package var id: ProposalID?
    package var outcome: Outcome
    /// The changes that the entry made; empty if it changed no key.
    package var events: [KVEvent]
}

/// The store as a value.
package struct StateMachine: Sendable {
    /// The limit on the comparisons and operations of one transaction, including nested ones.
    package static let operationsMax = 4096

    package internal(set) var tree = OrderedTree()
    package internal(set) var revision = Revision(1)
    package internal(set) var compactRevision = Revision.zero
    /// The entry format version that the cluster uses. Every member has reported that it supports this version.
    package internal(set) var clusterVersion = EntryFormat.oldest
    /// The replicated clock, in milliseconds.
    package internal(set) var logTime: Int64 = 0
    package internal(set) var leases = LeaseTable()
    /// The outcomes of recent proposals by proposer, so that a resent proposal is executed only once.
    package internal(set) var sessions = SessionTable()
    package internal(set) var members: [PeerID: Member] = [:]
    /// The users and roles; nil if the store never had any.
    package internal(set) var auth: AuthRecord?
    /// The most recent changes, for watches and for reads at past revisions.
    package internal(set) var window = EventWindow(floor: Revision(1))
    package internal(set) var historySizes: HistorySizes = HistorySizes()
    package internal(set) var appliedIndex = LogIndex.zero
    package internal(set) var appliedTerm = Term.zero
    /// The size of all keys and values, including overhead.
    package internal(set) var stateBytes = 0
    /// The sum of the hashes of all records, updated incrementally.
    var recordsHash: UInt64 = 0
    /// The hash of all members.
    var membersHash: UInt64 = 0
    /// The changes that the state database lacks.
    var unsaved = StateChanges()
    /// The size of the events in `unsaved`.
    package internal(set) var unsavedBytes = 0

    package init() {}

    package var view: KVView {
        var view = KVView(revision: revision, compactRevision: compactRevision, tree: tree)
        view.allowsCompressedValues = clusterVersion >= EntryFormat.compressedValues
        view.allowsEncryptedValues = clusterVersion >= EntryFormat.encryptedValues
        view.allowsAuth = clusterVersion >= EntryFormat.auth
        view.auth = auth
        return view
    }

    /// Applies the next entry of the log. Its index must follow the applied index.
    package mutating func apply(_ entry: Entry) -> Applied {
        apply(DecodedEntry(entry))
    }

    mutating func apply(_ decoded: DecodedEntry) -> Applied {
        let entry = decoded.entry
        precondition(entry.index == appliedIndex.next, "applied \(appliedIndex), given \(entry.index)")
        appliedIndex = entry.index
        appliedTerm = entry.term
        if let time = decoded.logTime { logTime = max(logTime, time) }
        switch decoded.content {
        case .noCommand: return Applied(index: entry.index, id: nil, outcome: .done(revision), events: [])
        case .refused(let refusal):
            return Applied(index: entry.index, id: nil, outcome: .refused(refusal), events: [])
        case .proposal(let proposal): return apply(proposal, of: entry)
        }
    }

    private mutating func apply(_ proposal: ClientProposal, of entry: Entry) -> Applied {
        // A fence is the term in which the command had to be appended. `isFenced` means that the term was another.
        if entry.isFenced { return Applied(index: entry.index, id: proposal.id, outcome: .fenced, events: []) }
        // The leader's own tasks always carry a fence.
        if case .expireSessions = proposal.command, entry.fence != nil {
            return expireWithoutSession(proposal, at: entry.index)
        }
        return execute(proposal, at: entry.index)
    }

    /// Executes each (client, serial) once. A duplicate gets its outcome from the session.
    private mutating func execute(_ proposal: ClientProposal, at index: LogIndex) -> Applied {
        let id = proposal.id
        if case .openSession = proposal.command {
            return Applied(index: index, id: id, outcome: openSession(id.client), events: [])
        }
        if let priorOutcome = sessions.priorOutcome(id) {
            return Applied(index: index, id: id, outcome: priorOutcome, events: [])
        }
        var change = Change(at: revision.next)
        let outcome = perform(proposal.command, &change, seed: index)
        publish(change)
        let now = logTime
        sessions.update(id.client) { session in
            session.lastUsed = now
            session.remember(id.serial, outcome)
            session.settle(below: min(id.settledBelow, id.serial))
        }
        return Applied(index: index, id: id, outcome: outcome, events: change.events)
    }

    /// `seed` is the index of the entry, from which all members derive the same ID for a new lease.
    private mutating func perform(_ command: Command, _ change: inout Change, seed: LogIndex) -> Outcome {
        switch command {
        // While users and roles are enforced, a transaction must name the version of them that permitted it.
        case .txn(let txn): return auth?.isEnforced == true ? .refused(.authChanged) : transact(txn, &change)
        case .authorizedTxn(let txn, let version):
            return auth?.version == version ? transact(txn, &change) : .refused(.authChanged)
        case .setAuth(let record): return set(record)
        case .compact(let target): return compact(to: target)
        case .grantLease(let lease, let ttl): return grant(lease, ttl, seed: seed.rawValue)
        case .revokeLease(let lease): return revoke(lease, &change)
        case .keepAlive(let ids): return keepAlive(ids)
        case .expireLeases(let ids): return expire(ids, &change)
        case .openSession, .tick: return .done(revision)
        case .setMember(let member): return set(member)
        case .removeMember(let id): return removeMember(id)
        case .raiseVersion(let version):
            clusterVersion = max(clusterVersion, version)
            return .done(revision)
        case .expireSessions(let clients, let idle): return expire(clients, idle: idle)
        }
    }

    /// Makes the change the next revision, unless it has no events.
    private mutating func publish(_ change: Change) {
        guard !change.events.isEmpty else { return }
        revision = change.revision
        let item = RevisionEvents(revision: revision, events: change.events)
        let bytes = item.bytes
        window.append(item, bytes: bytes)
        historySizes.add(revision, bytes: bytes)
        unsaved.events.append(item)
        unsavedBytes += bytes
    }

    private mutating func compact(to target: Revision) -> Outcome {
        guard target > compactRevision else { return .refused(.compacted(compactRevision)) }
        guard target <= revision else { return .refused(.future(revision)) }
        compactRevision = target
        historySizes.compact(to: target)
        // As in etcd, a watch may still start at `target`, so its events stay.
        window.drop(through: Revision(target.rawValue - 1))
        return .done(revision)
    }
}

// MARK: Sessions

extension StateMachine {
    private mutating func openSession(_ client: ClientID) -> Outcome {
        if sessions[client] != nil { return .done(revision) }
        guard !sessions.isFull else { return .refused(.tooManySessions) }
        sessions.set(Session(client: client, lastUsed: logTime))
        return .done(revision)
    }

    /// Executes a leader's expiry command without a session. It is idempotent, and must work when the session table is
    /// full.
    private mutating func expireWithoutSession(_ proposal: ClientProposal, at index: LogIndex) -> Applied {
        var change = Change(at: revision.next)
        let outcome = perform(proposal.command, &change, seed: index)
        return Applied(index: index, id: proposal.id, outcome: outcome, events: [])
    }

    private mutating func expire(_ clients: [ClientID], idle: Int64) -> Outcome {
        for client in clients {
            guard let session = sessions[client], session.lastUsed &+ max(0, idle) < logTime else { continue }
            sessions.remove(client)
        }
        return .done(revision)
    }
}

// MARK: Records

/// The changes that one command makes, all at one revision.
struct Change {
    var revision: Revision
    var events: [KVEvent] = []
    init(at revision: Revision) { self.revision = revision }
}

extension StateMachine {
    /// Stores a record and returns the previous one. `carryOver` copies the fields that carry over from the old record.
    mutating func put(
        _ newRecord: KeyValue, _ change: inout Change, _ carryOver: (inout KeyValue, KeyValue) -> Void
    ) -> KeyValue? {
        var record = newRecord
        let previous = tree.put(&record, carryOver)
        account(added: record, removed: previous)
        if let previous { leases.detach(previous.key, from: previous.lease) }
        leases.attach(record.key, to: record.lease)
        change.events.append(KVEvent(kind: .put, current: record, previous: previous))
        return previous
    }

    mutating func remove(_ key: Key, _ change: inout Change) -> KeyValue? {
        guard let previous = tree.remove(key) else { return nil }
        account(added: nil, removed: previous)
        leases.detach(key, from: previous.lease)
        let tombstone = KeyValue(
            key: key, value: [], createRevision: .zero, modRevision: change.revision, version: 0)
        change.events.append(KVEvent(kind: .delete, current: tombstone, previous: previous))
        return previous
    }

    /// Updates `stateBytes` and `recordsHash` for an added and a removed record.
    mutating func account(added: KeyValue?, removed: KeyValue?) {
        if let added {
            stateBytes += added.bytes
            recordsHash &+= added.hash64
        }
        if let removed {
            stateBytes -= removed.bytes
            recordsHash &-= removed.hash64
        }
    }
}
