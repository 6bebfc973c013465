// A Raft log entry. Its payload is opaque to Raft, except for configuration entries.

/// The log entry at `index`, created by the leader of `term`.
package struct Entry: Hashable, Sendable {
    package enum Kind: UInt8, Sendable {
        /// A command for the state machine.
        case normal
        /// An encoded `Configuration`, in force from the moment it is appended.
        case configuration
        /// The first entry of a new leader, with the `Lineage` of its log. Applying it has no effect.
        case empty
        /// A command without its bytes, as stored by a witness (a member that votes but keeps no data). No other peer
        /// may receive one.
        case stripped
    }
    package var term: Term
    package var index: LogIndex
    package var kind: Kind
    package var data: [UInt8]
    /// The term in which the command must be appended to take effect; nil for an unconditional entry. A leader sets it
    /// to its own term, so that its late commands do nothing once it is deposed. See `isFenced`.
    package var fence: Term?

    package init(term: Term, index: LogIndex, kind: Kind = .normal, data: [UInt8] = [], fence: Term? = nil) {
        self.term = term
        self.index = index
        self.kind = kind
        self.data = data
        self.fence = fence
    }

    /// True when the proposer's term had ended before this entry was appended: it must have no effect. Every peer
    /// decides this in the same way when it applies the entry.
    package var isFenced: Bool {
        guard let fence else { return false }
        return fence != term
    }

    /// The entry as a witness stores it: a command loses its bytes, and other kinds of entries stay complete.
    package var stripped: Entry { kind == .normal ? Entry(term: term, index: index, kind: .stripped) : self }

    /// The size that counts against limits: the data plus a fixed overhead.
    package var cost: Int { data.count + Entry.overheadBytes }
    package static let overheadBytes = 32
}

/// A command that the caller asks the leader to append. `data` and `fence` become those of the `Entry`.
package struct Proposal: Hashable, Sendable {
    package var data: [UInt8]
    package var fence: Term?
    package init(_ data: [UInt8], fence: Term? = nil) {
        self.data = data
        self.fence = fence
    }
}

/// Identifies an entry. No two logs hold different entries with the same ID (Log Matching, Raft §5.3).
package struct EntryID: Hashable, Sendable {
    package var index: LogIndex
    package var term: Term
    package init(index: LogIndex, term: Term) {
        self.index = index
        self.term = term
    }
    package static let zero = EntryID(index: .zero, term: .zero)
}
