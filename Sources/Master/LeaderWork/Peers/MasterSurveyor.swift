// The one place where a master asks the others for their reports (decision 0127). Each caller names the age that it
// accepts, so most callers use the answers that the verdict's round has just got.
import API
import Health
import KVReplica
import NIOCore
import Synchronization

package final class MasterSurveyor: Sendable {
    /// Masters ask each other with this parameter, which keeps the surveys out of the audit log.
    package static let roundParameter: String = "round"
    /// For callers that must not take a busy master for a silent one.
    package static let patience: TimeAmount = .milliseconds(2500)

    private struct State {
        var last: (began: ContinuousClock.Instant, answers: [String: MasterReport])?
        var ownStatus: @Sendable () -> JSON? = { .none }
    }

    package let peers: MasterPeers
    private let replica: Replica
    private let state: Mutex<State> = Mutex(State())

    package init(_ replica: Replica, _ peers: MasterPeers) { (self.replica, self.peers) = (replica, peers) }

    /// `status` returns this master's own answer. The master's service makes it, and exists only after the surveyor.
    package func follow(own status: @escaping @Sendable () -> JSON?) { state.withLock { $0.ownStatus = status } }

    package var own: MasterReport? { state.withLock { $0.ownStatus }().flatMap(MasterReport.init) }

    /// A survey that began at most `age` before this call. With the age zero, it begins after the call.
    package func survey(age: Duration, timeout: TimeAmount = MasterPeers.timeout) async -> MasterSurvey {
        survey(of: await answers(age: age, timeout: timeout))
    }

    /// The reports of the other masters that answer, by name.
    package func answers(age: Duration, timeout: TimeAmount = MasterPeers.timeout) async -> [String: MasterReport] {
        let began: ContinuousClock.Instant = .now
        if let last = state.withLock({ $0.last }), age > .zero, began - last.began <= age { return last.answers }
        // Another master may have taken over an address.
        let answers: [String: MasterReport] =
            await peers.query("\(MasterReport.path)?\(Self.roundParameter)=1", timeout: timeout)
            .compactMapValues(MasterReport.init).filter { $0.value.name == $0.key }
        // A cancelled caller has not waited for the answers.
        state.withLock { if !Task.isCancelled, $0.last?.began ?? began <= began { $0.last = (began, answers) } }
        return answers
    }

    /// Adds this master's present report and its list of members. A member that has not started yet has no name.
    package func survey(of answers: [String: MasterReport]) -> MasterSurvey {
        let own: MasterReport? = own
        let members: [StoreMember] = own?.members ?? []
        var masters: [String: MasterEvidence] = [:]
        for member in members where !member.isWitness {
            let name: String = member.name.isEmpty ? member.host : member.name
            let report: MasterReport? = name == replica.configuration.name ? own : answers[name]
            masters[name] = MasterEvidence(name: name, host: member.host, report: report)
        }
        return MasterSurvey(Array(masters.values), members: members)
    }
}

extension ReplicaStatus {
    /// Why this master's copy of the state may be old; nil if it keeps up.
    package var lag: String? {
        interruption?.reason ?? (isBehind ? "it has not caught up with the cluster's state" : nil)
    }
}
