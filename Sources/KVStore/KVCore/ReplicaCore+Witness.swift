// How a witness (a member that votes but stores no commands) learns the other members' addresses, which change through
// commands. Each member sends it the list when it connects or applies a change, and the leader also sends it
// periodically. The witness keeps the list only in memory: a candidate must connect, and so resend it, before it can
// get a vote.
import Raft

extension ReplicaCore {
    /// Reports that a connection to a peer has been opened.
    package mutating func connected(to peer: PeerID) {
        raft.connected(to: peer)
        // The peer may have restarted and still be loading its state. Its next state report shows that it is ready.
        if raft.isLeader { raft.peersWithoutState.insert(peer) }
        if peer == raft.configuration.witness { sendDirectoryToWitness() }
    }

    mutating func sendDirectoryToWitness() {
        guard let witness = raft.configuration.witness, witness != id, !raft.settings.isWitness, !isLoadingState else {
            return
        }
        output.messages.append(Envelope(to: witness, .directory(state.appliedIndex, members)))
    }

    /// On a witness: stores the members' addresses, unless it already has a list from a later log index. After a
    /// restart any list is accepted, because the age of the list in the snapshot is unknown.
    mutating func receiveDirectory(_ members: [Member], as index: LogIndex) {
        guard raft.settings.isWitness, index >= (reportedMembers?.index ?? .zero),
            members.count <= StateMachine.membersMax, members != reportedMembers?.members
        else { return }
        reportedMembers = (index, members)
        output.hasNewMembers = true
    }
}
