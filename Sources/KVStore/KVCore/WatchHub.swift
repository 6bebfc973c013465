// The registry of watches. It works out which watchers get which events: whole revisions, in order, exactly once. It
// returns deliveries as values, and the event loop calls the watchers. Single-key watches are looked up by key; range
// watches are checked one by one, in order of ID.

/// Identifies a watch. It is unique while the process runs.
package struct WatchID: RawRepresentable, Hashable, Comparable, Sendable {
    package var rawValue: UInt64
    package init(rawValue: UInt64) { self.rawValue = rawValue }
    package static func < (left: WatchID, right: WatchID) -> Bool { left.rawValue < right.rawValue }
}

/// A delivery to a watcher.
package enum WatchDelivery: Hashable, Sendable {
    /// Every change of this revision that is in the watched range.
    case events(revision: Revision, [KVEvent])
    /// All events up to this revision have been delivered.
    case progress(Revision)
    /// The watch ended, because history below this revision is gone. The watcher must list again.
    case compacted(Revision)
    /// The watch was refused, because there are already `watchesMax` watches.
    case tooMany
    /// The watch ended, because a snapshot replaced the state. The watcher must list again.
    case reset
    /// The watch ended, or never began, for a reason outside the stored data.
    case ended(WatchEnd)
}

/// The reason why a watch was ended although it could continue elsewhere, or later.
package enum WatchEnd: Hashable, Sendable {
    /// Too many requests already wait for the replica.
    case overloaded
    /// The replica has ended.
    case stopped
    /// The history that it needs cannot be read from the disk now.
    case unreadable
}

/// A delivery with its recipient.
package struct WatchNotice: Hashable, Sendable {
    package var watch: WatchID
    package var delivery: WatchDelivery
}

