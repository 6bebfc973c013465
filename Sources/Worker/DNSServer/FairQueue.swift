// A bounded queue in which clients take turns, so that a client with many waiting items delays another by only one
// of them. No I/O.
import NIOCore
import NetConnections

package struct FairQueue<Item: Sendable>: Sendable {
    private var slots: FairSlots
    private var waiting: [String: CircularBuffer<Item>] = [:]
    /// The clients that have waiting items, in the order of their turns.
    private var turns: CircularBuffer<String> = []

    /// The clients share `limit` places, as `FairSlots` describes.
    package init(limit: Int) { slots = FairSlots(limit) }

    /// Returns false, and keeps nothing, if the client has used its share.
    package mutating func add(_ item: Item, from client: String) -> Bool {
        guard slots.reserve(client) else { return false }
        if waiting[client] == nil { turns.append(client) }
        waiting[client, default: []].append(item)
        return true
    }

    /// Removes the oldest item of the client whose turn it is.
    package mutating func take() -> Item? {
        guard let client = turns.popFirst(), let item = waiting[client]?.popFirst() else { return nil }
        slots.release(client)
        if waiting[client]?.isEmpty == true { waiting[client] = nil } else { turns.append(client) }
        return item
    }
}
