// Limits concurrent reads of history from disk, because each one decodes whole revisions and takes the state writer's
// lock. Reads of past revisions queue up to a limit and are then refused. Watches that replay history run one at a
// time on `ReplayExecutor`, and share their reads through `HistoryCache`.
import Synchronization

package final class HistoryReads: Sendable {
    /// The maximum number of views of past revisions that are queued or being built.
    package static let viewsMax = 64
    /// The maximum number of watches that replay history from disk at the same time.
    static let replaysMax = 10_000

    private struct State {
        var viewCount = 0
        var readCount = 0
    }
    private let state = Mutex(State())

    /// Reads of the state database since the start.
    package var total: Int { state.withLock { $0.readCount } }

    func countRead() { state.withLock { $0.readCount += 1 } }

    /// Takes a slot for building a view. Returns false if too many views are being built.
    func beginView() -> Bool {
        state.withLock { state in
            guard state.viewCount < Self.viewsMax else { return false }
            state.viewCount += 1
            return true
        }
    }

    func endView() { state.withLock { $0.viewCount -= 1 } }
}
