// Tells whether a key prefix of the store has changed. Compiled roles, webhooks and policies are cached while the stamp
// stays the same. The stamp comes from the view itself and not from a watch, so no cache is older than its reader's
// view.
import KVCore
import Synchronization

package final class ChangeStamp: Sendable {
    /// Revisions at which the prefix has the same content, and its number of keys there.
    private struct Span {
        var revisions: ClosedRange<Revision>
        var count: Int
    }

    private let range: KeyRange
    private let span: Mutex<Span?> = Mutex(nil)

    package init(prefix: String) { range = .prefix(Key(prefix)) }

    /// A revision from which the prefix has not changed up to the view's. Views with equal stamps have equal content.
    package func stamp(in view: KVView) -> Revision {
        span.withLock { span in
            if let span, view.revision <= span.revisions.upperBound {
                return min(view.revision, span.revisions.lowerBound)
            }
            let count = view.count(range)
            var since = view.revision
            // A deletion lowers the count, unless another key was written.
            if let span, span.count == count {
                since = span.revisions.lowerBound
                view.forEach(range, modifiedAfter: span.revisions.upperBound) { _ in since = view.revision }
            }
            span = Span(revisions: since...view.revision, count: count)
            return since
        }
    }
}
