// The startup phase in which a replica has loaded its log but not yet its state. It only votes and acknowledges
// entries. It does not apply, serve, propose or accept a snapshot. If it becomes leader, it refuses proposals until
// Raft has transferred leadership.
import Raft

extension ReplicaCore {
    /// Whether this replica has no state that it could serve, send or build upon. A quarantined state is one that was
    /// found damaged or wrong.
    var lacksState: Bool { isLoadingState || isQuarantined }

    /// Reports that the state has been loaded from disk. `configuration` lists the members at its applied index.
    package mutating func stateLoaded(_ loaded: StateMachine, _ configuration: Configuration) {
        guard isLoadingState else { return }
        isLoadingState = false
        // Sets `fault` if the state's format is too new for this binary.
        checkVersion(of: loaded)
        guard versionAgreement.fault == nil else { return }
        state = loaded
        state.window.limit(revisions: limits.windowRevisionsMax, bytes: limits.windowBytesMax)
        indexHandedToDatabase = state.appliedIndex
        // A state from disk is compared with the other members' states, by hash.
        stateAgreement.needsComparison = state.appliedIndex > .zero
        raft.stateLoaded(
            SnapshotMetadata(index: state.appliedIndex, term: state.appliedTerm, configuration: configuration))
        // End and restart the leader's term in `leaderTasks`, so that log time (the replicated clock) continues from
        // the loaded state.
        leaderTasks.leadershipChanged(leading: nil, logTime: state.logTime, now: now)
        updateLogTimeSource()
        output.notices += watchHub.reset()
        output.hasNewState = true
        output.hasNewMembers = true
        sendDirectoryToWitness()
        releaseAppliedReads()
    }

    /// Reports that the state on disk is damaged. The replica then fetches a state from the leader.
    package mutating func stateUnreadable() {
        guard isLoadingState else { return }
        isLoadingState = false
        quarantineAtStart()
    }
}
