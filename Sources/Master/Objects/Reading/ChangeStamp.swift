// Tracks when a key prefix of the store last changed. Compiled roles, webhooks and policies are cached while the stamp
// stays the same. The replica's thread writes it when it publishes a change, and every request reads it.
import KVCore
import KVReplica
import NIOCore
import Synchronization

package final class ChangeStamp: Sendable {
    private let prefix: String
    /// The revision of the last change; -1 while the watch is not running.
    private let revision = Atomic<Int64>(-1)

    package init(prefix: String) { self.prefix = prefix }

    /// The revision of the last change. It is nil while the watch is not running; callers must not cache anything then.
    package var stamp: Int64? {
        let value = revision.load(ordering: .acquiring)
        return value < 0 ? nil : value
    }

    /// Starts watching the prefix.
    package func follow(_ store: any ReplicatedStore, on eventLoop: any EventLoop) {
        StoreFollower(store, prefix: prefix, on: eventLoop) { [weak self] notification in
            guard let self else { return }
            switch notification {
            case .began(let changed), .changed(let changed, _): revision.store(changed.rawValue, ordering: .releasing)
            case .reached: break
            case .lost: revision.store(-1, ordering: .releasing)
            }
        }.start()
    }
}
