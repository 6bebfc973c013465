// A dictionary with a secondary index. The index entries are computed from each value, so that values can be found
// without a full scan.

/// Values by key and by index entry. Returned lists are sorted by key.
package struct IndexedValues<Value: Sendable>: Sendable {
    package private(set) var byKey: [String: Value] = [:]
    /// The keys of the values under each index entry. An entry is any string to look values up by, such as a node's
    /// name. The keys are kept in order, because an entry is read more often than it changes.
    private var index: [String: [String]] = [:]
    /// All keys in order. They are kept from the first read of `all` on, which most collections never have.
    private var orderedKeys: [String]?
    private let entries: (@Sendable (Value) -> [String])?

    /// `entries` returns the index entries of a value. Without it there is no index.
    package init(entries: (@Sendable (Value) -> [String])? = nil) { self.entries = entries }

    package var keys: [String] { orderedKeys ?? Array(byKey.keys).sorted() }
    package var all: [Value] {
        mutating get {
            orderedKeys = keys
            return values(keys)
        }
    }

    /// The values that are wanted. Only their keys are sorted, so this is cheaper than filtering `all`.
    package func all(where isWanted: (Value) -> Bool) -> [Value] {
        var keys: [String] = []
        for (key, value) in byKey where isWanted(value) { keys.append(key) }
        return keys.sorted().compactMap { byKey[$0] }
    }

    /// The values under an index entry.
    package func values(_ entry: String) -> [Value] { values(index[entry] ?? []) }

    /// The values under whichever of these index entries has the fewest values.
    /// This narrows a search for values that have all the entries; the caller still has to check the others.
    package func values(underShortestOf entries: [String]) -> [Value] {
        values(entries.map { index[$0] ?? [] }.min { $0.count < $1.count } ?? [])
    }

    private func values(_ keys: [String]) -> [Value] { keys.compactMap { byKey[$0] } }

    /// Adds the key to the sorted keys, or removes it.
    private static func set(_ key: String, isMember: Bool, in keys: inout [String]) {
        var (low, high): (Int, Int) = (0, keys.count)
        while low < high {
            let middle: Int = (low + high) / 2
            if keys[middle] < key { low = middle + 1 } else { high = middle }
        }
        guard isMember != (low < keys.count && keys[low] == key) else { return }
        if isMember { keys.insert(key, at: low) } else { keys.remove(at: low) }
    }

    /// Sets the value of a key, or removes the key if `value` is nil. Returns the previous value.
    package mutating func set(_ key: String, _ value: Value?) -> Value? {
        let old = if let value { byKey.updateValue(value, forKey: key) } else { byKey.removeValue(forKey: key) }
        if (old == nil) != (value == nil), var keys = orderedKeys.take() {
            Self.set(key, isMember: value != nil, in: &keys)
            orderedKeys = keys
        }
        guard let entries else { return old }
        let (oldEntries, newEntries) = (old.map(entries) ?? [], value.map(entries) ?? [])
        if oldEntries == newEntries { return old }
        for entry in Self.entries(oldEntries, without: newEntries) {
            Self.set(key, isMember: false, in: &index[entry, default: []])
            if index[entry]?.isEmpty == true { index[entry] = nil }
        }
        for entry in Self.entries(newEntries, without: oldEntries) {
            Self.set(key, isMember: true, in: &index[entry, default: []])
        }
        return old
    }

    private static func entries(_ entries: [String], without others: [String]) -> [String] {
        if entries.isEmpty || others.isEmpty { return entries }
        let others = Set(others)
        return entries.filter { !others.contains($0) }
    }

    /// Makes room for this many values.
    mutating func reserveCapacity(_ count: Int) { byKey.reserveCapacity(count) }
}
