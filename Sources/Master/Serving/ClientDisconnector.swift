// Disconnects clients gracefully from a master that does not serve, so that a load balancer routes them to one that
// does. `DismissalPlan` decides when. If no master serves, clients reconnect and get 503.
import API
import APIServer
import KVCore
import KVReplica
import LeaderWork
import Logging
import NIOCore
import NetHTTP
import Raft
import Synchronization

package final class ClientDisconnector: Sendable {
    /// An interruption can turn into an outage early, so it is looked at again after this time.
    private static let pauseMax: Duration = .milliseconds(500)
    /// The other masters are first asked after this time, in which most elections end.
    private static let askDelay: Duration = .milliseconds(100)
    private static let askPauseMin: Duration = .milliseconds(30)
    private static let askTimeout: TimeAmount = .milliseconds(700)
    /// The refusals of abandoned requests are sent within this time. After it, a client that reaches only this master
    /// learns the reason of a refusal again.
    private static let refusalTime: TimeAmount = .seconds(1)

    private struct Clients {
        let http: HTTPServer
        let endWatches: @Sendable () -> Void
    }

    private struct State {
        var plan: DismissalPlan
        /// nil before the start and after the stop.
        var clients: Clients?
        /// Whether every other master has said in the last round whether it serves.
        var hearsMasters: Bool = false
        /// The task that disconnects clients. It ends with the interruption.
        var task: Task<Void, Never>?
    }

    private let replica: Replica
    private let peers: MasterPeers
    private let probes: WorkerProbes
    private let logger: Logger
    private let state: Mutex<State>

    package init(_ replica: Replica, _ peers: MasterPeers, _ probes: WorkerProbes, _ logger: Logger) {
        (self.replica, self.peers, self.probes, self.logger) = (replica, peers, probes, logger)
        let settings = replica.configuration
        let timeout = Duration.milliseconds(Int64(settings.raft.electionTicksMax) * settings.tickMilliseconds)
        state = Mutex(State(plan: DismissalPlan(electionTimeoutMax: timeout)))
    }

    /// Follows interruptions from now on.
    package func start(_ http: HTTPServer, endWatches: @escaping @Sendable () -> Void) {
        state.withLock { $0.clients = Clients(http: http, endWatches: endWatches) }
        replica.onInterruption { [weak self] in self?.followInterruption() }
    }

    package func stop() {
        state.withLock { $0.clients = nil }
        state.withLock { $0.task.take() }?.cancel()
    }

    /// The term for a health response. `elsewhere` is the term of a leader that the asking balancer has found. Anybody
    /// may claim one, so it has no effect on a master whose reads are confirmed.
    package func term(hearing elsewhere: UInt64?) -> UInt64 {
        let (term, interruption) = replica.service
        guard let interruption else {
            if let elsewhere, Term(elsewhere) > term { replica.doubtLeader() }
            return term.rawValue
        }
        if let elsewhere,
            state.withLock({ $0.plan.yields(to: Term(elsewhere), from: term, in: interruption, now: .now) })
        {
            logger.info("other masters serve: sending the clients there, because \(interruption.reason)")
            disconnectClients(endsWatches: true)
            Task { await abandonRequests() }
        }
        return LeaderHeader.noTerm
    }

    private func disconnectClients(endsWatches: Bool) {
        guard let clients = state.withLock({ $0.clients }) else { return }
        clients.http.dismissClients()
        if endsWatches { clients.endWatches() }
    }

    /// Ends the waiting requests so that their clients repeat them elsewhere. The second turn is for requests that were
    /// on their way.
    private func abandonRequests() async {
        for pause in [Duration.milliseconds(10), .milliseconds(100)] {
            do { try await Task.sleep(for: pause) } catch { return }
            state.withLock { $0.clients }?.http.shedRefused(for: Self.refusalTime)
            replica.abandonRequests()
        }
    }

    private func followInterruption() {
        state.withLock { state in
            state.task?.cancel()
            state.hearsMasters = false
            guard state.clients != nil else { return }
            state.task = Task {
                async let asking: Void = self.askMasters()
                await self.run()
                await asking
            }
        }
    }

    /// Hears the other side as a balancer does, which works while only the store's links are cut. A term counts when
    /// it is named twice, because a new leader's answer can overtake its first message to this member.
    private func askMasters() async {
        var (pause, last): (Duration, UInt64) = (Self.askDelay, LeaderHeader.noTerm)
        while true {
            do { try await Task.sleep(for: pause) } catch { return }
            guard let since = replica.interruption?.since else { return }
            let terms: [UInt64?] = await peers.terms(timeout: Self.askTimeout)
            if Task.isCancelled { return }
            state.withLock { $0.hearsMasters = !terms.contains(nil) }
            let highest: UInt64 = terms.compactMap(\.self).max() ?? LeaderHeader.noTerm
            if highest == exchange(&last, with: highest), highest != LeaderHeader.noTerm { _ = term(hearing: highest) }
            pause = min(max((.now - since) / 10, Self.askPauseMin), Self.pauseMax)
        }
    }

    private func run() async {
        while !Task.isCancelled, let interruption = replica.interruption {
            let now = ContinuousClock.now
            let due = state.withLock { $0.plan.nextDismissal(in: interruption) }
            guard due <= now else {
                do { try await Task.sleep(until: min(due, now + Self.pauseMax)) } catch { return }
                continue
            }
            state.withLock { $0.plan.noteDismissal(at: now) }
            guard replica.status.members.count > 1 else { continue }
            logger.log(
                level: interruption.obstacle == .noLeader ? .info : .warning,
                "this master asks its clients to reconnect to another one, because \(interruption.reason)")
            let hearsWorker: Bool = probes.hearsWorker
            disconnectClients(
                endsWatches: state.withLock {
                    $0.plan.endsWatches(in: interruption, wouldHear: hearsWorker || $0.hearsMasters, now: now)
                })
        }
    }
}
