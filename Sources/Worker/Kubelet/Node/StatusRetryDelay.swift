// The retry delay after a failed update of the node's status. It is under a second while the cluster starts or changes
// its leader. It grows when the API rejects the status, because a retry would be rejected too. No I/O.
import Pods

package struct StatusRetryDelay: Sendable, Equatable {
    package enum Outcome: Sendable {
        /// The status was written, or was already up to date.
        case written
        /// No answer, or a conflict with another writer.
        case missed
        /// The API rejected the status.
        case refused
    }

    package static let initialDelay: Nanoseconds = .second / 5
    package static let maxAfterMiss: Nanoseconds = .second
    package static let maxAfterRefusal: Nanoseconds = .seconds(10)

    package private(set) var delay = StatusRetryDelay.initialDelay

    package init() {}

    package mutating func record(_ outcome: Outcome) {
        switch outcome {
        case .written: delay = Self.initialDelay
        case .missed: delay = min(max(delay, Self.initialDelay) &+ Self.initialDelay / 10, Self.maxAfterMiss)
        case .refused: delay = min(delay &* 2, Self.maxAfterRefusal)
        }
    }
}
