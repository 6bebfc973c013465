// Takes the core's output and publishes the new state to readers, while avoiding copy-on-write copies of the tree.
import KVCore
import NIOCore
import Raft
import Synchronization

extension ReplicaLoop {
    /// The maximum number of entries that are applied in place while readers wait.
    private static let entriesInPlaceMax: UInt64 = 512

    /// Carries out the core's outputs after the other inputs that are ready, and before the event loop waits again. So
    /// messages from several peers and the mailbox's inputs share one save and one write to each peer.
    func processOutputsSoon() {
        guard !hasDeferredOutputs, !isEnded else { return }
        hasDeferredOutputs = true
        eventLoop.execute { [self] in if hasDeferredOutputs { processOutputs() } }
    }

    /// Takes the core's next output. While a published snapshot exists, each change must copy the tree nodes that it
    /// touches. So if no reader has used the snapshot, it is released while the entries are applied. A reader that
    /// arrives meanwhile waits for the new snapshot.
    func takeOutput() -> ReplicaOutput? {
        let unappliedCount = core.raft.commitIndex.distance(after: core.state.appliedIndex)
        guard unappliedCount > 0, unappliedCount <= Self.entriesInPlaceMax, published.withLock({ !$0.wasRead }) else {
            return core.takeOutput()
        }
        return published.withLock { published in
            published.releaseSnapshot()
            let output = core.takeOutput()
            published.publish(readCore { $0.snapshot })
            return output
        }
    }
}
