// The entries of one kind, in a fixed number of slots. Each kind has a shelf of its own, so a storm of one kind leaves
// the others alone. A full shelf drops only what has expired, and otherwise folds two entries into one. No I/O.

package struct HistoryShelf: Sendable {
    package static let slotCount: Int = 100
    package static let retentionMilliseconds: Int64 = 30 * 86_400_000
    /// After so many entries about one subject within `burstMilliseconds`, further ones are folded into the last.
    private static let burstEntriesMax: Int = 5
    private static let burstMilliseconds: Int64 = 600_000
    /// A burst that goes on gets a new entry after this time, so that its first ones can expire.
    private static let burstLengthMax: Int64 = 86_400_000

    private typealias Slot = (key: Int, value: HistoryEntry)
    var slots: [Int: HistoryEntry] = [:]

    /// Adds an entry, and returns the slots that have changed.
    mutating func add(_ entry: HistoryEntry, now: Int64) -> [Int] {
        defer { precondition(slots.count <= Self.slotCount, "\(slots.count) entries of \(entry.kind)") }
        if let burst = burst(of: entry) {
            slots[burst.key] = burst.value.folding(entry)
            return [burst.key]
        }
        let oldest: Int64 = now - Self.retentionMilliseconds
        if let free = (0..<Self.slotCount).first(where: { (slots[$0]?.lastTime ?? .min) < oldest }) {
            slots[free] = entry
            return [free]
        }
        let spare: Int = Self.slotCount
        let (first, second): (Slot, Slot) = Self.closestPair(Array(slots) + [(key: spare, value: entry)])
        let (kept, freed): (Int, Int) = (min(first.key, second.key), max(first.key, second.key))
        slots[kept] = first.value.folding(second.value)
        if freed == spare { return [kept] }
        slots[freed] = entry
        return [kept, freed]
    }

    /// The entry of which the new one is a repetition, if there is one.
    private func burst(of entry: HistoryEntry) -> Slot? {
        let recent: [Slot] = slots.filter { (slot: Slot) -> Bool in
            slot.value.subject == entry.subject && abs(entry.time - slot.value.lastTime) <= Self.burstMilliseconds
                && entry.time - slot.value.time <= Self.burstLengthMax
        }
        guard let last = recent.max(by: { ($0.value.lastTime, $0.key) < ($1.value.lastTime, $1.key) }) else {
            return nil
        }
        switch entry.kind {
        case .eviction: return last
        case .repair where entry.message == last.value.message: return last
        case .repair: return recent.count >= Self.burstEntriesMax ? last : nil
        default: return last.value.count > 1 || recent.count >= Self.burstEntriesMax ? last : nil
        }
    }

    /// The two entries whose folding loses least: neighbours in time, and by preference about the same subject.
    private static func closestPair(_ unordered: [Slot]) -> (Slot, Slot) {
        let all: [Slot] = unordered.sorted { ($0.value.time, $0.key) < ($1.value.time, $1.key) }
        var best: (loss: Int64, first: Int, second: Int) = (.max, 0, 1)
        var lastBySubject: [String: Int] = [:]
        for index in all.indices {
            let sameSubject: Int? = lastBySubject.updateValue(index, forKey: all[index].value.subject)
            for earlier in [sameSubject ?? -1, index - 1] where earlier >= 0 {
                let loss: Int64 = loss(all[earlier].value, all[index].value)
                if loss < best.loss { best = (loss, earlier, index) }
            }
        }
        return (all[best.first], all[best.second])
    }

    /// The time that the folded entry would span. To lose a subject's name counts a hundred times as much.
    private static func loss(_ first: HistoryEntry, _ second: HistoryEntry) -> Int64 {
        let span: Int64 = max(first.lastTime, second.lastTime) - first.time
        return first.subject == second.subject ? span : (span + 60_000) * 100
    }
}
