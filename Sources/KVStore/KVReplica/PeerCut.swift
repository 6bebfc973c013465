// A drill's fault: for a while, this member drops all messages from and to the other members.
import Synchronization
import System

package final class PeerCut: Sendable {
    /// By the monotonic clock; 0 if there never was a cut.
    private let end: Atomic<Int64> = Atomic(0)

    package init() {}

    package func begin(seconds: Int) { end.store(Clock.steady() + Int64(seconds) * 1_000_000_000, ordering: .relaxed) }

    var isActive: Bool {
        let end: Int64 = end.load(ordering: .relaxed)
        return end != 0 && Clock.steady() < end
    }
}
