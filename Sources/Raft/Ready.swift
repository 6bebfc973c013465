// `Ready`, the batch of work that `RaftCore` hands to its caller (the shell), and `Restored`, the data that the caller
// loads from disk at startup. The core never waits: each completion comes back as an input (`saved`, `applied(to:)`).

/// Work for the shell, which carries it out in this order:
///
/// 1. **messages** may be sent at once, in any order, and may be lost. (The core holds back messages that depend on a
///    save.) For `.installSnapshot` stream the state first; see `Message.Body.installSnapshot`.
/// 2. **save** is started, and a crash may leave it half done. A snapshot's state is installed and synced first, and
///    the log is reset to it; if the log contains the snapshot's last entry, later entries stay. Then the new entries
///    replace the log from their first index on, and the hard state is written. Several saves may be running. They
///    finish in the order of their IDs, and the shell reports each with `saved(_:)` or exits.
/// 3. **committed** is applied in order, across all `Ready`s, after the snapshot of any earlier `Ready` was installed,
///    then reported by `applied(to:)`. A fenced entry (`Entry.isFenced`) and an empty one have no effect.
/// 4. **reads** with an index are served once that index is applied; those without one may be asked again.
/// 5. **leadership** reports a change of leader or role; a leader may act only after its entry `termStart` is applied
///    locally.
///
/// Then the shell calls `takeReady` again, until it returns nil.
package struct Ready: Hashable, Sendable {
    package var messages: [Message] = []
    package var save: Save?
    package var committed: [Entry] = []
    package var reads: [ReadResult] = []
    package var leadership: Leadership?

    package var isEmpty: Bool {
        guard case .none = save, case .none = leadership else { return false }
        return messages.isEmpty && committed.isEmpty && reads.isEmpty
    }
}

/// Data that the shell must make durable and then report with `saved(id)`.
package struct Save: Hashable, Sendable {
    package var id: SaveID
    package var hardState: HardState
    /// The entries that replace the log from the first one's index on. May be empty.
    package var entries: [Entry]
    /// A snapshot that replaces the state and the log up to its last entry. Later entries stay if the log contains that
    /// entry.
    package var snapshot: SnapshotMetadata?

    package init(id: SaveID, hardState: HardState, entries: [Entry], snapshot: SnapshotMetadata? = nil) {
        self.id = id
        self.hardState = hardState
        self.entries = entries
        self.snapshot = snapshot
    }
}

/// The part of a peer's state that must be durable besides its log. `commit` may lag.
package struct HardState: Hashable, Sendable {
    package var term: Term
    package var vote: PeerID?
    package var commit: LogIndex
    package init(term: Term = .zero, vote: PeerID? = nil, commit: LogIndex = .zero) {
        self.term = term
        self.vote = vote
        self.commit = commit
    }
}

/// The answer to `readIndex`.
package struct ReadResult: Hashable, Sendable {
    package var id: ReadID
    /// The index that must be applied before the read is served; nil if leadership changed and the read must be
    /// repeated.
    package var index: LogIndex?
}

/// The leader and this peer's role, as far as this peer knows.
package struct Leadership: Hashable, Sendable {
    package enum Role: UInt8, Sendable { case follower, candidate, leader }
    package var role: Role
    package var term: Term
    package var leader: PeerID?
    /// On a leader: the index of its first entry. Once that is applied, all writes of earlier leaders are visible.
    package var termStart: LogIndex?
}

/// The data that the shell found on disk.
package struct Restored: Hashable, Sendable {
    package var hardState: HardState
    /// The durable state of the state machine: applying continues after its index.
    package var snapshot: SnapshotMetadata
    /// The last compacted entry, which precedes `entries`. It is never later than the snapshot.
    package var base: EntryID
    /// The kept log, in order, from `base.index + 1` on. Entries that a newer snapshot makes obsolete are left out.
    package var entries: [Entry]
    /// Set if the log has lost entries up to this index. The peer neither votes nor campaigns until its commit index
    /// reaches it.
    package var lostThroughIndex: LogIndex?
    /// The disk was empty, and this peer has not caught up since: it may have been a member that lost its disk. It
    /// neither votes nor campaigns until it has committed a recovery index from its leader. False for the first
    /// members of a new cluster, which could not elect a leader otherwise.
    package var mayHaveLostItsDisk: Bool
    /// Any earlier value of `RaftCore.compactedLineage`. It is ignored if it does not lead to `base`.
    package var lineage = Lineage()

    package init(
        hardState: HardState, snapshot: SnapshotMetadata, base: EntryID, entries: [Entry],
        lostThroughIndex: LogIndex? = nil,
        mayHaveLostItsDisk: Bool = false
    ) {
        self.mayHaveLostItsDisk = mayHaveLostItsDisk
        self.hardState = hardState
        self.snapshot = snapshot
        self.base = base
        self.entries = entries
        self.lostThroughIndex = lostThroughIndex
    }

    /// True when the disk holds no term, vote, entry or state.
    package var isBlank: Bool {
        hardState.term == .zero && entries.isEmpty && snapshot.index == .zero && lostThroughIndex == nil
    }

    /// The data for a peer's first start in a new cluster with these members. Pass `.empty` for a peer that will join
    /// an existing cluster.
    package static func fresh(_ configuration: Configuration) -> Restored {
        Restored(
            hardState: HardState(), snapshot: SnapshotMetadata(index: .zero, term: .zero, configuration: configuration),
            base: .zero, entries: [])
    }
}

/// Why a proposal was not appended.
/// The payload of `notLeader`, here and in the refusals below, is the leader if this peer knows it.
package enum ProposeRefusal: Error, Hashable, Sendable {
    case notLeader(PeerID?)
    /// Leadership is being handed over.
    case transferring
    /// The uncommitted entries would exceed `uncommittedBytesMax`.
    case overloaded
    case tooLarge(bytes: Int)
}

/// The position of appended proposals in the log.
package struct Appended: Hashable, Sendable {
    package var term: Term
    package var first: LogIndex
    package var last: LogIndex
}

/// The reason why a read was not accepted.
package enum ReadRefusal: Error, Hashable, Sendable { case noLeader, overloaded }

/// The reason why a membership change was not accepted.
package enum ConfigurationRefusal: Error, Hashable, Sendable {
    case notLeader(PeerID?)
    /// Another change is not finished, or the leader has not committed in its term yet.
    case changeInProgress
    /// A new voter must be a learner that has caught up.
    case notCaughtUp(PeerID)
    /// The ID belonged to a former member; a new peer needs a new ID.
    case usedID(PeerID)
    /// The change breaks a rule for witnesses: there is at most one, at least two voters have data, and no existing
    /// member becomes a witness or stops being one.
    case witnessMisplaced
    case tooManyPeers
    case noVoters
    case unchanged
}

/// Why leadership was not handed over.
package enum TransferRefusal: Error, Hashable, Sendable {
    case notLeader(PeerID?)
    /// There is no other reachable voter to transfer to.
    case noTarget
}
