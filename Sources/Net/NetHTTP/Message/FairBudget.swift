// Shares a limited resource (bytes, request slots, watches) fairly among parties. A party may hold at most as much as
// remains free. So one party gets half, n parties get about 1/(n+1) each, and a newcomer always finds some left. It is
// thread-safe. Everything taken must be returned exactly once.
import Synchronization

package final class FairBudget: Sendable {
    private struct State {
        var total = 0
        var held: [String: Int] = [:]
    }

    package let limit: Int
    private let alwaysOne: Bool
    private let state = Mutex(State())

    /// With `alwaysOne` a party that holds nothing gets its whole request, even above the limit.
    package init(limit: Int, alwaysOne: Bool = false) {
        self.limit = limit
        self.alwaysOne = alwaysOne
    }

    /// All that is held.
    package var total: Int { state.withLock { $0.total } }

    /// Acquires `amount` for `party`, and returns false if that would exceed the party's fair share. A privileged party
    /// is bound only by the total limit.
    package func acquire(_ amount: Int, by party: String, isPrivileged: Bool = false) -> Bool {
        state.withLock { state in
            let own = state.held[party] ?? 0
            let free = limit - state.total
            let isFair = amount <= free && (isPrivileged || own + amount <= free)
            guard isFair || (alwaysOne && own == 0) else { return false }
            state.total += amount
            state.held[party] = own + amount
            return true
        }
    }

    package func release(_ amount: Int, by party: String) {
        state.withLock { state in
            state.total -= amount
            let left = (state.held[party] ?? 0) - amount
            precondition(left >= 0 && state.total >= 0, "\(party) gave back \(amount) more than it held")
            state.held[party] = left == 0 ? nil : left
        }
    }
}

/// The bytes that one request body holds in a budget. They are returned when the last copy of the request is released.
final class BodyShare: Sendable {
    private let budget: FairBudget
    private let party: String
    private let bytes = Atomic<Int>(0)

    init(_ budget: FairBudget, party: String) {
        self.budget = budget
        self.party = party
    }

    deinit { budget.release(held, by: party) }

    var held: Int { bytes.load(ordering: .relaxed) }

    func grow(by more: Int) -> Bool {
        guard budget.acquire(more, by: party) else { return false }
        bytes.wrappingAdd(more, ordering: .relaxed)
        return true
    }
}
