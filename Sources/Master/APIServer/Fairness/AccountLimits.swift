// Per-account limits on the requests and memory that clients can occupy on this master. Each account gets a fair share
// of each limit (see `FairBudget`); administrators may use a whole limit. `FlowControl` decides separately which
// request runs next.
import API
import NetHTTP
import Objects

package struct AccountLimits: Sendable {
    /// Slots for concurrent reads and writes. A request holds its slot until the client has read the response.
    let reads: FairBudget
    let writes: FairBudget
    /// Slots for open watches.
    let watchers: FairBudget
    /// Bytes of large responses that clients have not read yet.
    let answers: FairBudget
    /// Denied requests that wait for a ReadIndex to confirm the denial, by client address.
    package let pendingDenials: FairBudget

    /// A response up to this size is not charged to `answers`.
    static let smallAnswerBytes = 64 << 10

    init(reads: Int, writes: Int, watchers: Int, answerBytes: Int) {
        self.reads = FairBudget(limit: reads)
        self.writes = FairBudget(limit: writes)
        self.watchers = FairBudget(limit: watchers)
        // An account without unread responses is always granted one, even if it exceeds the limit.
        answers = FairBudget(limit: answerBytes, alwaysGrantsFirst: true)
        pendingDenials = FairBudget(limit: reads)
    }

    /// The 429 response for a request that exceeds a limit.
    package static let tooManyRequests = Status.tooManyRequests(
        "Too many requests, please try again later.", retryAfterSeconds: 1)
}

extension FairBudget {
    func acquire(_ amount: Int, by user: UserInfo) -> Bool {
        acquire(amount, by: user.name, isPrivileged: user.groups.contains("system:masters"))
    }
}
