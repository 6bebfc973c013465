// The state of `WatchFeed`, owned by its event loop: for each resource, a hub with the recent events and the watchers.
// No I/O and no clock.
import API
import KVCore
import KVReplica
import NIOCore
import Objects
import Synchronization

/// Names a watcher.
struct WatcherID: Hashable, Sendable {
    private static let counter = Atomic<UInt64>(0)
    let value: UInt64
    static func next() -> WatcherID { WatcherID(value: counter.wrappingAdd(1, ordering: .relaxed).newValue) }
}

/// One open watch.
final class Watcher {
    let subscription: WatchSubscription
    let sink: any WatchSink
    let deadline: NIODeadline?
    /// Every event up to this revision was sent or did not match.
    var processedRevision: Revision
    var nextBookmark: NIODeadline
    /// The watcher's own subscription to the store, if it started before all that the hub can retain.
    var catchUpWatch: WatchID?
    /// Converts the objects of events first, when the watched version needs that.
    var conversion: WatchConversion?

    init(_ subscription: WatchSubscription, _ sink: any WatchSink, now: NIODeadline) {
        self.subscription = subscription
        self.sink = sink
        processedRevision = subscription.after
        deadline = subscription.timeoutSeconds.map { now + .seconds(Int64($0)) }
        // The first bookmark comes soon, so that a quiet watch is resumable from the start.
        nextBookmark = now
    }

    /// Passes an event to the sink. Returns false if the sink is closed or full.
    func receive(_ event: FeedEvent) -> Bool {
        guard event.revision > processedRevision else { return true }
        let object = event.current ?? event.previous
        if let namespace = subscription.namespace, object?.namespace != namespace { return true }
        if let conversion {
            // The other selectors are applied after the conversion, which may change labels and fields.
            if let object, !subscription.filter.nameAndNamespaceOnly.matches(object) { return true }
            if conversion.enqueue(event) { return true }
            // Too many events wait for the webhook. End the response, so that the client resumes.
            if !conversion.isEnded { sink.finish() }
            return false
        }
        return deliverIfMatching(event)
    }

    /// Applies the watcher's filter to the event and delivers it if it matches. Returns false if the sink accepts no
    /// more.
    func deliverIfMatching(_ event: FeedEvent) -> Bool {
        guard let (type, object) = event.filtered(by: subscription.filter) else { return true }
        return sink.deliver(type, object, event)
    }
}

/// The watchers and recent events of one resource.
final class ResourceHub {
    /// The number of events that a hub retains. Older events must be replayed from the store for each watcher
    /// separately. The number grows with the watchers, because all kubelets of a failed master resume from their last
    /// bookmarks at once. `WatchFeed` also drops events after two minutes.
    var eventsMax: Int { min(max(Self.eventsMin, 16 * max(watchers.all.count, expectedWatchers)), 65_536) }
    private static let eventsMin = 128
    /// The number of watchers that may come from a failed master, also if this one has none yet.
    var expectedWatchers = 0
    /// The resource without a version, because the watchers of all its versions share the hub.
    let resource: GroupVersionResource
    /// The common beginning of the resource's store keys.
    let prefix: String
    let isNamespaced: Bool
    /// Identifies the state of a custom resource's CRD. When it changes, watches end, and clients restart them.
    let edition: String?
    private(set) var recent: RecentEvents
    var watchers = WatcherTable()
    /// The watchers that began before `recent`. Those without a subscription of their own wait for `backfill`.
    var catchingUp: [WatcherID: Watcher] = [:]
    var backfill: Backfill?

    init(_ schema: ResourceSchema) {
        resource = schema.resource.stored
        recent = RecentEvents(after: .zero, hasNodes: schema.resource == .pods)
        prefix = StoreKey.prefix(schema.resource.stored)
        isNamespaced = schema.isNamespaced
        edition = schema.custom?.traits.edition
    }

    /// Whether `recent` may grow.
    var hasRoom: Bool { recent.isBelow(eventsMax) }

    func reset(at revision: Revision) { recent = RecentEvents(after: revision, hasNodes: recent.hasNodes) }

    /// Sends a watcher the retained events that it has not seen, and then adds it. A watcher whose sink closes is not
    /// added.
    func add(_ id: WatcherID, _ watcher: Watcher) {
        if recent.replay(to: watcher) { watchers.add(id, watcher) }
    }

    /// Nil if the event has no valid object.
    func change(_ event: KVEvent) -> FeedEvent? {
        FeedEvent(event, resourcePrefixCount: prefix.utf8.count, isNamespaced: isNamespaced)
    }

