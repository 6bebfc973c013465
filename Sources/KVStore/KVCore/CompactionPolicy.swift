// Automatic compaction: how much history the store keeps when no client compacts. Each member has its own setting, and
// the leader's applies.

/// When the leader proposes a compaction.
package enum CompactionPolicy: Hashable, Sendable {
    /// Compacts only when a client asks.
    case never
    /// Removes history that is older than this. The removal may be up to `periodMilliseconds` late.
    case age(milliseconds: Int64)
    /// Removes all but this many of the newest revisions.
    case revisions(Int64)

    static let hourMilliseconds: Int64 = 3_600_000
    static let revisionsPeriodMilliseconds: Int64 = 300_000
    /// The maximum number of samples that `RevisionSamples` has to keep for `age`.
    static let samplesMax: Int64 = 64

    /// The time between two compactions. For `age` it is the age itself, capped at an hour. It is longer only if the
    /// age would otherwise need more than `samplesMax` samples.
    var periodMilliseconds: Int64 {
        switch self {
        case .never: Self.hourMilliseconds
        case .age(let age): max(1, age / Self.samplesMax, min(age, Self.hourMilliseconds))
        case .revisions: Self.revisionsPeriodMilliseconds
        }
    }
}

/// Records which revision was current at earlier times, as far back as the policy needs. A restarted member starts
/// without samples.
struct RevisionSamples: Sendable {
    private var samples: [(time: Int64, revision: Revision)] = []

    /// Records the current revision, and returns the newest recorded one that is at least `age` old.
    mutating func record(_ revision: Revision, now: Int64, age: Int64) -> Revision? {
        var target: Revision?
        if let due = samples.lastIndex(where: { now &- $0.time >= age }) {
            target = samples[due].revision
            samples.removeFirst(due + 1)
        }
        samples.append((now, revision))
        return target
    }
}
