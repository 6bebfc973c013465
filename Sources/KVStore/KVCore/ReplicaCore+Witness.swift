// How a witness learns the other members' addresses. Addresses change through commands, which a witness does not store.
// So each member sends the list when it connects or applies a change, and the leader also sends it periodically. The
// witness keeps the list only in memory: a candidate must connect, and so resend it, before it can get a vote.
import Raft

extension ReplicaCore {
    /// A connection to a peer is open: messages reach it from now on.
    package mutating func connected(to peer: PeerID) {
        // It may be a new process that still reads its state; the peer reports when it has applied something.
        if raft.isLeader { raft.peersWithoutState.insert(peer) }
        if peer == raft.configuration.witness { tellWitness() }
    }

    mutating func tellWitness() {
        guard let witness = raft.configuration.witness, witness != id, !raft.settings.isWitness, !awaitsState else {
            return
        }
        output.messages.append(Envelope(to: witness, .directory(state.appliedIndex, members)))
    }

    /// The newest list counts. After a restart the age of the list from a snapshot is unknown, so any other one
    /// replaces it.
    mutating func receiveDirectory(_ members: [Member], as index: LogIndex) {
        guard raft.settings.isWitness, index >= toldMembers?.index ?? .zero,
            members.count <= StateMachine.membersMax, members != toldMembers?.members
        else { return }
        toldMembers = (index, members)
        output.hasNewMembers = true
    }
}
