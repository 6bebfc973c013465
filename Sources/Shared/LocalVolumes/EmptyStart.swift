// The permission to start a claim's pod on a volume without data. It is an annotation of the PersistentVolume, which no
// worker may write. The provisioner gives it to a new volume, and `tern volume accept-loss` to a lost one. It names the
// claim and its `VolumePresence`, so the worker's next report ends it. A volume without it counts as made. No I/O.
import API

package enum EmptyStart {
    package static let annotation: String = "tern.local/may-start-empty"

    /// The value of the annotation that holds while the claim stays as it is; nil if its data is present.
    package static func permission(for claim: JSON) -> String? {
        switch VolumePresence(of: claim) {
        case .unreported: claim.uid
        case .present: nil
        case .lost(_, let since): "\(claim.uid)@\(Timestamp.text(since))"
        }
    }

    package static func isAllowed(_ volume: JSON, _ claim: JSON) -> Bool {
        volume.annotations[annotation].map { $0 == permission(for: claim) } ?? false
    }

    /// Whether the claim has moved past the volume's permission. It is false for a claim from an outdated cache.
    package static func isSpent(_ volume: JSON, _ claim: JSON) -> Bool {
        guard let value = volume.annotations[annotation], let since = VolumePresence(of: claim).since else {
            return false
        }
        return value.split(separator: "@").last.flatMap { Timestamp.parse(String($0)) }.map { $0 < since } ?? true
    }

    /// The volume without its permission; nil if it has none.
    package static func withdrawn(from volume: JSON) -> JSON? {
        guard volume.annotations[annotation] != nil else { return nil }
        var changed: JSON = volume
        changed["metadata", "annotations", annotation] = nil
        return changed
    }
}
