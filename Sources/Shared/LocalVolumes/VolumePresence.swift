// What the cluster knows about the data of a claim on a node's own disk. It is a condition of the claim, so it outlives
// that disk, and a worker needs no new right to write it. No I/O.
import API

package enum VolumePresence: Hashable, Sendable {
    package enum Cause: String, CaseIterable, Sendable {
        /// The directory is missing, another one without files has its place, or the device has only zeros.
        case missing = "DataMissing"
        /// Another directory has taken the place of the volume's, and a program still writes to it.
        case beingCopied = "CopyInProgress"
        case nodeGone = "NodeRemoved"
        /// The claim's PersistentVolume does not exist.
        case volumeGone = "VolumeRemoved"
    }

    /// No worker has reported on the claim. That does not mean that its volume is new: see `EmptyStart`.
    case unreported
    /// The times are in seconds since 1970. Each change between these two cases has a later one.
    case present(since: Double)
    case lost(Cause, since: Double)

    package static let conditionType: String = "VolumePresent"
    /// A worker declares this in its Node's `status.declaredFeatures` if it reports presence and keeps deleted volumes.
    package static let workerFeature: String = "Tern/ReportsVolumes"

    package init(of claim: JSON) {
        guard let condition = Self.conditions(of: claim).first(where: Self.isOwn) else {
            self = .unreported
            return
        }
        let since: Double = condition["lastTransitionTime"]?.string.flatMap { Timestamp.parse($0) } ?? 0
        let cause: Cause = condition["reason"]?.string.flatMap { Cause(rawValue: $0) } ?? .missing
        self = condition["status"] == "False" ? .lost(cause, since: since) : .present(since: since)
    }

    package static func isReported(by node: JSON) -> Bool {
        node["status", "declaredFeatures"]?.elements.contains(.string(workerFeature)) ?? false
    }

    /// Nil unless the data is lost.
    package var cause: Cause? { if case .lost(let cause, _) = self { cause } else { nil } }

    var since: Double? {
        switch self {
        case .unreported: nil
        case .present(let since), .lost(_, let since): since
        }
    }

    /// The merge patch for the claim's status that reports a loss, or without a `cause` that the data is there. Nil if
    /// the claim says so already. The time identifies a loss, so it rises even if the clock does not.
    package static func patch(of claim: JSON, cause: Cause?, now: Double) -> JSON? {
        let old: VolumePresence = VolumePresence(of: claim)
        guard old == .unreported || old.cause != cause else { return nil }
        let isSameLoss: Bool = old.cause != nil && cause != nil
        let since: Double = old.since.map { isSameLoss ? $0 : max($0 + 1, now) } ?? now
        var condition: JSON = [
            "type": .string(conditionType), "status": cause == nil ? "True" : "False",
            "lastTransitionTime": .string(Timestamp.text(since.rounded(.down)))
        ]
        if let cause { condition["reason"] = .string(cause.rawValue) }
        let all: [JSON] = conditions(of: claim).filter { !isOwn($0) } + [condition]
        return ["metadata": ["resourceVersion": .string(claim.resourceVersion)], "status": ["conditions": .array(all)]]
    }

    private static func conditions(of claim: JSON) -> [JSON] { claim["status", "conditions"]?.elements ?? [] }
    private static func isOwn(_ condition: JSON) -> Bool { condition["type"]?.string == conditionType }
}
