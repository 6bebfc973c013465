// History that was read for several watches has a limit in memory, together with the events for each range.
import KVCore
import KVReplica
import Testing

private func items(_ count: Int, after: Revision) -> [RevisionEvents] {
    (1...Int64(count)).map { number in
        let revision = Revision(after.rawValue + number)
        let events = ["a", "b"].map { name in
            KVEvent(
                kind: .put,
                current: KeyValue(
                    key: Key(name), value: [1], createRevision: revision, modRevision: revision, version: 1),
                previous: nil)
        }
        return RevisionEvents(revision: revision, events: events)
    }
}

/// All of these ranges contain "a" and not "b", and each has its own array of deliveries.
private func range(_ number: Int) -> KeyRange { KeyRange(lower: Key("a"), upper: Key("a\(number)z")) }

@Test func `the deliveries of ranges count among the bytes of history in memory, and are removed with it`() {
    var passes = HistoryCache()
    passes.add(items(1000, after: Revision(1)), after: Revision(1))
    let alone = passes.bytes
    #expect(alone > 0)
    #expect(passes.next(range(0), after: Revision(1))?.deliveries.count == 1000)
    let one = passes.bytes - alone
    #expect(one >= 1000 * MemoryLayout<KVEvent>.stride)
    // A second request for the same range adds no bytes.
    #expect(passes.next(range(0), after: Revision(1))?.last == Revision(1001))
    #expect(passes.bytes == alone + one)
    for number in 1..<20 { _ = passes.next(range(number), after: Revision(1)) }
    #expect(passes.bytes == alone + HistoryCache.rangesMax * one)
    passes.removeAll()
    #expect(passes.bytes == 0 && passes.isEmpty)
}

@Test func `history in memory stays below its limit with deliveries for many ranges`() {
    var passes = HistoryCache()
    var start = Revision(1)
    for _ in 0..<12 {
        passes.add(items(10_000, after: start), after: start)
        for number in 0..<10 {
            #expect(passes.next(range(number), after: start)?.first == start.next)
            #expect(passes.bytes <= HistoryCache.bytesMax)
        }
        start = Revision(start.rawValue + 10_000)
    }
    #expect(!passes.isEmpty)
}
