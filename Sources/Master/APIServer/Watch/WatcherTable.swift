// Indexes the watchers of one resource. Each kubelet watches the pods of one node, and single objects such as its Node.
// Such watchers are looked up by node or name, so the cost of a change does not grow with the number of nodes.
import API

struct WatcherTable {
    /// The changes that a watcher may want.
    private enum Interest: Hashable {
        case anything
        case node(String)
        case name(String)

        init(_ filter: ObjectFilter) {
            self = filter.onlyNode.map { .node($0) } ?? filter.onlyName.map { .name($0) } ?? .anything
        }
    }

    private(set) var all: [WatcherID: Watcher] = [:]
    private var byInterest: [Interest: [WatcherID: Watcher]] = [:]
    private var nodeWatcherCount = 0

    mutating func add(_ id: WatcherID, _ watcher: Watcher) {
        let filter = watcher.subscription.filter
        all[id] = watcher
        byInterest[Interest(filter), default: [:]][id] = watcher
        if filter.onlyNode != nil { nodeWatcherCount += 1 }
    }

    @discardableResult
    mutating func remove(_ id: WatcherID) -> Watcher? {
        guard let watcher = all.removeValue(forKey: id) else { return nil }
        let interest = Interest(watcher.subscription.filter)
        byInterest[interest]?[id] = nil
        if byInterest[interest]?.isEmpty == true { byInterest[interest] = nil }
        if case .node = interest { nodeWatcherCount -= 1 }
        return watcher
    }

    /// Delivers a change to each watcher that may want it. Returns the watchers whose sinks accept no more.
    func publish(_ change: FeedEvent) -> [WatcherID] {
        guard let object = change.current ?? change.previous else { return [] }
        var closed: [WatcherID] = []
        func deliver(to interest: Interest) {
            for (id, watcher) in byInterest[interest] ?? [:] where !watcher.receive(change) { closed.append(id) }
        }
        deliver(to: .anything)
        deliver(to: .name(object.name))
        guard nodeWatcherCount > 0 else { return closed }
        deliver(to: .node(object.nodeName))
        if let previousNode = change.previous?.nodeName, previousNode != object.nodeName {
            deliver(to: .node(previousNode))
        }
        return closed
    }
}
