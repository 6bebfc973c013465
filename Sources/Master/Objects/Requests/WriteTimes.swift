// The timestamps of one write: started, proposed to the store, and committed. The request handler and the write share
// this object. It is used only for `tern trace pod` and for tracing spans.
import API
import KVCore
import Synchronization
import Tracing

package final class WriteTimes: Sendable {
    package struct Marks: Sendable {
        /// The time at which the last attempt was proposed, in seconds since 1970.
        package var proposed: Double?
        package var committed: Double?
        package var revision = Revision.zero
        /// The uid of a pod that this request created.
        package var pod: String?
        /// How long the request waited for admission webhooks.
        package var webhookWaitNanoseconds: Int64 = 0
    }

    /// The time at which the request began, in seconds since 1970.
    package let began = Timestamp.nowSeconds()
    /// The span that continues the client's trace; nil if the client sent no trace context or tracing is off.
    package let context: TraceContext?
    private let state = Mutex(Marks())

    package init(context: TraceContext? = nil) { self.context = context }

    package var marks: Marks { state.withLock { $0 } }

    /// Records that the write is being proposed to the store now.
    package func propose() {
        let now = Timestamp.nowSeconds()
        state.withLock { $0.proposed = now }
    }

    /// Records that the write has just been committed.
    package func commit(_ revision: Revision) {
        let now = Timestamp.nowSeconds()
        state.withLock { ($0.committed, $0.revision) = (now, revision) }
    }

    package func addWebhookWait(since start: ContinuousClock.Instant) {
        let nanoseconds = Int64((ContinuousClock.now - start) / .nanoseconds(1))
        state.withLock { $0.webhookWaitNanoseconds += nanoseconds }
    }

    /// Records that this request created the pod.
    package func create(pod uid: String) { state.withLock { $0.pod = uid } }
}
