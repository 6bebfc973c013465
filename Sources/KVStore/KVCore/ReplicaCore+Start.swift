// The startup phase in which a replica has loaded its log but not yet its state. It only votes and acknowledges
// entries. It does not apply, serve, propose or accept a snapshot. If it becomes leader, it refuses proposals until
// Raft has transferred leadership.
import Raft

extension ReplicaCore {
    /// Whether this replica has no state that it could serve, send or build upon.
    var lacksState: Bool { awaitsState || isQuarantined }

    /// The state was read from disk, as of its own applied index; `configuration`: the members at that index.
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
        // Log time continues from that of the state.
        duties.leadershipChanged(leading: nil, logTime: state.logTime, now: now)
        duties.leadershipChanged(leading: raft.isLeader ? raft.term : nil, logTime: state.logTime, now: now)
        output.notices += hub.reset()
        output.hasNewState = true
        output.hasNewMembers = true
        tellWitness()
        grantReads()
    }

    /// The state on disk is damaged: another one is fetched from the leader.
    package mutating func stateUnreadable() {
        guard awaitsState else { return }
        awaitsState = false
        quarantineAtStart()
    }
}
