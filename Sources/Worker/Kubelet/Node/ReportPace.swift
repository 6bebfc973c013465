// The retry delay after a failed update of the node's status. It is under a second while the cluster starts or changes
// its leader. It grows when the API rejects the status, because a retry would be rejected too. No I/O.
import Pods

package struct ReportPace: Sendable, Equatable {
    package enum Outcome: Sendable {
        case written
        /// No answer, or a conflict with another writer.
        case missed
        /// The API rejected the status.
        case refused
    }

    package static let quick: Nanoseconds = .second / 5
    package static let missedMost: Nanoseconds = .second
    package static let refusedMost: Nanoseconds = .seconds(10)

    package private(set) var pause = ReportPace.quick

    package init() {}

    package mutating func note(_ outcome: Outcome) {
        switch outcome {
        case .written: pause = Self.quick
        case .missed: pause = min(max(pause, Self.quick) &+ Self.quick / 10, Self.missedMost)
        case .refused: pause = min(pause &* 2, Self.refusedMost)
        }
    }
}