    func record(_ event: FeedEvent) { recent.record(event, keeping: eventsMax) }

    /// Drops the events up to a revision, except for the latest `eventsMin`.
    func dropEvents(through revision: Revision) { recent.drop(through: revision, keeping: Self.eventsMin) }

    /// Retains the events that came right before the retained ones.
    func prepend(_ earlier: RecentEvents) { recent.prepend(earlier) }

    func removeWatchers() -> [Watcher] {
        let all = Array(watchers.all.values) + Array(catchingUp.values)
        watchers = WatcherTable()
        catchingUp = [:]
        return all
    }

    /// Removes the watches of clients; those of this process stay.
    var clientWatcherCount: Int { watchers.all.values.count { !$0.subscription.isInProcess } }

    /// Removes up to `limit` of the clients' watchers that have caught up.
    func removeClientWatchers(limit: Int) -> [Watcher] {
        let chosen = Array(watchers.all.lazy.filter { !$0.value.subscription.isInProcess }.prefix(limit))
        for (id, _) in chosen { watchers.remove(id) }
        return chosen.map(\.value)
    }

    func removeClientWatchers() -> [Watcher] {
        let all = Array(watchers.all.values) + Array(catchingUp.values)
        for (id, watcher) in watchers.all where !watcher.subscription.isInProcess { watchers.remove(id) }
        catchingUp = catchingUp.filter(\.value.subscription.isInProcess)
        return all.filter { !$0.subscription.isInProcess }
    }
}

struct FeedState {
    /// Every change up to here was published.
    var revision: Revision = .zero
    /// The watches of this process get a bookmark once this revision was published.
    var requestedBookmark: Revision?
    /// Follows the store; nil before the feed starts and after it ends.
    var follower: StoreFollower?
    /// Whether the feed is receiving the store's changes without a gap.
    var isFollowing = false
    /// The value of `revision` at each of the last ticks, the oldest first.
    var tickRevisions = CircularBuffer<Revision>()
    var tickCount = 0
    /// The timer for bookmarks and timeouts.
    var ticker: RepeatedTask?
    /// The watches of resources that are no longer served, until they have their last events.
    var closing: [WatcherID: ClosingWatch] = [:]
    private(set) var hubsByPrefix: [String: ResourceHub] = [:]
    private var hubsByResource: [GroupVersionResource: ResourceHub] = [:]
    private var served: [ResourceSchema] = []

    init(_ resources: [ResourceSchema]) { _ = serve(resources) }

    /// Keeps a hub for each of these resources; returns the hubs of resources that are no longer served.
    mutating func serve(_ resources: [ResourceSchema]) -> [ResourceHub] {
        let changed: [ResourceSchema] = resources.changed(from: exchange(&served, with: resources), by: ===)
        var oldHubs: [GroupVersionResource: ResourceHub] = [:]
        for schema in changed {
            guard let hub = hubsByResource.removeValue(forKey: schema.resource.stored) else { continue }
            (oldHubs[hub.resource], hubsByPrefix[hub.prefix]) = (hub, nil)
        }
        let plurals: Set<String> = Set(changed.map(\.resource.resource))
        for schema in resources where plurals.contains(schema.resource.resource) && schema.verbs.contains("watch") {
            let name = schema.resource.stored
            guard hubsByResource[name] == nil else { continue }
            let isKept: Bool = oldHubs[name]?.edition == schema.custom?.traits.edition
            let hub: ResourceHub = (isKept ? oldHubs.removeValue(forKey: name) : nil) ?? newHub(schema)
            (hubsByResource[name], hubsByPrefix[hub.prefix]) = (hub, hub)
        }
        return Array(oldHubs.values)
    }

    /// Creates a hub whose history begins at the current revision.
    private func newHub(_ schema: ResourceSchema) -> ResourceHub {
        let hub = ResourceHub(schema)
        hub.reset(at: revision)
        return hub
    }

    /// Starts again at `start` without retained events, because a new subscription to the store has begun.
    mutating func reset(at start: Revision) {
        revision = start
        isFollowing = follower != nil
        for hub in hubsByPrefix.values { hub.reset(at: start) }
    }

    func hub(_ resource: GroupVersionResource) -> ResourceHub? { hubsByResource[resource] }

    /// The hub of `/registry/<group>/<plural>/...`.
    func hub(of key: Key) -> ResourceHub? {
        var slashes = 0
        for (i, byte) in key.bytes.enumerated() where byte == UInt8(ascii: "/") {
            slashes += 1
            if slashes == 4 { return hubsByPrefix[String(decoding: key.bytes[...i], as: UTF8.self)] }
        }
        return nil
    }
}
