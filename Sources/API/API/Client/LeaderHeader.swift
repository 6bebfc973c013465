// The header in responses to `/livez` and `/healthz` that tells load balancers whether a master has a leader.

package enum LeaderHeader {
    package static let name = "tern-leader"
    /// The header's values: the master knows a leader, or it knows none or cannot keep up with it.
    package static let known = "known"
    package static let none = "none"

    /// In a response, the term of the leader with which the master is in contact. In a request, that of another master.
    package static let termName: String = "tern-term"
    /// The term of a master that has no leader, or leads without hearing a majority.
    package static let noTerm: UInt64 = 0

    /// In a response, the ports from which the asking machine has streams that cannot be resumed, separated by commas.
    package static let streamsName: String = "tern-streams"
}
