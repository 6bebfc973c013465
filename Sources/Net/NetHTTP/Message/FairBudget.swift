// Shares a limited resource (bytes, request slots, watches) fairly among parties, such as users or hosts. A party may
// hold at most as much as remains free. So one party gets half, n parties get about 1/(n+1) each, and a newcomer always
// finds some left. It is thread-safe. Everything acquired must be released exactly once.
import Synchronization

package final class FairBudget: Sendable {
    private struct State {
        var total = 0
        var held: [String: Int] = [:]
    }

    package let limit: Int
    private let alwaysGrantsFirst: Bool
    private let state = Mutex(State())

    /// With `alwaysGrantsFirst` a party that holds nothing gets its whole request, even above the limit.
    package init(limit: Int, alwaysGrantsFirst: Bool = false) {
        self.limit = limit
        self.alwaysGrantsFirst = alwaysGrantsFirst
    }

    /// The amount that all parties hold together.
    package var total: Int { state.withLock { $0.total } }

    /// Acquires `amount` for `party`, and returns false if that would exceed the party's fair share. A privileged party
    /// is bound only by the total limit.
    package func acquire(_ amount: Int, by party: String, isPrivileged: Bool = false) -> Bool {
        state.withLock { state in
            let heldByParty = state.held[party] ?? 0
            let free = limit - state.total
            let isFair = amount <= free && (isPrivileged || heldByParty + amount <= free)
            guard isFair || (alwaysGrantsFirst && heldByParty == 0) else { return false }
            state.total += amount
            state.held[party] = heldByParty + amount
            return true
        }
    }

    package func release(_ amount: Int, by party: String) {
        state.withLock { state in
            state.total -= amount
            let remaining = (state.held[party] ?? 0) - amount
            precondition(remaining >= 0 && state.total >= 0, "\(party) released \(amount), which is more than it held")
            state.held[party] = remaining == 0 ? nil : remaining
        }
    }
}

/// The bytes that one request body holds in a budget. They are returned when the last copy of the request is released.
final class BodyReservation: Sendable {
    private let budget: FairBudget
    private let party: String
    private let bytes = Atomic<Int>(0)

    init(_ budget: FairBudget, party: String) {
        self.budget = budget
        self.party = party
    }

    deinit { budget.release(held, by: party) }

    var held: Int { bytes.load(ordering: .relaxed) }

    /// Reserves more bytes. Returns false if the budget refuses them.
    func grow(by amount: Int) -> Bool {
        guard budget.acquire(amount, by: party) else { return false }
        bytes.wrappingAdd(amount, ordering: .relaxed)
        return true
    }
}
