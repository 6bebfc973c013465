// A replica's data directory with the log opened but the state not yet loaded. A restarting member can vote and
// acknowledge entries while it loads its state, which may take seconds. The state is loaded first if the member is new,
// is the only one, does not know the others, or cannot read `raft.mark`.
import KVCore
import Raft

package struct ReplicaFolder: Sendable {
    package let directory: DataDirectory
    /// The copy of the member list that is kept outside the state database.
    private let members: MembersFile
    /// The members of a new cluster; used only if the directory is empty.
    private let initial: Configuration
    /// The ID of the cluster to which the state must belong; nil accepts any.
    private let cluster: UInt64?
    /// Whether an empty log may be the result of a lost disk. See `ReplicaDisk(path:)`.
    private let mayHaveLostDisk: Bool
    /// Whether `raft.mark`, which records how far the log was durably saved, cannot be read.
    private let isMarkUnreadable: Bool
    private let logContents: LogStore.Contents
    package let log: LogStore

    /// Opens the directory. The parameters are those of `ReplicaDisk(path:)`.
    package init(
        path: String, initial: Configuration, cluster: UInt64? = nil, mayHaveLostDisk: Bool = false,
        reading: ReadCall? = nil
    ) throws(DiskError) {
        directory = try DataDirectory(path)
        try directory.rejectLegacyLog()
        let read = reading ?? FileReading.systemRead
        let mark = try directory.openMark(read)
        isMarkUnreadable = mark.wasUnreadable
        members = MembersFile(path)
        (log, logContents) = try LogStore.open(try LogFolder(directory.logPath, mark: mark.file, read: read))
        (self.initial, self.cluster, self.mayHaveLostDisk) = (initial, cluster, mayHaveLostDisk)
    }

    /// Returns the data with which the replica starts. Where possible, the state is left to be loaded later.
    package func start() throws(DiskError) -> ReplicaStart {
        guard !isMarkUnreadable, let copy = MembersCopy(members, cluster: cluster),
            var start = try ReplicaStart(log, logContents, copy)
        else { return ReplicaStart(try loadDisk()) }
        start.restored.mayHaveLostItsDisk = directory.mayHaveLostItsDisk
        return start
    }

    /// Loads the state, which takes longer the larger it is. `shouldContinue` is called periodically, and loading is
    /// cancelled when it returns false.
    package func readState(shouldContinue: @escaping @Sendable () -> Bool = { true }) throws(DiskError) -> LoadedState {
        let state = try StateStore.openOrPlaceholder(
            path: directory.statePath, cluster: cluster, members: members, shouldContinue: shouldContinue)
        return try LoadedState(
            state, logContents, initial: initial,
            anew: { () throws(DiskError) in
                try directory.setAsideState()
                return try StateStore(
                    path: directory.statePath, cluster: cluster, members: members, shouldContinue: shouldContinue)
            })
    }

    /// Loads the state and combines it with the log.
    package func loadDisk() throws(DiskError) -> ReplicaDisk {
        let state = try readState()
        if isMarkUnreadable { try recoverFromUnreadableMark(state) }
        // The "newborn" marker file keeps the member from voting until it has caught up, also across restarts.
        if mayHaveLostDisk && logContents.isNew { try directory.createNewbornMarker() }
        return try ReplicaDisk((log, logContents), state, directory: directory)
    }

    /// Handles an unreadable `raft.mark`. The log may have lost entries, so this member is treated like one that lost
    /// its disk, and does not vote until it has caught up. Throws if there is no other voter.
    private func recoverFromUnreadableMark(_ state: LoadedState) throws(DiskError) {
        guard (logContents.configuration ?? state.configuration).allVoters.count != 1 else {
            throw .failed(
                "\(directory.markPath) cannot be read: the log may lack entries, and there is no other member to ask. "
                    + "Bring back a whole copy of this directory, or restore a snapshot "
                    + "(tern snapshot restore FILE --data-dir DIR)")
        }
        try directory.createNewbornMarker()
        try directory.replaceMark()
    }
}

/// The data with which Raft and the state machine of a replica begin.
package struct ReplicaStart: Sendable {
    /// The data from which Raft restarts: term, vote, log entries and the position of the state.
    package var restored: Restored
    /// The state from disk. While the state is not loaded yet, this holds only the members and their addresses.
    package let machine: StateMachine
    /// The loaded state; nil if it is loaded in the background while the replica already takes part in Raft.
    package let state: LoadedState?

    package init(_ disk: ReplicaDisk) {
        (restored, machine, state) = (disk.restored, disk.machine, disk.loadedState)
    }

    /// Starts from the log alone, before the applied index is known. Returns nil if the log is new, the members are
    /// unknown, or no other member could lead meanwhile.
    package init?(_ log: LogStore, _ logContents: LogStore.Contents, _ copy: MembersCopy) throws(DiskError) {
        guard !logContents.isNew, !copy.configuration.voters.isEmpty,
            (logContents.configuration ?? copy.configuration).allVoters.count > 1
        else { return nil }
        var counters = StateCounters()
        counters.applied = logContents.base
        machine = StateMachine(counters, copy.members)
        state = nil
        restored = try log.restored(logContents, applied: logContents.base, configuration: copy.configuration)
    }
}
