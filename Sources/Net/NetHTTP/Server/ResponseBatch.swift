// Collects the writes that one event loop makes to many responses, such as one event for a thousand watches. Each other
// event loop then gets one task for all of its responses, and so each connection writes to its socket once.
import NIOCore
import Synchronization

package final class ResponseBatch: Sendable {
    private let eventLoop: any EventLoop
    private let writers = Mutex<[HTTPResponseWriter]>([])

    /// The batch is dispatched to the writers' event loops when `eventLoop` has run the tasks that were queued before
    /// the first write.
    package init(on eventLoop: any EventLoop) { self.eventLoop = eventLoop }

    func add(_ writer: HTTPResponseWriter) {
        let isFirst = writers.withLock { writers in
            writers.append(writer)
            return writers.count == 1
        }
        if isFirst { eventLoop.execute { self.dispatch() } }
    }

    private func dispatch() {
        let pendingWriters = writers.withLock { exchange(&$0, with: []) }
        for writersOfLoop in Dictionary(grouping: pendingWriters, by: { ObjectIdentifier($0.eventLoop) }).values {
            writersOfLoop[0].eventLoop.execute { for writer in writersOfLoop { writer.drain() } }
        }
    }
}
