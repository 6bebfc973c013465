// The one place to which the parts of a worker or node proxy report their trials and repairs. It logs each change, and records each repair
// as an Event of the Node. It never blocks, because the announcer's thread and the kubelet read it.
import API
import Health
import Kubelet
import Logging
import Synchronization
import System

package final class TrialBoard: Sendable {
    private struct State {
        var ledger: TrialLedger
        /// The trials whose failure is in the log, each with its text.
        var logged: [NodeTrial: String] = [:]
        var isReady = true
        var client: (any ObjectClient)?
    }

    private let state: Mutex<State>
    private let node: ObjectReference
    private let events: EventRecorder
    private let logger: Logger

    package init(node name: String, trials: Set<NodeTrial>, logger: Logger) {
        state = Mutex(State(ledger: TrialLedger(trials)))
        // As in the kubelet's events, the Node's name also serves as its UID.
        node = ObjectReference(apiVersion: "", kind: "Node", namespace: "", name: name, uid: name, resourceVersion: "")
        events = EventRecorder(
            component: "tern-worker", host: name, retryPause: EventRecorder.workerRetryPause
        ) { Clock.now() / 1_000_000 }
        self.logger = logger
    }

    package var report: TrialReport { state.withLock { $0.ledger.report(now: .now) } }

    /// See `TrialLedger.impairment`.
    package var impairment: UInt8 { state.withLock { $0.ledger.impairment(isReady: $0.isReady, now: .now) } }

    /// See `TrialLedger.trialImpairment`; nil until the trials have outcomes.
    package var trialImpairment: UInt8? { state.withLock { $0.ledger.awaitsTrials ? nil : $0.ledger.trialImpairment } }

    package var setupFailure: String? { state.withLock { $0.ledger.failure(of: .setup) } }

    package func recordEvents(through client: any ObjectClient) { state.withLock { $0.client = client } }

    package func setReady(_ isReady: Bool) { state.withLock { $0.isReady = isReady } }

    package func setReachesNoPeer(_ isCutOff: Bool) { state.withLock { $0.ledger.reachesNoPeer = isCutOff } }

    /// A master with a leader has answered.
    func heardMaster() { state.withLock { $0.ledger.masterHeardAt = .now } }

    /// See `TrialLedger.record`.
    package func record(_ trial: NodeTrial, _ outcome: TrialOutcome?) {
        state.withLock { $0.ledger.record(trial, outcome, now: .now) }
        logChange(of: trial)
    }

    /// See `TrialLedger.recordSetup`.
    package func recordSetup(_ problems: [String: String], other: String? = nil) {
        state.withLock { $0.ledger.recordSetup(problems, other: other, now: .now) }
        logChange(of: .setup)
    }

    /// `part` is a noun phrase, such as `the nftables table ip tern-proxy`.
    package func repaired(_ part: String) {
        let message = "Restored \(part), which another program had changed or removed"
        logger.notice("repaired: \(part)")
        let client: (any ObjectClient)? = state.withLock { state in
            state.ledger.recordRepair(of: part, now: .now)
            return state.client
        }
        if let client { events.record(node, warning: true, reason: "Repaired", message: message, through: client) }
    }

    private func logChange(of trial: NodeTrial) {
        let (before, now): (String?, String?) = state.withLock { state in
            let before = state.logged[trial]
            state.logged[trial] = state.ledger.failure(of: trial)
            return (before, state.logged[trial])
        }
        guard before != now else { return }
        if let now { logger.warning("\(trial.rawValue): \(now)") } else { logger.notice("\(trial.rawValue) has ended") }
    }
}
