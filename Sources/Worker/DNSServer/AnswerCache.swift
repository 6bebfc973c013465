// Caches positive and negative answers from upstream DNS servers. It is limited in entries and bytes, and evicts the
// oldest entries first. No I/O: the time is an argument.
import NetDNS

package struct AnswerCache: Sendable {
    package static let entriesMax = 10_000
    package static let bytesMax = 8 << 20
    /// Larger answers are not cached.
    private static let answerBytesMax = bytesMax / 64

    /// The cache key. It includes the client's DNSSEC flags, because they affect the answer.
    package struct Key: Hashable, Sendable {
        var question: DNSQuestion
        var wantsSignatures: Bool
        var checkingDisabled: Bool
        var wantsAuthenticity: Bool

        /// `query` supplies only the flags. `question` differs from its question when the target of an alias is
        /// resolved.
        package init(_ query: DNSQuery, _ question: DNSQuestion) {
            self.question = question
            wantsAuthenticity = query.wantsAuthenticity
            (wantsSignatures, checkingDisabled) = (query.wantsSignatures, query.checkingDisabled)
        }
    }

    private struct Entry: Sendable {
        var answer: ForwardedAnswer
        var storedAt: Int
        var serial: UInt64
    }
    private var entries: [Key: Entry] = [:]
    /// The keys in insertion order, starting at index `orderStart`. A key that was added again appears more than once;
    /// only the occurrence whose `serial` matches its entry is current.
    private var insertionOrder: [(key: Key, serial: UInt64)] = []
    private var orderStart = 0
    private var bytes = 0
    private var serial: UInt64 = 0

    package init() {}

    package var count: Int { entries.count }

    /// A cached answer and its age, which the caller subtracts from the records' TTL. `now` is in seconds.
    package mutating func find(_ key: Key, now: Int) -> (answer: ForwardedAnswer, age: UInt32)? {
        guard let entry = entries[key] else { return nil }
        let age = UInt32(clamping: now - entry.storedAt)
        guard age < entry.answer.secondsToKeep else {
            remove(key)
            return nil
        }
        return (entry.answer, age)
    }

    package mutating func add(_ answer: ForwardedAnswer, _ key: Key, now: Int) {
        guard answer.secondsToKeep > 0, answer.size <= Self.answerBytesMax else { return }
        remove(key)
        serial += 1
        entries[key] = Entry(answer: answer, storedAt: now, serial: serial)
        insertionOrder.append((key, serial))
        bytes += answer.size
        // Evict the oldest entries. The last condition bounds the outdated keys in `insertionOrder`.
        while entries.count > Self.entriesMax || bytes > Self.bytesMax
            || insertionOrder.count - orderStart > 2 * Self.entriesMax
        {
            let oldest = insertionOrder[orderStart]
            orderStart += 1
            if entries[oldest.key]?.serial == oldest.serial { remove(oldest.key) }
        }
        if orderStart > Self.entriesMax {
            insertionOrder.removeFirst(orderStart)
            orderStart = 0
        }
    }

    private mutating func remove(_ key: Key) {
        if let old = entries.removeValue(forKey: key) { bytes -= old.answer.size }
    }
}
