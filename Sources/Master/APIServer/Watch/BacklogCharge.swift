// Charges a watch's unsent backlog to its account's budget for unread responses. The charge is zero while the client
// keeps up, and otherwise grows in steps. It is taken on the watch feed's event loop and released on the connection's.
import NetHTTP
import Objects
import Synchronization

final class BacklogCharge: Sendable {
    /// The result of `charge`: the existing charge suffices, the charge was raised, or the account's budget is used up.
    enum Outcome { case sufficient, raised, overBudget }

    static let stepBytes = 256 << 10
    private let budget: FairBudget
    private let user: UserInfo
    private let chargedBytes = Atomic<Int>(0)

    init(_ budget: FairBudget, _ user: UserInfo) {
        self.budget = budget
        self.user = user
    }

    deinit { releaseAll() }

    /// Charges the budget for the bytes that the client has not read yet.
    func charge(_ pendingBytes: Int) -> Outcome {
        guard pendingBytes > AccountLimits.smallAnswerBytes else { return .sufficient }
        let roundedUp = (pendingBytes + Self.stepBytes - 1) / Self.stepBytes * Self.stepBytes
        let additional = roundedUp - chargedBytes.load(ordering: .relaxed)
        guard additional > 0 else { return .sufficient }
        guard budget.acquire(additional, by: user) else { return .overBudget }
        chargedBytes.wrappingAdd(additional, ordering: .relaxed)
        return .raised
    }

    /// Releases the charge, because the client has caught up or disconnected.
    func releaseAll() {
        let bytes = chargedBytes.exchange(0, ordering: .relaxed)
        if bytes > 0 { budget.release(bytes, by: user.name) }
    }
}
