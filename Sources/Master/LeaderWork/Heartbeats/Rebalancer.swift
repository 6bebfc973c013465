// Asks workers to open a new connection, which their balancers send to another master. `WorkerShare` sets the pace.
import API
import Synchronization
import System

package final class Rebalancer: Sendable {
    /// GET tells another master the `rate` of this one's heartbeats.
    package static let path: String = "/tern/heartbeats/rate"

    private let peers: MasterPeers
    private let share: Mutex<WorkerShare> = Mutex(WorkerShare(now: Rebalancer.now))

    init(_ peers: MasterPeers) { self.peers = peers }

    private static var now: Int64 { Clock.steady() / 1_000_000 }

    /// The answer for `path`.
    package var report: JSON { ["rate": .int(Int64(share.withLock { $0.rate(now: Self.now) }))] }

    /// Counts a heartbeat, and returns the headers for its answer.
    func heartbeatHeaders() -> [(String, String)] {
        let (isDue, chance): (Bool, Double) = share.withLock { ($0.countHeartbeat(now: Self.now), $0.chance) }
        if isDue { Task { await compare() } }
        return headers(chance: 2 * chance)
    }

    /// The headers for a worker's read of the settings, which comes every 20 s. A crowd does not hurry this connection:
    /// its watches would keep it open beside the new one.
    package func settingsHeaders() -> [(String, String)] { headers(chance: 20 * WorkerShare.calmChance) }

    private func compare() async {
        let rates: [Double] = await peers.query(Self.path).values.compactMap { $0["rate"]?.int.map(Double.init) }
        share.withLock { $0.compare(with: rates) }
    }

    private func headers(chance: Double) -> [(String, String)] {
        Double.random(in: 0..<1) < chance && peers.members.count > 1 ? [("connection", "close")] : []
    }
}
