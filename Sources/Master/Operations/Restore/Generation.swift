// The first revision of a restored or recovered store. It is the time of the restore in microseconds since 1970, so it
// lies above all revisions of earlier generations, whichever backup they began with (decision 0059). No I/O.
import KVCore

package enum Generation {
    /// The amount by which the revision rises if no time can be used.
    package static let bumpWithoutTime: Int64 = 1_000_000_000
    /// JavaScript and jq keep integers exact up to 2^53. The rest is room for the generation's own writes.
    private static let firstRevisionMax: Int64 = (1 << 53) - (1 << 44)

    /// The amount that raises `revision` to the generation of this time; nil if that is not above it, or too large.
    package static func bump(from revision: Revision, atUnixMilliseconds time: Int64) -> Int64? {
        guard (1...firstRevisionMax / 1000).contains(time), time * 1000 > revision.rawValue else { return nil }
        return time * 1000 - revision.rawValue
    }

    /// The amount for members that share only a snapshot. It goes by the time of the restored revision `target`, so
    /// that different states get different revisions. `revision` is the snapshot's last one.
    package static func bump(from revision: Revision, restoring target: Revision, times: [RevisionTime]) -> Int64 {
        let time: Int64 = times.last { $0.revision <= target }?.unixMilliseconds ?? 0
        return max(bumpWithoutTime, bump(from: revision, atUnixMilliseconds: time) ?? 0)
    }
}
