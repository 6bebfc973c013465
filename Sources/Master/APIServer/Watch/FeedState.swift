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
    var seen: Revision
    var nextBookmark: NIODeadline
    /// The watcher's own subscription to the store, if it started before the hub's oldest event.
    var ownFeed: WatchID?
    /// Converts the objects of events first, when the watched version needs that.
    var conversion: WatchConversion?

    init(_ subscription: WatchSubscription, _ sink: any WatchSink, now: NIODeadline) {
        self.subscription = subscription
        self.sink = sink
        seen = subscription.after
        deadline = subscription.timeoutSeconds.map { now + .seconds(Int64($0)) }
        // The first bookmark comes soon, so that a quiet watch is resumable from the start.
        nextBookmark = now
    }

    /// Passes an event to the sink. Returns false if the sink is closed or full.
    func take(_ event: FeedEvent) -> Bool {
        guard event.revision > seen else { return true }
        let object = event.current ?? event.previous
        if let namespace = subscription.namespace, object?.namespace != namespace { return true }
        if let conversion {
            if let object, !subscription.filter.places.matches(object) { return true }
            return conversion.take(event)
        }
        return pass(event)
    }

    /// Applies the watcher's filter to the event and delivers it if it matches. Returns false if the sink accepts no
    /// more.
    func pass(_ event: FeedEvent) -> Bool {
        guard let (type, object) = event.seen(subscription.filter) else { return true }
        return sink.deliver(type, object, event)
    }
}

/// The watchers and recent events of one resource.
final class ResourceHub {
    /// The number of events that a hub retains. Older events must be replayed from the store for each watcher
    /// separately. The number grows with the watchers, because all kubelets of a failed master resume from their last
    /// bookmarks at once.
    private var eventsMax: Int { min(max(128, 16 * watchers.all.count), 65_536) }
    /// The size limit of the retained events' objects.
    private var bytesMax: Int { max(2 << 20, eventsMax * 2048) }
    let resource: GroupVersionResource
    let prefix: String
    let isNamespaced: Bool
    /// Identifies the state of a custom resource's CRD. When it changes, watches end, and clients restart them.
    let edition: String?
    /// Events after this revision are all in `events`.
    private(set) var floor: Revision = .zero
    private var recent: [FeedEvent] = []
    private var recentBytes = 0
    var watchers = WatcherTable()
    var ownFeeds: [WatcherID: Watcher] = [:]

    init(_ schema: ResourceSchema) {
        resource = schema.resource.stored
        prefix = StoreKey.prefix(schema.resource.stored)
        isNamespaced = schema.isNamespaced
        edition = schema.custom?.traits.edition
    }

    func reset(at revision: Revision) {
        recent = []
        recentBytes = 0
        floor = revision
    }

    /// Sends a watcher the retained events that it has not seen, and then adds it. A watcher whose sink closes is not
    /// added.
    func add(_ id: WatcherID, _ watcher: Watcher) {
        let node = watcher.subscription.filter.onlyNode
        for event in events(after: watcher.seen) {
            if let node, event.current?.nodeName != node, event.previous?.nodeName != node { continue }
            defer { event.settle() }
            guard watcher.take(event) else { return }
        }
        watchers.add(id, watcher)
    }

    func remember(_ event: FeedEvent) {
        let (eventsMax, bytesMax) = (eventsMax, bytesMax)
        recent.append(event)
        recentBytes += event.storedBytes
        guard recent.count >= 2 * eventsMax || recentBytes >= 2 * bytesMax else { return }
        var cut = max(0, recent.count - eventsMax)
        var left = recent[cut...].reduce(0) { $0 + $1.storedBytes }
        while left > bytesMax, cut < recent.count {
            left -= recent[cut].storedBytes
            cut += 1
        }
        guard cut > 0 else { return }
        let last = recent[cut - 1].revision
        recent.removeFirst(cut)
        // All events of one revision are kept or dropped together.
        let torn = recent.prefix { $0.revision == last }.count
        recent.removeFirst(torn)
        recentBytes = recent.reduce(0) { $0 + $1.storedBytes }
        floor = last
    }

    func removeWatchers() -> [Watcher] {
        let all = Array(watchers.all.values) + Array(ownFeeds.values)
        watchers = WatcherTable()
        ownFeeds = [:]
        return all
    }

    /// Removes the watches of clients; those of this process stay.
    func removeOutsideWatchers() -> [Watcher] {
        let all = Array(watchers.all.values) + Array(ownFeeds.values)
        for (id, watcher) in watchers.all where !watcher.subscription.isInProcess { watchers.remove(id) }
        ownFeeds = ownFeeds.filter(\.value.subscription.isInProcess)
        return all.filter { !$0.subscription.isInProcess }
    }

    func events(after revision: Revision) -> ArraySlice<FeedEvent> {
        var low = 0
        var high = recent.count
        while low < high {
            let middle = (low + high) / 2
            if recent[middle].revision > revision { high = middle } else { low = middle + 1 }
        }
        return recent[low...]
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
    var ticker: RepeatedTask?
    private(set) var hubs: [String: ResourceHub] = [:]
    private var byResource: [GroupVersionResource: ResourceHub] = [:]

    init(_ resources: [ResourceSchema]) { _ = serve(resources) }

    /// Keeps a hub for each of these resources; returns the hubs of resources that are no longer served.
    mutating func serve(_ resources: [ResourceSchema]) -> [ResourceHub] {
        var known = byResource
        byResource = [:]
        for schema in resources where schema.verbs.contains("watch") && byResource[schema.resource.stored] == nil {
            let name = schema.resource.stored
            if let hub = known[name], hub.edition == schema.custom?.traits.edition {
                byResource[name] = hub
                known[name] = nil
            } else {
                byResource[name] = newHub(schema)
            }
        }
        hubs = Dictionary(byResource.values.map { ($0.prefix, $0) }, uniquingKeysWith: { first, _ in first })
        return Array(known.values)
    }

    /// Creates a hub whose history begins at the current revision.
    private func newHub(_ schema: ResourceSchema) -> ResourceHub {
        let hub = ResourceHub(schema)
        hub.reset(at: revision)
        return hub
    }

    mutating func reset(at start: Revision) {
        revision = start
        isFollowing = follower != nil
        for hub in hubs.values { hub.reset(at: start) }
    }

    func hub(_ resource: GroupVersionResource) -> ResourceHub? { byResource[resource] }

    /// The hub of `/registry/<group>/<plural>/...`.
    func hub(of key: Key) -> ResourceHub? {
        var slashes = 0
        for (i, byte) in key.bytes.enumerated() where byte == UInt8(ascii: "/") {
            slashes += 1
            if slashes == 4 { return hubs[String(decoding: key.bytes[...i], as: UTF8.self)] }
        }
        return nil
    }

    func removeAllWatchers() -> [Watcher] {
        hubs.values.flatMap { $0.removeWatchers() }
    }
}
