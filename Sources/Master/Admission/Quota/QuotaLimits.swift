// Remembers which resources each stored ResourceQuota limits, so that a write parses only the quotas that count it.
import KVCore
import Synchronization

final class QuotaLimits: Sendable {
    private struct Entry {
        /// The quota's bytes in the store. The entry holds only while they are the same.
        var stored: [UInt8]
        var names: [String]
    }

    /// Entries of deleted quotas stay until there are so many entries, and then all are dropped.
    private static let entriesMax: Int = 10_000
    private let entries: Mutex<[Key: Entry]> = Mutex([:])

    /// The names in the quota's `status.hard`; nil if they were not recorded for this version of it.
    func names(of quota: KeyValue) -> [String]? {
        entries.withLock { $0[quota.key].flatMap { $0.stored == quota.value ? $0.names : nil } }
    }

    func record(_ names: [String], of quota: KeyValue) {
        entries.withLock { entries in
            if entries.count >= Self.entriesMax { entries = [:] }
            entries[quota.key] = Entry(stored: quota.value, names: names)
        }
    }
}
