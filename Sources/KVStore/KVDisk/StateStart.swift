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
    private(set) var isRemade = false
    private(set) var isNew = false
    private let log: LogStore.Found

    init(
        _ loaded: StateStore.Found, _ copy: MembersCopy?, _ log: LogStore.Found, _ initial: Configuration
    ) throws(DiskError) {
        self.log = log
        let base = log.base.index
        switch loaded {
        case .nothing where log.isNew: (configuration, isNew) = (initial, true)
        case .nothing: try beginAtLog(copy, initial, "state.sqlite is gone, the log begins after \(base)")
        case .unknown(let text): try beginAtLog(copy, initial, text)
        case .whole(let machine, let configuration):
            guard machine.appliedIndex < base else {
                (self.machine, self.configuration) = (machine, configuration)
                return
            }
            let text = "state.sqlite is applied to \(machine.appliedIndex), the log begins after \(base)"
            try beginAtLog(copy, initial, text)
        case .damaged(let text, let machine, let configuration):
            guard machine.appliedIndex >= base else {
                try beginAtLog(copy, initial, text)
                return
            }
            (self.machine, self.configuration, damage) = (machine, configuration, text)
            try settle(configuration, initial, text)
        }
    }

    /// Starts with an empty state at the log's base, because the database cannot be used. `text` describes the damage.
    private mutating func beginAtLog(
        _ copy: MembersCopy?, _ initial: Configuration, _ text: String
    ) throws(DiskError) {
        var counters = StateCounters()
        counters.applied = log.base
        machine = StateMachine(counters, copy?.members ?? [])
        (configuration, damage) = (copy?.configuration ?? .empty, text)
        try settle(copy?.configuration, initial, text)
    }

    /// Decides how to recover from a damaged state. If the log has all entries, the state is rebuilt from it. Otherwise
    /// the state must come from another member, so a single member throws. `told` is the configuration from the
    /// database or from `MembersCopy`, and `text` describes the damage.
    private mutating func settle(
        _ told: Configuration?, _ initial: Configuration, _ text: String
    ) throws(DiskError) {
        let logged = log.configuration
        let isAlone = (logged ?? told ?? initial).allVoters.count == 1
        let first = told ?? (isAlone && logged == nil ? initial : nil)
        if let first, log.base == .zero, !log.entries.isEmpty, !log.isOwing {
            (machine, configuration, damage, isRemade) = (StateMachine(), first, nil, true)
        } else if isAlone {
            throw .damaged(
                "\(text); no other member has the state: restore a snapshot into a new directory "
                    + "(tern snapshot restore FILE --data-dir DIR), or bring back a whole copy of this one")
        }
    }
}
