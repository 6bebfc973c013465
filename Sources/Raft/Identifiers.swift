// Raft's counters and IDs. Each is a distinct type, so that an index is never passed where a term is meant. Arithmetic
// wraps instead of trapping, because values also come from other peers. `Message.isWellFormed` rejects a value above
// `counterMax` before it is used.

/// The greatest term or index that a message may have; additions to it cannot wrap.
package let counterMax: UInt64 = 1 << 62

/// A period with at most one leader (Raft §5.1).
package struct Term: RawRepresentable, Hashable, Comparable, Sendable, CustomStringConvertible {
    package var rawValue: UInt64
    package init(rawValue: UInt64) { self.rawValue = rawValue }
    package init(_ value: UInt64) { rawValue = value }
    package static let zero = Term(0)
    package var next: Term { Term(rawValue &+ 1) }
    package static func < (left: Term, right: Term) -> Bool { left.rawValue < right.rawValue }
    package var description: String { String(rawValue) }
}

/// A position in the log. The first entry has index 1; 0 means "before the first entry".
package struct LogIndex: RawRepresentable, Hashable, Comparable, Sendable, CustomStringConvertible {
    package var rawValue: UInt64
    package init(rawValue: UInt64) { self.rawValue = rawValue }
    package init(_ value: UInt64) { rawValue = value }
    package static let zero = LogIndex(0)
    package var next: LogIndex { LogIndex(rawValue &+ 1) }
    /// The previous index; zero stays zero.
    package var previous: LogIndex { LogIndex(rawValue == 0 ? 0 : rawValue - 1) }
    package static func < (left: LogIndex, right: LogIndex) -> Bool { left.rawValue < right.rawValue }
    package static func + (left: LogIndex, right: UInt64) -> LogIndex { LogIndex(left.rawValue &+ right) }
    /// How far `self` is after `other`; 0 if it is not after it.
    package func distance(after other: LogIndex) -> UInt64 { rawValue > other.rawValue ? rawValue - other.rawValue : 0 }
    package var description: String { String(rawValue) }
}

/// The ID of a Raft member. It is never reused within a cluster.
package struct PeerID: RawRepresentable, Hashable, Comparable, Sendable, CustomStringConvertible {
    package var rawValue: UInt64
    package init(rawValue: UInt64) { self.rawValue = rawValue }
    package init(_ value: UInt64) { rawValue = value }
    package static func < (left: PeerID, right: PeerID) -> Bool { left.rawValue < right.rawValue }
    package var description: String { String(rawValue) }
}

/// Identifies one `Save`, a request to make Raft's state durable. The IDs increase while the process runs, and begin
/// again after a restart.
package struct SaveID: RawRepresentable, Hashable, Comparable, Sendable {
    package var rawValue: UInt64
    package init(rawValue: UInt64) { self.rawValue = rawValue }
    package static func < (left: SaveID, right: SaveID) -> Bool { left.rawValue < right.rawValue }
}

/// Identifies a linearizable read. The caller chooses an ID that is unique while the process runs.
package struct ReadID: RawRepresentable, Hashable, Comparable, Sendable {
    package var rawValue: UInt64
    package init(rawValue: UInt64) { self.rawValue = rawValue }
    package init(_ value: UInt64) { rawValue = value }
    package static func < (left: ReadID, right: ReadID) -> Bool { left.rawValue < right.rawValue }
}

/// The injected source of randomness (SplitMix64): the same seed gives the same run.
package struct SeededGenerator: RandomNumberGenerator, Sendable {
    package var state: UInt64
    package init(seed: UInt64) { state = seed }
    package mutating func next() -> UInt64 {
        state &+= 0x9e37_79b9_7f4a_7c15
        var z = state
        z = (z ^ (z >> 30)) &* 0xbf58_476d_1ce4_e5b9
        z = (z ^ (z >> 27)) &* 0x94d0_49bb_1331_11eb
        return z ^ (z >> 31)
    }
}
