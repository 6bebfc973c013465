// Counters for a replica's metrics: the duration of disk syncs and the traffic between members. Disk threads and
// connections write them, and scrapes read them. Histograms use a lock; byte counters are atomics.
import Raft
import Synchronization
import System

/// A histogram of durations.
package final class DurationHistogram: Sendable {
    /// `buckets[i]` counts the observations above `bounds[i - 1]` and up to `bounds[i]` seconds.
    package struct Counts: Hashable, Sendable {
        package var buckets: [UInt64]
        package var sum = 0.0
        package var count: UInt64 = 0
    }

    /// The bucket bounds in seconds, ascending.
    package let bounds: [Double]
    private let state: Mutex<Counts>

    /// Bucket bounds for network round trips, from 0.1 ms to 3 s.
    package static let roundTripBounds = doubling(from: 0.0001, count: 16)
    /// Bucket bounds for disk syncs, from 1 ms to 8 s.
    package static let syncBounds = doubling(from: 0.001, count: 14)

    package init(bounds: [Double]) {
        self.bounds = bounds
        state = Mutex(Counts(buckets: [UInt64](repeating: 0, count: bounds.count)))
    }

    private static func doubling(from first: Double, count: Int) -> [Double] {
        (0..<count).map { first * Double(1 << $0) }
    }

    package func observe(_ seconds: Double) {
        let bucket = bounds.firstIndex { seconds <= $0 }
        state.withLock { counts in
            if let bucket { counts.buckets[bucket] += 1 }
            counts.sum += seconds
            counts.count += 1
        }
    }

    package var counts: Counts { state.withLock { $0 } }
}

/// The traffic with one other member since the start of the process.
package final class PeerMetrics: Sendable {
    package let sentBytes = Atomic<UInt64>(0)
    package let receivedBytes = Atomic<UInt64>(0)
    /// The number of messages that were dropped because the peer was not connected or its queue was full.
    package let sentFailures = Atomic<UInt64>(0)
    /// Whether the outgoing connection stands, and bytes of the peer have arrived lately.
    package let isConnected = Atomic<Bool>(false)
    /// The connection's round-trip times as the kernel measures them, sampled each time the metrics are read.
    package let roundTrips = DurationHistogram(bounds: DurationHistogram.roundTripBounds)
    /// The link's latest judgement, and its time in milliseconds.
    let judgement = Mutex<(state: PeerContact.State, time: Int64)>((.unknown, 0))

    package var isLinked: Bool { isConnected.load(ordering: .relaxed) }

    /// The state of the link; unknown if this member's own loop has not judged it lately.
    package var contact: PeerContact.State {
        let (state, time) = judgement.withLock { $0 }
        let ageMax: Int64 = PeerContact.tickMilliseconds * Int64(PeerContact.silentTicksMax)
        return Clock.milliseconds() - time < ageMax ? state : .unknown
    }
}

/// The metrics of one replica.
package final class ReplicaMetrics: Sendable {
    /// The durations of log saves, including their syncs.
    package let logSyncs = DurationHistogram(bounds: DurationHistogram.syncBounds)
    /// The durations of state checkpoints, including their syncs.
    package let stateSyncs = DurationHistogram(bounds: DurationHistogram.syncBounds)
    private let metricsByPeer = Mutex<[PeerID: PeerMetrics]>([:])

    package var peers: [(id: PeerID, metrics: PeerMetrics)] {
        metricsByPeer.withLock { $0.map { ($0.key, $0.value) } }.sorted { $0.id < $1.id }
    }

    /// Nil if this member has no link to the peer.
    package func peer(_ id: PeerID) -> PeerMetrics? { metricsByPeer.withLock { $0[id] } }

    /// The peer's metrics, created at first use.
    func peerMetrics(_ peer: PeerID) -> PeerMetrics {
        metricsByPeer.withLock { metricsByPeer in
            if let existing = metricsByPeer[peer] { return existing }
            let created = PeerMetrics()
            metricsByPeer[peer] = created
            return created
        }
    }

    func forget(_ peer: PeerID) { metricsByPeer.withLock { _ = $0.removeValue(forKey: peer) } }
}
