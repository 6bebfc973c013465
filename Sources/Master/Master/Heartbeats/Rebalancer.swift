// Asks workers to open a new connection, which their balancers send to another master. `WorkerShare` sets the pace.
import API
import Synchronization
import System

final class Rebalancer: Sendable {
    /// GET tells another master the `rate` of this one's heartbeats.
    static let path: String = "/tern/heartbeats/rate"

    private let peers: MasterPeers
    private let share: Mutex<WorkerShare> = Mutex(WorkerShare(now: Rebalancer.now))

    init(_ peers: MasterPeers) { self.peers = peers }

    private static var now: Int64 { Clock.steady() / 1_000_000 }

    /// The answer for `path`.
    var report: JSON { ["rate": .int(Int64(share.withLock { $0.rate(now: Self.now) }))] }

    func countHeartbeat() {
        guard share.withLock({ $0.countHeartbeat(now: Self.now) }) else { return }
        Task {
            let rates: [Double] = await peers.query(Self.path).values.compactMap { $0["rate"]?.int.map(Double.init) }
            share.withLock { $0.compare(with: rates) }
        }
    }

    /// The headers for the answer to a request that a worker repeats every so many seconds.
    func headers(requestEvery seconds: Double) -> [(String, String)] {
        let isChosen: Bool = Double.random(in: 0..<1) < seconds * share.withLock { $0.chance }
        return isChosen && peers.members.count > 1 ? [("connection", "close")] : []
    }
}
