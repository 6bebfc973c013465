// Decides from which point a replica starts, given its state database and log. Without a usable state it starts at the
// beginning of the log, with the members from `MembersCopy`. Without that copy it knows no members until a leader
// contacts it: it never campaigns, but still votes and acknowledges entries.
import KVCore
import Raft

struct StateStart {
    private(set) var machine = StateMachine()
    private(set) var configuration = Configuration.empty
    /// The damage that makes it necessary to fetch another state, if any.
    private(set) var damage: String?
    /// Whether the state is rebuilt by replaying the log from its first entry. It then replaces the database's
    /// contents.
    private(set) var isRebuilt = false
    /// Whether there is neither a state nor a log.
    private(set) var isNew = false
    private let log: LogStore.Contents

    /// `loaded` is the result of reading the state database, `copy` the member list that is kept outside it, and
    /// `initial` the members of a new cluster. The log's base is the last entry that was compacted away.
    init(
        _ loaded: StateStore.LoadResult, _ copy: MembersCopy?, _ log: LogStore.Contents, _ initial: Configuration
    ) throws(DiskError) {
        self.log = log
        let base = log.base.index
        switch loaded {
        case .empty where log.isNew: (configuration, isNew) = (initial, true)
        case .empty: try startAtLogBase(copy, initial, "state.sqlite is gone, the log begins after \(base)")
        case .unusable(let reason): try startAtLogBase(copy, initial, reason)
        case .intact(let machine, let configuration):
            guard machine.appliedIndex < base else {
                (self.machine, self.configuration) = (machine, configuration)
                return
            }
            let reason = "state.sqlite is applied to \(machine.appliedIndex), the log begins after \(base)"
            try startAtLogBase(copy, initial, reason)
        case .damaged(let reason, let machine, let configuration):
            guard machine.appliedIndex >= base else {
                try startAtLogBase(copy, initial, reason)
                return
            }
            (self.machine, self.configuration, damage) = (machine, configuration, reason)
            try chooseRecovery(configuration, initial, reason)
        }
    }

    /// Starts with an empty state at the log's base, because the database cannot be used. `reason` describes the
    /// damage.
    private mutating func startAtLogBase(
        _ copy: MembersCopy?, _ initial: Configuration, _ reason: String
    ) throws(DiskError) {
        var counters = StateCounters()
        counters.applied = log.base
        machine = StateMachine(counters, copy?.members ?? [])
        (configuration, damage) = (copy?.configuration ?? .empty, reason)
        try chooseRecovery(copy?.configuration, initial, reason)
    }

    /// Decides how to recover from a damaged state. If the log has all entries, the state is rebuilt from it. Otherwise
    /// the state must come from another member, so a single member throws. `storedConfiguration` is the configuration
    /// from the database or from `MembersCopy`, and `reason` describes the damage.
    private mutating func chooseRecovery(
        _ storedConfiguration: Configuration?, _ initial: Configuration, _ reason: String
    ) throws(DiskError) {
        let loggedConfiguration = log.configuration
        let isOnlyVoter = (loggedConfiguration ?? storedConfiguration ?? initial).allVoters.count == 1
        // The replay needs a configuration to start from. `initial` serves only for a single member whose log has no
        // membership change.
        let replayConfiguration = storedConfiguration ?? (isOnlyVoter && loggedConfiguration == nil ? initial : nil)
        if let replayConfiguration, log.base == .zero, !log.entries.isEmpty, !log.hasLostEntries {
            (machine, configuration, damage, isRebuilt) = (StateMachine(), replayConfiguration, nil, true)
        } else if isOnlyVoter {
            throw .damaged(
                "\(reason); no other member has the state: restore a snapshot into a new directory "
                    + "(tern snapshot restore FILE --data-dir DIR), or bring back a whole copy of this one")
        }
    }
}
