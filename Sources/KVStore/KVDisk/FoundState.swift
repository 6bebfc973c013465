// Loads a replica's state at startup: reads it, verifies its checksums, and rebuilds a corrupt state if the log still
// has all entries. It uses only a snapshot of the log from when that was opened, so the log can be written meanwhile.
import KVCore
import Raft

package struct FoundState: Sendable {
    package let store: StateStore
    package let machine: StateMachine
    /// The members at its applied index.
    package let configuration: Configuration
    /// Why the state counts as damaged: another one must be fetched before anything is served.
    package let damage: String?
    /// The state was damaged, and the log had all entries to rebuild it.
    package let isRemade: Bool
    /// The directory held neither state nor log.
    package let isNew: Bool

    /// `log` is the log as it was when opened. `initial` lists the members of a new cluster. `anew` creates an empty
    /// state database in place of an unreadable file.
    package init(
        _ opened: StateStore, _ log: LogStore.Found, initial: Configuration,
        anew: (() throws(DiskError) -> StateStore)? = nil
    ) throws(DiskError) {
        var store = opened, loaded = try store.load()
        if let anew, let reason = store.unreadable {
            // Throws for a member that cannot get its state elsewhere, before the file is moved: the next start may be
            // able to read it.
            _ = try StateStart(loaded, store.copiedMembers(), log, initial)
            store = try anew()
            store.requireRebuild(reason)
            loaded = try store.load()
        }
        let start = try StateStart(loaded, store.copiedMembers(), log, initial)
        self.store = store
        (machine, configuration) = (start.machine, start.configuration)
        (damage, isRemade, isNew) = (start.damage, start.isRemade, start.isNew)
        // A new store has its members in the state before the log has any entry.
        if isNew { try store.create(initial) }
        if let damage { store.requireRebuild(damage) }
        if isRemade {
            store.requireRebuild("made anew")
            try store.install(machine, configuration)
        }
        let applied = machine.counters.applied
        // The log will begin after this state, so a power cut must not undo the state.
        if log.term(at: applied.index) != applied.term { _ = try store.checkpoint() }
    }
}
