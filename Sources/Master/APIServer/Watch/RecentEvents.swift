// The changes of one resource since a revision, without a gap, from which watches resume. No I/O and no clock.
import KVCore

struct RecentEvents {
    /// All events after this revision are here.
    private(set) var start: Revision
    /// Whether the objects are pods.
    let hasNodes: Bool
    private var events: [FeedEvent] = []
    /// The subject of each event.
    private var subjects: [Subject] = []
    private var bytes = 0

    /// The hashes of an event's object name and, for a pod, of its nodes. They are plain numbers in one array, so that
    /// a kubelet that resumes finds its few events among many thousands in microseconds.
    private struct Subject {
        var name: Int
        var node = 0
        var previousNode = 0
    }

    init(after start: Revision, hasNodes: Bool) {
        self.start = start
        self.hasNodes = hasNodes
    }

    /// The size limit for the objects of so many events.
    private static func bytesMax(_ eventsMax: Int) -> Int { max(2 << 20, eventsMax * 2048) }

    func isBelow(_ eventsMax: Int) -> Bool { events.count < eventsMax && bytes < Self.bytesMax(eventsMax) }

    /// Sends a watcher the events that it has not seen. Returns false if its sink accepts no more.
    func replay(to watcher: Watcher) -> Bool {
        // The node of a watch that selects pods by `spec.nodeName`; nil for other watches.
        let node = watcher.subscription.filter.onlyNode?.hashValue
        let name = watcher.subscription.filter.onlyName?.hashValue
        for index in firstIndex(after: watcher.processedRevision)..<events.count {
            let subject = subjects[index]
            if let node, subject.node != node, subject.previousNode != node { continue }
            if let name, subject.name != name { continue }
            let event = events[index]
            defer { event.dropCaches() }
            guard watcher.receive(event) else { return false }
        }
        return true
    }

    /// Retains an event. Old events are dropped in bulk, once there are twice as many as the limit.
    mutating func record(_ event: FeedEvent, keeping eventsMax: Int) {
        let bytesMax = Self.bytesMax(eventsMax)
        events.append(event)
        subjects.append(subject(of: event))
        bytes += event.storedBytes
        guard events.count >= 2 * eventsMax || bytes >= 2 * bytesMax else { return }
        var dropCount = max(0, events.count - eventsMax)
        var keptBytes = events[dropCount...].reduce(0) { $0 + $1.storedBytes }
        while keptBytes > bytesMax, dropCount < events.count {
            keptBytes -= events[dropCount].storedBytes
            dropCount += 1
        }
        dropOldest(dropCount)
    }

    /// `earlier` must have all events between its own start and this one's, and no later ones.
    mutating func prepend(_ earlier: RecentEvents) {
        guard earlier.start < start else { return }
        events = earlier.events + events
        subjects = earlier.subjects + subjects
        bytes += earlier.bytes
        start = earlier.start
    }

    /// Drops the events up to a revision, except for the latest `eventsMin`.
    mutating func drop(through revision: Revision, keeping eventsMin: Int) {
        dropOldest(min(firstIndex(after: revision), events.count - eventsMin))
    }

    private mutating func dropOldest(_ count: Int) {
        guard count > 0 else { return }
        start = events[count - 1].revision
        // All events of one revision are kept or dropped together.
        let dropCount = firstIndex(after: start)
        events.removeFirst(dropCount)
        subjects.removeFirst(dropCount)
        bytes = events.reduce(0) { $0 + $1.storedBytes }
    }

    private func subject(of event: FeedEvent) -> Subject {
        let name = (event.current ?? event.previous)?.name.hashValue ?? 0
        guard hasNodes else { return Subject(name: name) }
        return Subject(
            name: name, node: event.current?.nodeName.hashValue ?? 0,
            previousNode: event.previous?.nodeName.hashValue ?? 0)
    }

    /// The index of the first event after `revision`, found by binary search.
    private func firstIndex(after revision: Revision) -> Int {
        var low = 0
        var high = events.count
        while low < high {
            let middle = (low + high) / 2
            if events[middle].revision > revision { high = middle } else { low = middle + 1 }
        }
        return low
    }
}
