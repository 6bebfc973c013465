// A fixed number of slots, such as queries or connections, shared fairly among clients. No I/O.

/// Limits each client to as many slots as are still free. So a single client gets at most half, and a client that
/// floods leaves slots for the others.
package struct FairPlaces: Sendable {
    package let most: Int
    private var held: [String: Int] = [:]
    private var total = 0

    package init(_ most: Int) { self.most = most }

    /// Takes a slot. Returns false if the client has used its share, or no slot is free.
    package mutating func reserve(_ client: String) -> Bool {
        guard held[client, default: 0] < most - total else { return false }
        held[client, default: 0] += 1
        total += 1
        return true
    }

    package mutating func leave(_ client: String) {
        guard let count = held[client] else { return }
        held[client] = count > 1 ? count - 1 : nil
        total -= 1
    }
}
