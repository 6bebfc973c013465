// The result of asking each master once for its report (decision 0127). The verdict, the turn, the history, the
// dashboard, the API's endpoints and the commands all read this value. It is only data.
import API
import Turns

package struct MasterEvidence: Sendable {
    /// The result of a bare connection to the API port. The kernel answers it, however busy the master is.
    package enum Port: Sendable { case open, closed, unreachable }

    package var name: String
    package var host: String
    package var isVoter: Bool
    /// Nil if the master did not answer.
    package var report: MasterReport?
    package var apiPort: Int = 6443
    /// Nil if it was not tried.
    package var port: Port?
    /// A master gives this advice once it has stopped because its leader has another history.
    package var forkRemedy: String?
    /// The difference between this master's clock and the observer's, if it was measured.
    package var clock: ClockDifference?

    package init(name: String, host: String, isVoter: Bool = true, report: MasterReport? = nil, port: Port? = nil) {
        (self.name, self.host, self.isVoter, self.report, self.port) = (name, host, isVoter, report, port)
    }
}

package struct MasterSurvey: Sendable {
    /// The masters that were asked, by name. A development cluster also has hosts that are no members.
    package let asked: [MasterEvidence]
    /// The members of the store, also those without a name or an API. It is empty if no master has answered.
    package let members: [StoreMember]
    /// The members that have an API.
    package var masters: [MasterEvidence]
    /// The verdict that a master gave with its report.
    package var verdict: Verdict?

    /// Without `members`, the list of the leader counts, or else that of any master.
    package init(_ asked: [MasterEvidence], members: [StoreMember]? = nil) {
        self.asked = asked.sorted { $0.name < $1.name }
        let members: [StoreMember] = members ?? Self.spokesman(of: self.asked)?.members ?? []
        self.members = members
        verdict = Self.spokesman(of: self.asked)?.verdict
        masters = self.asked.compactMap { (master: MasterEvidence) -> MasterEvidence? in
            if members.isEmpty { return master }
            // A master that joins again is a learner beside its old ID.
            let own: [StoreMember] = members.filter {
                ($0.name.isEmpty ? $0.host : $0.name) == master.name && !$0.isWitness
            }
            var master: MasterEvidence = master
            master.isVoter = own.contains(where: \.isVoter)
            return own.isEmpty ? nil : master
        }
    }

    package subscript(name: String) -> MasterReport? { masters.first { $0.name == name }?.report }

    package var reports: [MasterReport] { masters.compactMap(\.report) }
    package var term: Int64 { reports.map(\.term).max() ?? 0 }
    /// The leader that the masters name; if they differ, the one with the highest term.
    package var leader: String? { Self.leader(of: asked) }
    /// The report of the leader, or else of any master.
    package var spokesman: MasterReport? { Self.spokesman(of: asked) }

    /// Whether this member answers, or a master that answers hears its store.
    package func isRunning(_ name: String) -> Bool { self[name] != nil || reports.contains { $0.heard.contains(name) } }

    package var quorum: Quorum {
        let witnesses: [Quorum.Voter] = members.filter { $0.isWitness && $0.isVoter }.map {
            var witness = Quorum.Voter(name: $0.name, host: $0.host, isReady: false)
            witness.isWitness = true
            return witness
        }
        let voters: [Quorum.Voter] = masters.filter(\.isVoter).map {
            let isReady: Bool = $0.report.map { $0.isReady && !$0.isLearner } ?? false
            return Quorum.Voter(name: $0.name, host: $0.host, isReady: isReady, peers: $0.report?.heard)
        }
        return Quorum(voters + witnesses)
    }

    private static func leader(of masters: [MasterEvidence]) -> String? {
        masters.compactMap(\.report).filter(\.hasLeader).max { $0.term < $1.term }?.leader
    }

    private static func spokesman(of masters: [MasterEvidence]) -> MasterReport? {
        let leader: String? = leader(of: masters)
        return masters.first { $0.name == leader }?.report ?? masters.lazy.compactMap(\.report).first
    }
}
