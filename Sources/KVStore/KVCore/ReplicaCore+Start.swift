// The startup phase in which a replica has loaded its log but not yet its state. It only votes and acknowledges
// entries. It does not apply, serve, propose or accept a snapshot. If it becomes leader, it refuses proposals until
// Raft has transferred leadership.
import Raft

extension ReplicaCore {
    /// Whether this replica has no state that it could serve, send or build upon.
    var lacksState: Bool { awaitsState || isQuarantined }

    /// Reports that the state has been loaded from disk. `configuration` lists the members at its applied index.
    package mutating func stateRead(_ read: StateMachine, _ configuration: Configuration) {
        guard awaitsState else { return }
        awaitsState = false
        noteVersion(of: read)
        guard versions.fault == nil else { return }
        state = read
        state.window.limit(revisions: limits.windowRevisionsMax, bytes: limits.windowBytesMax)
        toldState = state.appliedIndex
        agreement.isUnseen = state.appliedIndex > .zero
        raft.stateRead(
            SnapshotMetadata(index: state.appliedIndex, term: state.appliedTerm, configuration: configuration))
        // End and restart the leader's term in `duties`, so that log time continues from the loaded state.
        duties.leadershipChanged(leading: nil, logTime: state.logTime, now: now)
        duties.leadershipChanged(leading: raft.isLeader ? raft.term : nil, logTime: state.logTime, now: now)
        output.notices += hub.reset()
        output.hasNewState = true
        output.hasNewMembers = true
        tellWitness()
        grantReads()
    }

    /// Reports that the state on disk is damaged. The replica then fetches a state from the leader.
    package mutating func stateUnreadable() {
        guard awaitsState else { return }
        awaitsState = false
        quarantineAtStart()
    }
}
