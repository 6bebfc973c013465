// Opens a replica's storage at startup: locks the directory, reads the log and the state database, and combines them
// for Raft. A member with a corrupt log does not vote until it has caught up. A corrupt state is fetched from other
// members, or rebuilt if the log still has all entries; voting needs only the log.
import KVCore
import Raft

/// The opened storage of one replica.
package struct ReplicaDisk: Sendable {
    /// Holds the directory's lock; nil in simulations, which use fake files.
    private let directory: DataDirectory?
    package let log: LogStore
    /// The state in memory, its database, and any damage that was found in it.
    package let loadedState: LoadedState
    /// The data from which Raft restarts: term, vote, log entries and the position of the state.
    package private(set) var restored: Restored

    package var state: StateStore { loadedState.store }
    package var machine: StateMachine { loadedState.machine }
    package var stateDamage: String? { loadedState.damage }
    package var isStateDamaged: Bool { loadedState.damage != nil }
    package var isStateRebuilt: Bool { loadedState.isRebuilt }
    package var isNew: Bool { loadedState.isNew }

    /// Removes the marker file of a member that started with an empty disk. Call it once the member has durably caught
    /// up.
    package func removeNewbornMarker() throws(DiskError) { try directory?.removeNewbornMarker() }

    /// Opens a data directory.
    /// - `initial` lists the members of a new cluster. It is used only if the directory is empty.
    /// - `cluster` is the ID of the cluster to which the state must belong.
    /// - `mayHaveLostDisk` means that an empty log may be the result of a lost disk, so the member does not vote until
    ///   it has caught up. It is for witnesses and joining members, without which a leader can be elected.
    /// - `reading` replaces `pread` for the log and its mark.
    package init(
        path: String, initial: Configuration, cluster: UInt64? = nil, mayHaveLostDisk: Bool = false,
        reading: ReadCall? = nil
    ) throws(DiskError) {
        self = try ReplicaFolder(
            path: path, initial: initial, cluster: cluster, mayHaveLostDisk: mayHaveLostDisk, reading: reading
        ).loadDisk()
    }

    /// The startup logic, on real or simulated files. `anew` creates an empty state database in place of an unreadable
    /// file.
    package init(
        _ state: StateStore, initial: Configuration, anew: (() throws(DiskError) -> StateStore)? = nil,
        medium: () throws(DiskError) -> any LogMedium
    ) throws(DiskError) {
        let opened = try LogStore.open(try medium())
        try self.init(opened, try LoadedState(state, opened.found, initial: initial, anew: anew))
    }

    /// Combines a log and a state that were already read.
    package init(
        _ opened: (log: LogStore, found: LogStore.Contents), _ state: LoadedState, directory: DataDirectory? = nil
    ) throws(DiskError) {
        self.directory = directory
        log = opened.log
        loadedState = state
        restored = try log.restored(
            opened.found, applied: state.machine.counters.applied, configuration: state.configuration)
        restored.mayHaveLostItsDisk = directory?.mayHaveLostItsDisk ?? false
    }
}
