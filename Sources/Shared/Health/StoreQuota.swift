// The size above which the store refuses to grow. Every master keeps the whole state in memory, so the smallest master
// decides: beyond its memory the kernel would kill it at each start. Its disk must have room too. No I/O.

package struct StoreQuota: Sendable {
    /// The memory that a master needs without objects.
    private static let baseBytes: Int64 = 64 << 20
    /// Objects take up to twice their size in memory, and the rest is for requests and a received snapshot.
    private static let bytesPerStoredByte: Int64 = 4
    private static let derivedBytes: ClosedRange<Int64> = (16 << 20)...(2 << 30)

    /// What this master could hold.
    package private(set) var ownBytes: Int64
    /// The same, whatever its disk.
    private let memoryQuotaBytes: Int64
    private let isChosen: Bool
    /// The quotas of the other masters, by name.
    package private(set) var others: [String: Int64] = [:]

    /// `chosenBytes` is the operator's choice, and `memoryBytes` the most that this process may get.
    package init(chosenBytes: Int64?, memoryBytes: Int64?) {
        let fitting: Int64 = memoryBytes.map { ($0 - Self.baseBytes) / Self.bytesPerStoredByte } ?? .max
        ownBytes = chosenBytes ?? min(max(fitting, Self.derivedBytes.lowerBound), Self.derivedBytes.upperBound)
        (memoryQuotaBytes, isChosen) = (ownBytes, chosenBytes != nil)
    }

    /// Lowers a default quota to the one for which the disk has room, but not below `floorBytes`.
    package mutating func fit(diskQuotaBytes: Int64, floorBytes: Int64) {
        guard !isChosen else { return }
        ownBytes = min(memoryQuotaBytes, max(diskQuotaBytes, floorBytes, Self.derivedBytes.lowerBound))
    }

    /// Takes the other members' `ownBytes`, by name. A member that tells none keeps its last one: it must fit when it
    /// returns.
    package mutating func hear(_ members: [String: Int64?]) {
        others = members.reduce(into: [:]) { known, member in
            known[member.key] = member.value.flatMap { $0 > 0 ? $0 : nil } ?? others[member.key]
        }
    }

    package var bytes: Int64 { others.values.reduce(ownBytes, min) }
}
