// Creates a new cluster from old data: from a snapshot file, or from one surviving member. The new cluster has a
// different ID, so members of the old one cannot connect to it. It starts without history, at a revision that no client
// has seen, so every watcher must list again.
import Glibc
import KVCore
import KVDisk
import Raft

/// The data with which a new cluster begins.
package struct NewStore: Sendable {
    /// The keys with their values.
    package var records: OrderedTree
    package var leases: [Lease]
    package var revision: Revision
    /// The users and roles, if there are any.
    package var auth: AuthRecord?

    package init(records: OrderedTree, leases: [Lease], revision: Revision, auth: AuthRecord? = nil) {
        self.auth = auth
        self.records = records
        self.leases = leases
        self.revision = revision
    }

    /// Creates the data directory of the member `me`. All members' directories must be created from the same
    /// `NewStore`. A witness's directory gets no keys. `supersedes` lists the IDs of the clusters that the new cluster
    /// replaces. Throws if the directory already has data.
    package func write(
        to directory: String, members: [Member], me: PeerID, cluster: UInt64, witness: PeerID? = nil,
        supersedes: [UInt64] = []
    ) throws {
        guard members.contains(where: { $0.id == me }) else {
            throw ConfigurationError("the new cluster's members do not include this one")
        }
        guard access(directory + "/state.sqlite", F_OK) != 0 else {
            throw ConfigurationError("\(directory) has data already")
        }
        var counters = StateCounters()
        // The state acts as a snapshot at index 1, so the new log begins after it.
        counters.applied = EntryID(index: LogIndex(1), term: Term(1))
        counters.revision = revision
        counters.compactRevision = revision
        counters.auth = auth
        // Users and roles need this version of the entry format.
        if auth != nil { counters.clusterVersion = EntryFormat.auth }
        let isWitness = witness == me
        let configuration = Configuration(voters: members.map(\.id), witness: witness)
        guard witness == nil || configuration.dataVoters.count >= Configuration.dataVotersMin else {
            throw ConfigurationError("a witness needs at least two members with data beside it")
        }
        let machine = StateMachine(
            counters: counters, records: records, leases: leases, sessions: [], members: members, history: [])
        // Makes the directory if necessary.
        _ = try DataDirectory(directory)
        let identity = StoreIdentity(cluster: cluster, member: me, isWitness: isWitness, supersedes: supersedes)
        try identity.write(to: directory) {
            try ReplicaDisk.create(
                directory, isWitness ? machine.withoutKeys : machine, configuration, cluster: cluster)
        }
    }
}

/// The data directory of a stopped member, with all entries of its log applied.
package struct StoppedStore: Sendable {
    package let machine: StateMachine
    package let configuration: Configuration
    /// The contents of the `identity` file; nil if the directory has none.
    package let identity: StoreIdentity?
    /// Entries of the log that were not known to be committed.
    package let uncommitted: UInt64
    /// Whether the log has lost entries: it ends before the position recorded in `raft.mark`.
    package let isDamaged: Bool
    /// The IDs of its cluster and of those that it replaced, as far as known.
    package var clusters: [UInt64] {
        (identity?.supersedes ?? []) + [identity?.cluster ?? disk.state.copiedMembers()?.cluster].compactMap { $0 }
    }
    /// Whether this is the store of a witness, which has no keys to recover.
    package var isWitness: Bool { identity?.isWitness ?? false }
    /// The highest revision that may be restored. It leaves enough room for later ones.
    private static let revisionMax: Int64 = 1 << 62
    private let disk: ReplicaDisk

    package init(_ directory: String) throws {
        guard access(directory + "/state.sqlite", F_OK) == 0 else {
            throw ConfigurationError("\(directory) is no data directory")
        }
        identity = try StoreIdentity(directory)
        let disk = try ReplicaDisk(path: directory, initial: .empty, cluster: identity?.cluster)
        guard !disk.isStateDamaged else {
            throw ConfigurationError(
                "the keys in \(directory) do not match their checksums: use another member's data, or a snapshot")
        }
        var machine = disk.machine
        var configuration = disk.restored.snapshot.configuration
        for entry in disk.restored.entries where entry.index > machine.appliedIndex {
            guard EntryFormat.version(of: entry) ?? 0 <= EntryFormat.newest else {
                throw ConfigurationError("entry \(entry.index) is of a newer version than this program understands")
            }
            _ = machine.apply(entry)
            if entry.kind == .configuration { configuration = Configuration(decoding: entry.data) ?? configuration }
        }
        uncommitted = machine.appliedIndex.distance(after: disk.restored.hardState.commit)
        isDamaged = disk.restored.lostThroughIndex != nil
        self.disk = disk
        self.machine = machine
        self.configuration = configuration
    }

    /// An export of the stored state, in the same form as a running member's.
    package func export() -> StoreExport {
        StoreExport(
            snapshot: machine.snapshot, leases: machine.leases.sorted, members: machine.sortedMembers,
            learners: Set(configuration.learners), applied: machine.counters.applied, cluster: identity?.cluster ?? 0,
            store: disk.state, recentTimes: [])
    }

    /// Returns this member's data as the initial data of a new cluster, with the revision raised by `bump`. Leases get
    /// their full TTL again. Throws if `bump` is negative or too large.
    package func begin(after bump: Int64) throws(ConfigurationError) -> NewStore {
        let (revision, isTooLarge) = machine.revision.rawValue.addingReportingOverflow(bump)
        guard bump >= 0, !isTooLarge, revision < Self.revisionMax else {
            throw ConfigurationError("the revision cannot be raised by \(bump)")
        }
        var records = OrderedTree()
        machine.view.forEach(.all) { record in
            records.put(record)
            return true
        }
        // Deadlines count in the cluster's replicated clock, which starts at 0 in the new cluster.
        let leases = machine.leases.sorted.map { lease in
            Lease(id: lease.id, ttlMilliseconds: lease.ttlMilliseconds, deadline: lease.ttlMilliseconds)
        }
        return NewStore(records: records, leases: leases, revision: Revision(revision), auth: machine.auth)
    }
}