/// The registered watches.
package struct WatchHub: Sendable {
    package static let watchesMax = 100_000

    /// A registered watch. It gets only revisions later than `after`, even if the store has not reached that one yet.
    private struct Watch: Sendable {
        var id: WatchID
        var range: KeyRange
        var after: Revision
        var isCancelled = false
    }
    private var keyWatches: [Key: KeyWatches] = [:]
    /// Range watches in order of ID. Cancelled ones are removed in batches.
    private var rangeWatches: [Watch] = []
    private var cancelledRanges = 0

    /// The watches of one key. Cancelled ones are no longer in `watches`, and are removed here in batches.
    private struct KeyWatches: Sendable {
        var ids: [WatchID] = []
        var cancelled = 0
    }
    /// All active watches, of both kinds.
    private var watches: [WatchID: Watch] = [:]
    /// The revision that `progress` last reported.
    private var lastProgress = Revision.zero

    package init() {}

    package var count: Int { watches.count }

    /// Registers a watch and returns its backlog: the buffered events after `after` (nil: from now), then a progress
    /// notice. Above `watchesMax` watches, the new one ends at once.
    package mutating func add(
        _ id: WatchID, _ range: KeyRange, after: Revision?, _ state: StateMachine
    )
        -> [WatchNotice]
    {
        guard watches.count < Self.watchesMax else { return [WatchNotice(watch: id, delivery: .tooMany)] }
        // `window` holds the recent changes in memory, and gives nil if it does not reach back that far.
        guard let backlog = state.window.after(after ?? state.revision) else {
            let floor = Revision(max(state.window.floor.rawValue, state.compactRevision.rawValue))
            return [WatchNotice(watch: id, delivery: .compacted(floor))]
        }
        register(Watch(id: id, range: range, after: after ?? state.revision))
        var notices: [WatchNotice] = []
        for item in backlog {
            let events = item.events.filter { range.contains($0.current.key) }
            if !events.isEmpty {
                notices.append(WatchNotice(watch: id, delivery: .events(revision: item.revision, events)))
            }
        }
        if state.revision >= (after ?? .zero) {
            notices.append(WatchNotice(watch: id, delivery: .progress(state.revision)))
        }
        return notices
    }

    private mutating func register(_ watch: Watch) {
        watches[watch.id] = watch
        if let key = watch.range.single {
            keyWatches[key, default: KeyWatches()].ids.append(watch.id)
        } else {
            rangeWatches.insert(watch, at: position(of: watch.id))
        }
    }

    /// The position of the first range watch whose ID is not below this one. A new watch nearly always comes last.
    private func position(of id: WatchID) -> Int {
        guard let last = rangeWatches.last, last.id >= id else { return rangeWatches.count }
        var (low, high) = (0, rangeWatches.count)
        while low < high {
            let middle = (low + high) / 2
            if rangeWatches[middle].id < id { low = middle + 1 } else { high = middle }
        }
        return low
    }

    package mutating func cancel(_ id: WatchID) {
        guard let watch = watches.removeValue(forKey: id) else { return }
        guard let key = watch.range.single else {
            rangeWatches[position(of: id)].isCancelled = true
            cancelledRanges += 1
            // Cancelled watches are removed together once they are more than half, which keeps each cancellation cheap.
            guard cancelledRanges > rangeWatches.count / 2 else { return }
            rangeWatches.removeAll(where: \.isCancelled)
            cancelledRanges = 0
            return
        }
        keyWatches[key]?.cancelled += 1
        guard let single = keyWatches[key], single.cancelled > single.ids.count / 2 else { return }
        let remaining = single.ids.filter { watches[$0] != nil }
        keyWatches[key] = remaining.isEmpty ? nil : KeyWatches(ids: remaining)
    }

    /// The notices for the events of one revision. Watchers that get the same events share one array, so that its
    /// encoding can be shared, too.
    package func notices(_ revision: Revision, _ events: [KVEvent]) -> [WatchNotice] {
        guard !watches.isEmpty else { return [] }
        var notices: [WatchNotice] = []
        // The previous watch's range and its events, reused if the next watch has the same range.
        var last: (range: KeyRange, hits: [KVEvent])?
        for watch in rangeWatches where revision > watch.after && !watch.isCancelled {
            let hits: [KVEvent]
            if let last, last.range == watch.range {
                hits = last.hits
            } else {
                hits = Self.hits(events, watch.range)
                last = (watch.range, hits)
            }
            if !hits.isEmpty {
                notices.append(WatchNotice(watch: watch.id, delivery: .events(revision: revision, hits)))
            }
        }
        return keyWatches.isEmpty ? notices : notices + keyWatchNotices(revision, events)
    }

    private static func hits(_ events: [KVEvent], _ range: KeyRange) -> [KVEvent] {
        if events.allSatisfy({ range.contains($0.current.key) }) { return events }
        return events.filter { range.contains($0.current.key) }
    }

    private func keyWatchNotices(_ revision: Revision, _ events: [KVEvent]) -> [WatchNotice] {
        var hits: [(ids: [WatchID], events: [KVEvent])] = []
        var positions: [Key: Int] = [:]
        for event in events {
            let key = event.current.key
            if let position = positions[key] { hits[position].events.append(event); continue }
            guard let ids = keyWatches[key]?.ids else { continue }
            positions[key] = hits.count
            hits.append((ids, [event]))
        }
        var notices: [WatchNotice] = []
        for hit in hits {
            let delivery = WatchDelivery.events(revision: revision, hit.events)
            for id in hit.ids {
                guard let watch = watches[id], revision > watch.after else { continue }
                notices.append(WatchNotice(watch: id, delivery: delivery))
            }
        }
        return notices
    }

    /// Returns a progress notice for each watcher, if the store has advanced since the last call.
    package mutating func progress(_ revision: Revision) -> [WatchNotice] {
        guard revision > lastProgress, !watches.isEmpty else { return [] }
        lastProgress = revision
        let current = watches.values.filter { revision >= $0.after }.map(\.id).sorted()
        return current.map { WatchNotice(watch: $0, delivery: .progress(revision)) }
    }

    /// Ends every watch, after the state was replaced.
    package mutating func reset() -> [WatchNotice] {
        let ids = watches.keys.sorted()
        self = WatchHub()
        return ids.map { WatchNotice(watch: $0, delivery: .reset) }
    }
}
