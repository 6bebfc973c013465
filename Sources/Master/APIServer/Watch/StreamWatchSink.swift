// Delivers a watch to a client in the same process, as parsed objects in an `AsyncThrowingStream` with a bounded
// buffer. A reader that falls behind gets an error and must list again.
import API
import KVCore
import Objects
import Synchronization

final class StreamWatchSink: WatchSink {
    static let backlogEventsMax = 16_384
    /// Counts the objects as JSON text.
    private static let backlogBytesMax: Int = 128 << 20

    /// Tracks the size of the stream's buffer, which reports only how many events it holds.
    private struct Backlog {
        /// The size of all objects that were delivered.
        var totalBytes: Int = 0
        /// For each event in the buffer, `totalBytes` when it was added.
        var totals: ArraySlice<Int> = []

        /// Records an event after which the buffer has `count`. Returns the size of those behind the first.
        mutating func add(count: Int) -> Int {
            totals.append(totalBytes)
            totals.removeFirst(max(0, totals.count - count))
            return totalBytes - (totals.first ?? totalBytes)
        }
    }

    private let backlog: Mutex<Backlog> = Mutex(Backlog())
    private let resource: ResourceSchema
    /// See `ListOptions.isMetadataOnly`.
    private let isMetadataOnly: Bool
    private let continuation: WatchStream.Continuation
    private let batch: StandbyBatch

    init(
        _ resource: ResourceSchema, isMetadataOnly: Bool, _ continuation: WatchStream.Continuation,
        _ batch: StandbyBatch
    ) {
        self.batch = batch
        self.resource = resource
        self.isMetadataOnly = isMetadataOnly
        self.continuation = continuation
    }

    func deliver(_ type: WatchEventType, _ object: FeedObject, _ event: FeedEvent) -> Bool {
        switch type {
        case .added: return batch.send(.added(tree(of: object)), to: self)
        case .modified:
            // The stored metadata has no resourceVersion, so it stays the same when only a status or a Lease changes.
            if isMetadataOnly, event.previous?.stored.metadataBytes == object.stored.metadataBytes { return true }
            return batch.send(.modified(tree(of: object)), to: self)
        case .deleted:
            // A deleted object shows the revision of its deletion.
            var json = tree(of: object)
            json["metadata", "resourceVersion"] = .string("\(event.revision)")
            return batch.send(.deleted(json), to: self)
        }
    }

    private func tree(of object: FeedObject) -> JSON {
        let bytes: Int = isMetadataOnly ? object.stored.metadataBytes.count : object.stored.textBytes
        backlog.withLock { $0.totalBytes += bytes }
        return isMetadataOnly ? object.metadataTree : object.tree(resource)
    }

    func yield(_ event: WatchEvent) -> Bool {
        switch continuation.yield(event) {
        case .enqueued(let remaining):
            if backlog.withLock({ $0.add(count: Self.backlogEventsMax - remaining) }) <= Self.backlogBytesMax {
                return true
            }
            fallthrough
        case .dropped:
            continuation.finish(throwing: Status.expired("the watcher fell too far behind; list again"))
            return false
        case .terminated: return false
        @unknown default: return false
        }
    }

    func bookmark(_ revision: Revision) {
        batch.release()
        _ = yield(.bookmark(resourceVersion: "\(revision)"))
    }

    func fail(_ error: StatusError) {
        batch.release()
        continuation.finish(throwing: error)
    }

    func finish() {
        batch.release()
        continuation.finish()
    }
}
