// Converts the events of a watch through a conversion webhook, preserving their order. Events that arrive during a call
// are batched into the next call. Confined to the watch feed's event loop.
import API
import KVCore
import NIOCore
import Objects

final class WatchConversion {
    /// The maximum number of waiting events. Beyond it the watch ends, and the client resumes from its last
    /// resourceVersion.
    static let waitingMax = 10_000
    /// The maximum number of events that are converted together.
    static let batchMax = 500

    private let resource: ResourceSchema
    private let filter: ObjectFilter
    private let converter: ObjectConverter
    private let catalogue: LiveCatalogue
    private let store: any ReplicatedStore
    private let eventLoop: any EventLoop
    private var waiting: [FeedEvent] = []
    private var isRunning = false
    private(set) var isEnded = false
    /// Receives the converted events, and returns false when it accepts no more.
    private let deliver: (FeedEvent) -> Bool
    private let fail: (StatusError) -> Void

    init(
        _ subscription: WatchSubscription, _ objects: ResourceStore, _ eventLoop: any EventLoop,
        deliver: @escaping (FeedEvent) -> Bool, fail: @escaping (StatusError) -> Void
    ) {
        resource = subscription.resource
        filter = subscription.filter
        converter = objects.converter
        catalogue = objects.catalogue
        store = objects.store
        self.eventLoop = eventLoop
        self.deliver = deliver
        self.fail = fail
    }

    /// Whether every event has been delivered. Only then may a bookmark be sent.
    var isIdle: Bool { waiting.isEmpty && !isRunning }

    /// Takes the next event; false when too many wait or the watch is over.
    func enqueue(_ event: FeedEvent) -> Bool {
        if isEnded || waiting.count >= Self.waitingMax { return false }
        waiting.append(event)
        convertNextBatch()
        return true
    }

    private func convertNextBatch() {
        guard !isRunning, !isEnded, !waiting.isEmpty else { return }
        let batch = Array(waiting.prefix(Self.batchMax))
        waiting.removeFirst(batch.count)
        let items = batch.flatMap(objectsToConvert).map { StoredItem(key: key($0), stored: $0.stored) }
        isRunning = true
        let state = NIOLoopBound((conversion: self, batch: batch), eventLoop: eventLoop)
        let (converter, resource, schema, view) = (converter, resource, catalogue.current.schema, store.view())
        Task { [eventLoop] in
            let outcome: Result<[StoredObject], StatusError>
            do throws(StatusError) {
                outcome = .success(try await converter.convert(items, to: resource, schema, view))
            } catch {
                outcome = .failure(error)
            }
            eventLoop.execute { state.value.conversion.finish(state.value.batch, outcome) }
        }
    }

    /// The objects of an event that need conversion. The previous object is needed only for a deletion, or if the
    /// filter depends on content.
    private func objectsToConvert(_ event: FeedEvent) -> [FeedObject] {
        if filter.dependsOnContent { return [event.current, event.previous].compactMap { $0 } }
        return [event.current ?? event.previous].compactMap { $0 }
    }

    private func key(_ object: FeedObject) -> Key {
        StoreKey.object(
            resource.resource, namespace: resource.isNamespaced ? object.namespace : nil, name: object.name)
    }

    private func finish(_ batch: [FeedEvent], _ outcome: Result<[StoredObject], StatusError>) {
        isRunning = false
        switch outcome {
        case .failure(let error):
            isEnded = true
            fail(error)
        case .success(let converted):
            // `converted` has the results for `objectsToConvert` of all events, in the same order.
            var rest = converted[...]
            for event in batch {
                let originals = objectsToConvert(event)
                let convertedObjects = originals.compactMap { object in
                    rest.popFirst().map {
                        FeedObject(stored: $0, namespace: object.namespace, name: object.name)
                    }
                }
                let isPreviousConverted = event.previous != nil && (event.current == nil || originals.count > 1)
                let change = FeedEvent(
                    revision: event.revision, current: event.current == nil ? nil : convertedObjects.first,
                    previous: isPreviousConverted ? convertedObjects.last : event.previous)
                if !deliver(change) {
                    isEnded = true
                    return
                }
            }
            convertNextBatch()
        }
    }
}
