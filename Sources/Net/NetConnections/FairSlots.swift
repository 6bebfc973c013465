// A fixed number of slots, such as queries or connections, shared fairly among clients. No I/O.

/// Limits each client to as many slots as are still free. So a single client gets at most half, and a client that
/// floods leaves slots for the others.
package struct FairSlots: Sendable {
    package let limit: Int
    private var slotsByClient: [String: Int] = [:]
    private var total = 0

    package init(_ limit: Int) { self.limit = limit }

    /// Takes a slot. Returns false if the client has used its share, or no slot is free.
    package mutating func reserve(_ client: String) -> Bool {
        guard slotsByClient[client, default: 0] < limit - total else { return false }
        slotsByClient[client, default: 0] += 1
        total += 1
        return true
    }

    package mutating func release(_ client: String) {
        guard let count = slotsByClient[client] else { return }
        slotsByClient[client] = count > 1 ? count - 1 : nil
        total -= 1
    }
}
