// A member sends only on connections that it has dialled. If the leader was added or has moved while the member was
// away, the leader's address is in entries that the member gets only after it has answered. So each connection begins
// with the sender's directory.
import KVCore
import Raft

/// The addresses that peers have given for themselves. Each counts until this member has applied as much as that peer.
struct ReportedAddresses {
    private var reports: [PeerID: (member: Member, index: LogIndex)] = [:]

    var isEmpty: Bool { reports.isEmpty }

    mutating func record(_ directory: [Member], at index: LogIndex, from peer: PeerID) {
        reports[peer] = nil
        guard reports.count < StateMachine.membersMax, let own = directory.first(where: { $0.id == peer }) else {
            return
        }
        reports[peer] = (own, index)
    }

    /// The members to dial. `known` is this member's directory at the index `applied`.
    mutating func completing(_ known: [Member], at applied: LogIndex, removed: [PeerID]) -> [Member] {
        reports = reports.filter { $0.value.index > applied && !removed.contains($0.key) }
        return known.filter { reports[$0.id] == nil } + reports.values.map(\.member)
    }
}

extension ReplicaLoop {
    /// The core informs a witness itself.
    func sendDirectory(to peer: PeerID) {
        guard !configuration.raft.isWitness, peer != core.raft.configuration.witness, !core.isLoadingState else {
            return
        }
        transport?.sendIfConnected(Envelope(to: peer, .directory(core.state.appliedIndex, core.members)))
    }

    /// A witness applies nothing, and keeps the whole directory in its core.
    func learnAddress(of peer: PeerID, _ directory: [Member], at index: LogIndex) {
        guard !configuration.raft.isWitness, !core.raft.isLeader else { return }
        reportedAddresses.record(directory, at: index, from: peer)
        updateLinks()
    }

    func updateLinks() {
        let removed: [PeerID] = core.raft.configuration.former
        transport?.update(reportedAddresses.completing(core.members, at: core.state.appliedIndex, removed: removed))
    }
}
