// Loads a replica's state at startup: reads it, verifies its checksums, and rebuilds a corrupt state if the log still
// has all entries. It uses only a copy of the log's contents from startup, so the log can be written meanwhile.
import KVCore
import Raft

package struct LoadedState: Sendable {
    /// The state database on disk.
    package let store: StateStore
    /// The state in memory.
    package let machine: StateMachine
    /// The Raft configuration at the state's applied index.
    package let configuration: Configuration
    /// The reason why the state is damaged; nil if it is usable. A damaged state must be replaced from another member
    /// before anything is served.
    package let damage: String?
    /// Whether the state was damaged and is being rebuilt by replaying the complete log.
    package let isRebuilt: Bool
    /// Whether the directory held neither a state nor a log.
    package let isNew: Bool

    /// `log` is the log as it was when opened. `initial` lists the members of a new cluster. `anew` creates an empty
    /// state database in place of an unreadable file.
    package init(
        _ opened: StateStore, _ log: LogStore.Contents, initial: Configuration,
        anew recreateStore: (() throws(DiskError) -> StateStore)? = nil
    ) throws(DiskError) {
        var store = opened, loaded = try store.load()
        if let recreateStore, let reason = store.unreadableReason {
            // This call only checks: it throws if the member cannot get its state elsewhere. The file is then left in
            // place, because the next start may be able to read it.
            _ = try StateStart(loaded, store.copiedMembers(), log, initial)
            store = try recreateStore()
            store.requireRebuild(reason)
            loaded = try store.load()
        }
        // `StateStart` chooses the state to begin with. `copiedMembers` is the member list kept outside the database.
        let start = try StateStart(loaded, store.copiedMembers(), log, initial)
        self.store = store
        (machine, configuration) = (start.machine, start.configuration)
        (damage, isRebuilt, isNew) = (start.damage, start.isRebuilt, start.isNew)
        // Store the members of a new cluster before the log gets its first entry.
        if isNew { try store.create(initial) }
        // `requireRebuild` makes the next `install` overwrite the whole database file.
        if let damage { store.requireRebuild(damage) }
        if isRebuilt {
            store.requireRebuild("rebuilt from the log")
            try store.install(machine, configuration)
        }
        let applied = machine.counters.applied
        // If the log lacks the state's last entry, it will be reset to begin after this state. The state is synced
        // first, because the log could not restore it after a power cut.
        if log.term(at: applied.index) != applied.term { _ = try store.checkpoint() }
    }
}
