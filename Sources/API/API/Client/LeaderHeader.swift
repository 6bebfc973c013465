// The header in responses to `/livez` and `/healthz` that tells load balancers whether a master has a leader. Masters
// of earlier versions do not send it, so a missing header means that the state is unknown.

package enum LeaderHeader {
    package static let name = "tern-leader"
    /// The header's values: the master knows a leader, or it knows none or cannot keep up with it.
    package static let known = "known"
    package static let none = "none"
}
