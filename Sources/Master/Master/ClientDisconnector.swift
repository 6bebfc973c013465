// Disconnects clients gracefully from a master that has no leader, so that a load balancer routes them to a master that
// can serve them. It does so at once if a balancer says that another master has a leader, and otherwise at growing
// intervals. If no master has a leader, clients reconnect and get 503. A master whose disk keeps it behind does the same.
import API
import KVCore
import KVReplica
import Logging
import Raft
import Synchronization

final class ClientDisconnector: Sendable {
    /// The time without a leader before clients are first asked to reconnect. By then most elections are over, and load
    /// balancers have probed the master.
    static let gracePeriod = Duration.seconds(1)
    static let pauseMax = Duration.seconds(30)

    private let replica: Replica
    private let logger: Logger
    private struct State {
        var disconnect: (@Sendable () -> Void)?
        /// Whether a balancer's word has sent the clients away since the master last had a leader.
        var hasYielded: Bool = false
        /// The task that disconnects clients. It runs only while there is no leader.
        var task: Task<Void, Never>?
        var isStopped = false
        var diskWatch: Task<Void, Never>?
    }
    private let state = Mutex(State())

    init(_ replica: Replica, _ logger: Logger) {
        self.replica = replica
        self.logger = logger
    }

    private func disconnectClients() { state.withLock { $0.disconnect }?() }

    /// The term for a health response. `elsewhere` is the term of a leader that the asking balancer has found. Anybody
    /// may claim one, so it has no effect on a master that has a majority.
    func term(hearing elsewhere: UInt64?) -> UInt64 {
        if let term = replica.servingTerm { return term.rawValue }
        if let elsewhere, isLeftBehind(by: Term(elsewhere)), !state.withLock({ exchange(&$0.hasYielded, with: true) }) {
            logger.info("other masters have a leader: sending the clients and their waiting requests there")
            disconnectClients()
            Task { await abandonRequests() }
        }
        return LeaderHeader.noTerm
    }

    /// Others may believe in a lost leader until their own timeouts, so this master's own term counts only after those.
    private func isLeftBehind(by term: Term) -> Bool {
        guard term == replica.term, let since = replica.leaderlessSince else { return term > replica.term }
        let settings: ReplicaConfiguration = replica.configuration
        return .now - since > .milliseconds(Int64(settings.raft.electionTicksMax) * settings.tickMilliseconds)
    }

    /// Only a connection that is already closing makes its client repeat a refused request. The second turn is for
    /// requests that were on their way.
    private func abandonRequests() async {
        for pause in [Duration.milliseconds(10), .milliseconds(100)] {
            do { try await Task.sleep(for: pause) } catch { return }
            replica.abandonRequests()
        }
    }

    /// The pause before clients are disconnected again. It equals the time without a leader so far, between 1 and 30
    /// seconds.
    private static func pause(after leaderlessTime: Duration) -> Duration {
        min(max(leaderlessTime, gracePeriod), pauseMax)
    }

    /// Follows leadership changes from now on.
    func start(_ disconnect: @escaping @Sendable () -> Void) {
        state.withLock { $0.disconnect = disconnect }
        state.withLock { $0.diskWatch = Task { await self.watchDisk() } }
        replica.onLeadership { [weak self] leadership in
            if case .following(leader: nil) = leadership { self?.leaderLost() } else { self?.leaderFound() }
        }
    }

    func stop() {
        state.withLock { ($0.isStopped, $0.disconnect) = (true, nil) }
        state.withLock { $0.diskWatch.take() }?.cancel()
        leaderFound()
    }

    /// Asks the clients to reconnect while the disk trails, at growing intervals.
    private func watchDisk() async {
        var trailing: (since: ContinuousClock.Instant, next: ContinuousClock.Instant)?
        while true {
            do { try await Beat.sleep(atMost: Self.gracePeriod / 2) } catch { return }
            let now = ContinuousClock.now
            trailing = replica.isTrailing ? trailing ?? (now, now) : nil
            guard let (since, next) = trailing, next <= now else { continue }
            disconnectClients()
            logger.warning("the disk hangs or is far slower than the other masters': asking clients to go to them")
            trailing = (since, now + Self.pause(after: now - since))
        }
    }

    private func leaderLost() {
        state.withLock { state in
            if state.task == nil, !state.isStopped { state.task = Task { await self.run() } }
        }
    }

    private func leaderFound() {
        state.withLock { $0.hasYielded = false }
        state.withLock { $0.task.take() }?.cancel()
    }

    /// Asks the clients to reconnect, at growing intervals. The task is cancelled when there is a leader again.
    private func run() async {
        var pause = Self.gracePeriod
        while true {
            do { try await Task.sleep(for: pause) } catch { return }
            let status = replica.status
            // The replica's status may lag behind the notification.
            guard let since = status.leaderlessSince else { continue }
            if status.members.count > 1 {
                logger.info("no leader: asking clients to reconnect to another master")
                disconnectClients()
            }
            pause = Self.pause(after: .now - since)
        }
    }
}
