// Caches positive and negative answers from upstream DNS servers. It is limited in entries and bytes, and evicts the
// oldest entries first. No I/O: the time is an argument.
import NetDNS

package struct AnswerCache: Sendable {
    package static let entriesMax = 10_000
    package static let bytesMax = 8 << 20

    /// The cache key. It includes the client's DNSSEC flags, because they affect the answer.
    package struct Key: Hashable, Sendable {
        var question: DNSQuestion
        var wantsSignatures: Bool
        var checkingDisabled: Bool

        package init(_ query: DNSQuery, _ question: DNSQuestion) {
            self.question = question
            (wantsSignatures, checkingDisabled) = (query.wantsSignatures, query.checkingDisabled)
        }
    }

    private struct Entry: Sendable {
        var answer: ForwardedAnswer
        var since: Int
        var number: UInt64
    }
    private var entries: [Key: Entry] = [:]
    /// The keys in insertion order, starting at index `first`. A key that was added again appears more than once; only
    /// the occurrence whose `number` matches its entry is current.
    private var order: [(key: Key, number: UInt64)] = []
    private var first = 0
    private var bytes = 0
    private var number: UInt64 = 0

    package init() {}

    package var count: Int { entries.count }

    /// A cached answer and its age, which the caller subtracts from the records' TTL. `now` is in seconds.
    package mutating func find(_ key: Key, now: Int) -> (answer: ForwardedAnswer, age: UInt32)? {
        guard let entry = entries[key] else { return nil }
        let age = UInt32(clamping: now - entry.since)
        guard age < entry.answer.secondsToKeep else {
            remove(key)
            return nil
        }
        return (entry.answer, age)
    }

    package mutating func add(_ answer: ForwardedAnswer, _ key: Key, now: Int) {
        guard answer.secondsToKeep > 0, answer.size <= Self.bytesMax / 64 else { return }
        remove(key)
        number += 1
        entries[key] = Entry(answer: answer, since: now, number: number)
        order.append((key, number))
        bytes += answer.size
        while entries.count > Self.entriesMax || bytes > Self.bytesMax || order.count - first > 2 * Self.entriesMax {
            let oldest = order[first]
            first += 1
            if entries[oldest.key]?.number == oldest.number { remove(oldest.key) }
        }
        if first > Self.entriesMax {
            order.removeFirst(first)
            first = 0
        }
    }

    private mutating func remove(_ key: Key) {
        if let old = entries.removeValue(forKey: key) { bytes -= old.answer.size }
    }
}
