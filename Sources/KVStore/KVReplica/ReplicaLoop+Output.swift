// Takes the core's output and publishes the new state to readers, while avoiding copy-on-write copies of the tree.
import KVCore
import Raft
import Synchronization

extension ReplicaLoop {
    /// The maximum number of entries that are applied in place while readers wait.
    private static let entriesInPlaceMax: UInt64 = 512

    /// While a published snapshot exists, each change copies the nodes that it touches. If no reader has used the
    /// current snapshot, it is released during the changes; a reader that comes meanwhile waits for the next one.
    func takeOutput() -> ReplicaOutput? {
        let waiting = core.raft.commitIndex.distance(after: core.state.appliedIndex)
        guard waiting > 0, waiting <= Self.entriesInPlaceMax, published.withLock({ !$0.wasRead }) else {
            return core.takeOutput()
        }
        return published.withLock { published in
            published.letGo()
            let output = core.takeOutput()
            published.publish(core.snapshot)
            return output
        }
    }
}
