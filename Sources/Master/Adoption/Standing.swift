// On the way back, every machine stops its master and tells the others where its log ends. The longest log has each
// acknowledged write, by the rule of Raft's elections, so no master has to run. No I/O.
import API
import Turns

/// A machine reports this about its stopped master. The master stays stopped while others may rely on the report.
package enum Standing: Hashable, Sendable {
    /// The last entry of its log.
    case log(term: UInt64, index: UInt64)
    case noStore
    case damaged
    /// It wants to start its master again, and will convert nothing.
    case withdrawn

    package init?(_ text: String) {
        let numbers: [UInt64] = text.split(byte: " ").dropFirst().compactMap { UInt64($0) }
        let log: [Standing] = numbers.count == 2 ? [.log(term: numbers[0], index: numbers[1])] : []
        guard let found = (log + [.noStore, .damaged, .withdrawn]).first(where: { $0.text == text }) else { return nil }
        self = found
    }

    package var text: String {
        switch self {
        case .log(let term, let index): "log \(term) \(index)"
        case .noStore: "no-store"
        case .damaged: "damaged"
        case .withdrawn: "withdrawn"
        }
    }
}

/// One machine's view of the others. Machines are named by their addresses.
package struct Tally: Sendable {
    package enum Outcome: Hashable, Sendable {
        case waits(for: [String])
        /// This machine converts its store. If it is not complete, only lost machines may have the last writes.
        case converts(isComplete: Bool)
        /// Another machine converts its store.
        case follows
        /// Only lost machines have ever had a master, so etcd's old data is the newest that is left.
        case keepsEtcd
        case isUndone(by: String)
        /// Too many stores are damaged or missing to know the last writes.
        case lacksLogs(of: [String])
        /// That machine has the store of another cluster, as after a restore, so the logs cannot be compared.
        case meetsOtherCluster(on: String)
    }

    package let own: String
    package let standing: Standing
    /// The voters in this machine's log; without a log, all adopted machines.
    package let voters: [String]
    /// The machines that the operator has declared lost.
    package let lost: Set<String>
    /// The ID of the cluster to which this machine's log belongs.
    package var cluster: UInt64?

    /// Whether all voters are lost. The masters that had only begun to join then choose among themselves.
    private let isOrphan: Bool

    package init(own: String, standing: Standing, voters: [String], adopted: [String], lost: Set<String>) {
        isOrphan = lost.subtracting([own]).isSuperset(of: voters)
        (self.own, self.standing, self.lost) = (own, standing, lost.subtracting([own]))
        self.voters = isOrphan ? adopted : voters
    }

    /// The machines whose word this one needs.
    package var others: [String] { voters.filter { $0 != own && !lost.contains($0) } }

    /// `clusters` has the ID of each other machine's log.
    package func outcome(_ heard: [String: Standing], clusters: [String: UInt64] = [:]) -> Outcome {
        if let cluster, let other = others.first(where: { clusters[$0] ?? cluster != cluster }) {
            return .meetsOtherCluster(on: other)
        }
        if let other = others.first(where: { heard[$0] == .withdrawn }) { return .isUndone(by: other) }
        let silent: [String] = others.filter { heard[$0] == nil }
        guard silent.isEmpty else { return .waits(for: silent) }
        let all: [(machine: String, standing: Standing?)] = others.map { ($0, heard[$0]) } + [(own, standing)]
        if !lost.isEmpty, all.allSatisfy({ $0.standing == .noStore }) { return .keepsEtcd }
        let logs: [(term: UInt64, index: UInt64, machine: String)] = all.compactMap {
            if case .log(let term, let index) = $0.standing { (term, index, $0.machine) } else { nil }
        }
        let missing: [String] = voters.filter { voter in !logs.contains { $0.machine == voter } }
        guard let longest = logs.max(by: { ($0.term, $0.index, $1.machine) < ($1.term, $1.index, $0.machine) }) else {
            return .lacksLogs(of: missing)
        }
        // The voters do not ask a learner, so it must not act on its own log.
        guard longest.machine == own, voters.contains(own) else { return .follows }
        if isOrphan { return .converts(isComplete: false) }
        if !Quorum.isMet(by: missing.count, of: voters.count) { return .converts(isComplete: true) }
        return lost.isSuperset(of: missing) ? .converts(isComplete: false) : .lacksLogs(of: missing)
    }
}
