// The values by which a server steers its connections while it stops or sheds clients.
import NIOCore
import Synchronization

/// Fired into a connection's pipeline, whose handler notes when its oldest unfinished request arrived. A streamed
/// response of unknown length and an upgraded connection may never finish, so they do not count.
final class WorkQuery {
    private(set) var oldest: NIODeadline?

    func note(requestSince time: NIODeadline) { oldest = min(oldest ?? time, time) }
}

/// Decides which connections end after their next response, so that their clients reconnect through a balancer.
final class Shedding: Sendable {
    private let round: Atomic<Int> = Atomic(0)
    private let share: Mutex<Double> = Mutex(0)
    /// Until this time, each connection ends on which a request is refused without being executed.
    let refusedUntil: Mutex<NIODeadline> = Mutex(.distantPast)

    var currentRound: Int { round.load(ordering: .acquiring) }

    /// Gives each open connection this chance to end, once.
    func begin(share chance: Double) {
        share.withLock { $0 = chance }
        round.add(1, ordering: .releasing)
    }

    /// `seenRound` belongs to the connection.
    func picks(_ seenRound: inout Int) -> Bool {
        let current = currentRound
        guard exchange(&seenRound, with: current) != current else { return false }
        return Double.random(in: 0..<1) < share.withLock { $0 }
    }
}
