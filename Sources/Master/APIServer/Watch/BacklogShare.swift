// Charges a watch's unsent backlog to its account's budget for unread responses. The charge is zero while the client
// keeps up, and otherwise grows in steps. It is taken on the watch feed's event loop and released on the connection's.
import NetHTTP
import Objects
import Synchronization

final class BacklogShare: Sendable {
    /// The result of `take`: the existing charge suffices, the charge was raised, or the account's budget is used up.
    enum Outcome { case enough, more, tooMuch }

    static let stepBytes = 256 << 10
    private let budget: FairBudget
    private let user: UserInfo
    private let held = Atomic<Int>(0)

    init(_ budget: FairBudget, _ user: UserInfo) {
        self.budget = budget
        self.user = user
    }

    deinit { releaseAll() }

    /// Takes a share for the bytes that the client has not read yet.
    func take(_ pendingBytes: Int) -> Outcome {
        guard pendingBytes > Shares.smallAnswerBytes else { return .enough }
        let wanted = (pendingBytes + Self.stepBytes - 1) / Self.stepBytes * Self.stepBytes
        let more = wanted - held.load(ordering: .relaxed)
        guard more > 0 else { return .enough }
        guard budget.acquire(more, by: user) else { return .tooMuch }
        held.wrappingAdd(more, ordering: .relaxed)
        return .more
    }

    /// Releases the charge, because the client has caught up or disconnected.
    func releaseAll() {
        let all = held.exchange(0, ordering: .relaxed)
        if all > 0 { budget.release(all, by: user.name) }
    }
}
