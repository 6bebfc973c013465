// A member sends only on connections that it has dialled. If the leader was added or has moved while the member was
// away, the leader's address is in entries that the member gets only after it has answered. So each connection begins
// with the sender's directory.
import KVCore
import Raft

/// The addresses that peers have given for themselves. Each counts until this member has applied as much as that peer.
struct ReportedAddresses {
    private var reports: [PeerID: (member: Member, index: LogIndex)] = [:]

    mutating func record(_ directory: [Member], at index: LogIndex, from peer: PeerID) {
        reports[peer] = nil
        guard reports.count < StateMachine.membersMax, let own = directory.first(where: { $0.id == peer }) else {
            return
        }
        reports[peer] = (own, index)
    }

    /// The members to dial. `known` is this member's directory at the index `applied`.
    mutating func completing(_ known: [Member], at applied: LogIndex) -> [Member] {
        reports = reports.filter { $0.value.index > applied }
        return known.filter { reports[$0.id] == nil } + reports.values.map(\.member)
    }
}
