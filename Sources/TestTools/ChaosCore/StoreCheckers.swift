// Promises of the store, checked while clients write, read and watch: no acknowledged write is lost, no read is stale,
// a watch shows each change once and in order, no update overwrites another, and a lease has one holder. Each checker
// is a value that is told what clients saw; it never asks the cluster.

/// Registers: each has one writer, which counts up.
package struct RegisterChecker: Sendable {
    private var acknowledged: [String: Int] = [:]
    private var tried: [String: Int] = [:]
    package private(set) var writes = 0
    package private(set) var unknown = 0
    package private(set) var reads = 0
    package private(set) var findings = Findings()

    package init() {}

    package mutating func willWrite(_ key: String, _ value: Int) { tried[key] = value }

    package mutating func acknowledge(_ key: String, _ value: Int) {
        acknowledged[key] = max(value, acknowledged[key] ?? 0)
        writes += 1
    }

    package mutating func lostAnswer() { unknown += 1 }

    /// The least value that a read must show if it begins now.
    package func floor(of key: String) -> Int { acknowledged[key] ?? 0 }

    package mutating func read(_ key: String, showed value: Int, atLeast floor: Int, at now: Moment) {
        reads += 1
        if value < floor { findings.add(now, key, "a read showed \(value), \(floor) was acknowledged before") }
        if value > tried[key] ?? 0 { findings.add(now, key, "a read showed \(value), which was never written") }
    }

    /// `stored` is what a linearizable list shows after the writers have ended.
    package mutating func end(stored: [String: Int], at now: Moment) {
        for (key, value) in acknowledged.sorted(by: { $0.key < $1.key }) where stored[key] ?? 0 < value {
            findings.add(now, key, "the acknowledged value \(value) is lost: \(stored[key] ?? 0) is stored")
        }
        for (key, value) in stored.sorted(by: { $0.key < $1.key }) where value > tried[key] ?? 0 {
            findings.add(now, key, "\(value) is stored, which was never written")
        }
        if writes == 0 { findings.add(now, "all registers", "no write was acknowledged in the whole run") }
    }
}

/// One watch of the registers, across all its connections.
package struct WatchChecker: Sendable {
    private struct Stream {
        var last = 0
        /// Acknowledged values above `last`.
        var unseen: [Int] = []
    }
    private var streams: [String: Stream] = [:]
    package private(set) var events = 0
    package private(set) var resumed = 0
    package private(set) var findings = Findings()

    package init() {}

    /// To be told before the register's next write begins.
    package mutating func acknowledge(_ key: String, _ value: Int) {
        if value > streams[key]?.last ?? 0 { streams[key, default: Stream()].unseen.append(value) }
    }

    package mutating func resume() { resumed += 1 }
    package mutating func fail(_ text: String, at now: Moment) { findings.add(now, "watch", text) }

    package mutating func event(_ key: String, _ value: Int, at now: Moment) {
        events += 1
        var stream = streams[key] ?? Stream()
        guard value > stream.last else {
            return findings.add(now, key, "the watch showed \(value) after \(stream.last)")
        }
        for missed in stream.unseen where missed < value {
            findings.add(now, key, "the watch showed \(value) and had left out \(missed)")
        }
        stream.unseen.removeAll { $0 <= value }
        stream.last = value
        streams[key] = stream
    }

    /// Whether every acknowledged change was shown or reported as left out.
    package var hasCaughtUp: Bool { streams.values.allSatisfy(\.unseen.isEmpty) }

    package mutating func end(at now: Moment) {
        for (key, stream) in streams.sorted(by: { $0.key < $1.key }) {
            for missed in stream.unseen { findings.add(now, key, "the watch never showed \(missed)") }
        }
    }
}

/// Counters that several clients increase with optimistic updates.
package struct CounterChecker: Sendable {
    private struct Counter {
        var acknowledged = 0
        var unknown = 0
        var highest = 0
        /// Acknowledged results close to the highest one; an older one cannot be acknowledged now.
        var recent: Set<Int> = []
    }
    private static let recentMax = 1000
    private var counters: [String: Counter] = [:]
    package private(set) var updates = 0
    package private(set) var conflicts = 0
    package private(set) var findings = Findings()

    package init() {}

    package mutating func conflict() { conflicts += 1 }
    package mutating func lostAnswer(_ key: String) { counters[key, default: Counter()].unknown += 1 }

    /// An update from `value - 1` to `value` was acknowledged.
    package mutating func acknowledge(_ key: String, _ value: Int, at now: Moment) {
        updates += 1
        var counter = counters[key] ?? Counter()
        counter.acknowledged += 1
        if value <= counter.highest - Self.recentMax || !counter.recent.insert(value).inserted {
            findings.add(now, key, "two updates to \(value) were acknowledged: one overwrote the other")
        }
        counter.highest = max(counter.highest, value)
        if counter.recent.count > 2 * Self.recentMax {
            let floor = counter.highest - Self.recentMax
            counter.recent = counter.recent.filter { $0 > floor }
        }
        counters[key] = counter
    }

    package mutating func end(stored: [String: Int], at now: Moment) {
        for (key, counter) in counters.sorted(by: { $0.key < $1.key }) {
            let value = stored[key] ?? 0
            let most = counter.acknowledged + counter.unknown
            if value < counter.acknowledged || value > most {
                let range = "\(counter.acknowledged) to \(most)"
                findings.add(now, key, "the counter is \(value) after \(range) updates")
            }
        }
        if updates == 0 { findings.add(now, "all counters", "no update was acknowledged in the whole run") }
    }
}

/// A lease that clients hold in turn, as controllers with leader election do.
package struct LeaseChecker: Sendable {
    private var claims: [String: Moment] = [:]
    package private(set) var renewals = 0
    package private(set) var changes = 0
    private var holder = ""
    package private(set) var findings = Findings()

    package init() {}

    /// `holder` knows since `from` that it holds the lease, and relies on that until `until`.
    package mutating func claim(_ holder: String, from: Moment, until: Moment) {
        renewals += 1
        guard from < until else { return }
        for (other, end) in claims.sorted(by: { $0.key < $1.key }) where other != holder && end > from {
            findings.add(from, "lease", "\(holder) holds it, and \(other) still relies on it for \(end - from) ms")
        }
        if holder != self.holder { changes += 1 }
        self.holder = holder
        claims[holder] = until
    }

    package mutating func end(at now: Moment) {
        if renewals == 0 { findings.add(now, "lease", "no client got the lease in the whole run") }
    }
}
