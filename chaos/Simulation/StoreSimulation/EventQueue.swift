// The order of events in a simulated world: by time, and by age for equal times. A heap, so that the order never
// depends on hashing.

import HeapModule
import KVCore
import Raft

/// An event in the world.
enum Event {
    case deliver(Delivery)
    /// The end of a rest; only the last one that was begun counts.
    case tick(host: Int, life: Int, rest: UInt64)
    /// Reading the state, which began at the start, is finished.
    case stateRead(host: Int, life: Int)
    case logDone(host: Int, life: Int)
    case stateDone(host: Int, life: Int)
    case maintain(host: Int, life: Int)
    /// A long command was executed.
    case executed(host: Int, life: Int, Executed)
    /// Work that a round of the loop left goes on, after other events.
    case goOn(host: Int, life: Int)
    case restart(host: Int)
    /// Questions of a host with an empty disk: it asks the others; another host is asked; that has answered.
    case inquire(host: Int, life: Int)
    case asked(Inquiry)
    case told(Inquiry, FoundingAnswer)
    /// An operator replaces a member that was refused.
    case operate(host: Int)
    /// The missing data directory of a host is back.
    case remount(host: Int)
    case hint(host: Int, lost: PeerID)
    case fault
    /// A host waits for the processor.
    case stall(host: Int)
    /// A fresh leader is cut off or crashes.
    case ambush(host: Int)
    /// A follower loses the entries that only it and the leader have, and the leader crashes.
    case betrayal(follower: Int, leader: Int)
    /// A leader with a lease is cut off, and the followers that gave promises are attacked.
    case siege(leader: Int, rival: Int)
    case bringBack(host: Int)
    case heal(Int)
    case flap(host: Int, left: UInt64)
    /// A watcher moves to another host, or finds a new one after its host is gone.
    case rewatch(Int, isMove: Bool)
    /// A client begins its next operation.
    case act(client: Int)
    case request(Request)
    case reply(Reply)
    case giveUp(client: Int, serial: UInt64)
}

/// The question whether a host is new.
struct Inquiry {
    var host: Int
    /// The process of `host`.
    var life: Int
    var other: Int
    var question: FoundingQuestion
    var round: Int
}

/// A message on its way, as bytes.
struct Delivery {
    var from: PeerID
    var to: PeerID
    var bytes: [UInt8]
}

struct EventQueue {
    /// Small, since the heap moves it; the event itself stays in its place.
    private struct Slot: Comparable {
        var time: UInt64
        var order: UInt64
        var place: Int

        static func < (left: Slot, right: Slot) -> Bool { (left.time, left.order) < (right.time, right.order) }
    }
    private var heap: Heap<Slot> = []
    private var events: [Event?] = []
    private var free: [Int] = []
    private var order: UInt64 = 0

    mutating func add(_ event: Event, at time: UInt64) {
        order += 1
        let place = free.popLast() ?? events.count
        if place == events.count { events.append(event) } else { events[place] = event }
        heap.insert(Slot(time: time, order: order, place: place))
    }

    mutating func next() -> (time: UInt64, event: Event)? {
        guard let slot = heap.popMin() else { return nil }
        guard let event = events[slot.place] else { preconditionFailure("an event without a place") }
        events[slot.place] = nil
        free.append(slot.place)
        return (slot.time, event)
    }
}
