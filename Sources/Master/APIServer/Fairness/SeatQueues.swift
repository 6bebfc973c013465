// The seats of one priority level and the requests that wait for them. Pure: the time is an argument, and equal calls
// give equal results. A request gets a seat at once if seats are free and no request waits. Otherwise a few of the
// level's queues are chosen by the hash of its flow (shuffle sharding), and it waits in the one with the least work. A
// flow that floods the level fills only its own queues, and another flow very probably has a queue without it. A free
// seat goes to the queue that has received the least service, counted in seats times seconds (start-time fair
// queueing).

package struct SeatQueues: Sendable {
    package struct Shape: Sendable, Equatable {
        /// The number of seats; nil for no limit.
        package var seats: Int?
        /// The number of queues. With 0, a request that finds no free seat is rejected.
        package var queues = 0
        /// The number of queues that one flow may use (`handSize`).
        package var hand = 0
        /// The maximum number of requests that may wait in one queue.
        package var lengthMax = 0
        /// The maximum number of queues. More would cost time and improve nothing.
        package static let queuesMax = 1024

        package init(seats: Int? = nil, queues: Int = 0, hand: Int = 0, lengthMax: Int = 0) {
            self.seats = seats
            self.queues = queues
            self.hand = hand
            self.lengthMax = lengthMax
        }
    }

    package typealias Ticket = UInt64

    package enum Refusal: String, Sendable, CaseIterable {
        case noSeat = "concurrency-limit"
        case queueFull = "queue-full"
        case timeout = "time-out"
        case cancelled = "cancelled"
    }

    package enum Arrival: Sendable, Equatable {
        case seated
        /// The request waits in a queue whose length, including this request, is `length`.
        case queued(Ticket, length: Int)
        case refused(Refusal)
    }

    /// The seats of a running request; `queue` is nil if it did not wait.
    package struct Holding: Sendable, Equatable {
        package var width: Int
        package var queue: Int?

        package init(width: Int, queue: Int? = nil) {
            self.width = width
            self.queue = queue
        }
    }

    /// A request that waited and now has its seats.
    package struct Start: Sendable, Equatable {
        package var ticket: Ticket
        package var holding: Holding
    }

    private struct Waiting {
        let ticket: Ticket
        let width: Int
    }

    private struct Queue {
        var waiting: [Waiting] = []
        var first = 0
        package var seatsInUse = 0
        var requestsInUse = 0
        var seatsWaiting = 0
        /// The virtual time at which the queue's next request starts.
        var next = 0.0

        var length: Int { waiting.count - first }
        var isIdle: Bool { length == 0 && seatsInUse == 0 }
        /// The number of seats that the next request takes.
        var head: Int? { first < waiting.count ? waiting[first].width : nil }

        mutating func removeFirst() -> Waiting {
            let request = waiting[first]
            first += 1
            if first == waiting.count || first > 64 {
                waiting.removeFirst(first)
                first = 0
            }
            seatsWaiting -= request.width
            return request
        }
    }

    /// The duration that a request is assumed to take. Its queue is charged the difference when the request ends.
    static let expectedSeconds = 0.003

    package private(set) var shape: Shape
    package private(set) var seatsInUse = 0
    package private(set) var seatsWaiting = 0
    package private(set) var requestsWaiting = 0
    private var queues: [Queue] = []
    /// The indexes of queues with waiting or running requests.
    private var busy: [Int] = []
    private var lastTicket: Ticket = 0
    private var virtualTime = 0.0
    private var changedAt = 0.0

    package init(_ shape: Shape) { self.shape = shape }

    /// Applies new limits. Returns the requests that may begin under them.
    package mutating func reshape(_ shape: Shape, now: Double) -> [Start] {
        advance(now)
        self.shape = shape
        return startWaiting()
    }

    /// Takes seats for a request if they are free and no request waits.
    mutating func takeFree(_ width: Int) -> Bool {
        guard requestsWaiting == 0, fits(width) else { return false }
        seatsInUse += width
        return true
    }

    /// Seats, queues or rejects a request. `flow` is a hash of its flow.
    package mutating func arrive(flow: UInt64, width: Int, now: Double) -> Arrival {
        if takeFree(width) { return .seated }
        guard shape.queues > 0 else { return .refused(.noSeat) }
        advance(now)
        let place = choose(flow)
        guard queues[place].length < shape.lengthMax else { return .refused(.queueFull) }
        if queues[place].isIdle { busy.append(place) }
        if queues[place].length == 0 { queues[place].next = max(queues[place].next, virtualTime) }
        lastTicket += 1
        queues[place].waiting.append(Waiting(ticket: lastTicket, width: width))
        queues[place].seatsWaiting += width
        seatsWaiting += width
        requestsWaiting += 1
        return .queued(lastTicket, length: queues[place].length)
    }

    /// Releases the seats of a request that ran for `seconds`. Returns the waiting requests that may begin now.
    package mutating func leave(_ holding: Holding, seconds: Double, now: Double) -> [Start] {
        if busy.isEmpty {
            seatsInUse -= holding.width
            return []
        }
        advance(now)
        seatsInUse -= holding.width
        if let place = holding.queue {
            queues[place].seatsInUse -= holding.width
            queues[place].requestsInUse -= 1
            queues[place].next += Double(holding.width) * (seconds - Self.expectedSeconds)
            settle(place)
        }
        return startWaiting()
    }

    /// Removes a waiting request. Others may begin then: a request for many seats at the head of its queue may have
    /// blocked them.
    package mutating func abandon(_ ticket: Ticket, now: Double) -> [Start] {
        advance(now)
        for place in busy {
            let queue = queues[place]
            guard let index = queue.waiting[queue.first...].firstIndex(where: { $0.ticket == ticket }) else { continue }
            let request = queues[place].waiting.remove(at: index)
            queues[place].seatsWaiting -= request.width
            seatsWaiting -= request.width
            requestsWaiting -= 1
            settle(place)
            return startWaiting()
        }
        return []
    }

    private func fits(_ width: Int) -> Bool {
        guard let seats = shape.seats else { return true }
        // A request for more seats than the level has runs alone.
        return seatsInUse + width <= seats || (seatsInUse == 0 && seats > 0)
    }

    /// Advances the virtual time by the service that each busy queue would have got from an equal split of the seats.
    private mutating func advance(_ now: Double) {
        let elapsed = now - changedAt
        changedAt = max(now, changedAt)
        guard elapsed > 0, !busy.isEmpty else { return }
        let served = min(seatsInUse + seatsWaiting, shape.seats ?? .max)
        virtualTime += elapsed * Double(served) / Double(busy.count)
    }

    private mutating func startWaiting() -> [Start] {
        var started: [Start] = []
        while requestsWaiting > 0, let place = nextQueue(), let head = queues[place].head, fits(head) {
            let request = queues[place].removeFirst()
            queues[place].seatsInUse += request.width
            queues[place].requestsInUse += 1
            queues[place].next += Double(request.width) * Self.expectedSeconds
            seatsInUse += request.width
            seatsWaiting -= request.width
            requestsWaiting -= 1
            started.append(Start(ticket: request.ticket, holding: Holding(width: request.width, queue: place)))
        }
        return started
    }

    /// The queue whose next request would end first if all queues got the same service.
    private func nextQueue() -> Int? {
        var best: (end: Double, place: Int)?
        for place in busy {
            guard let width = queues[place].head else { continue }
            let end = queues[place].next + Double(width) * Self.expectedSeconds
            if let known = best, (known.end, known.place) < (end, place) { continue }
            best = (end, place)
        }
        return best?.place
    }

    private mutating func settle(_ place: Int) {
        guard queues[place].isIdle else { return }
        busy.removeAll { $0 == place }
        guard busy.isEmpty else { return }
        queues = []
        virtualTime = 0
    }
}

// Shuffle sharding.
extension SeatQueues {
    /// The queue with the least work among those of the flow.
    private mutating func choose(_ flow: UInt64) -> Int {
        let count = min(shape.queues, Shape.queuesMax)
        if queues.count < count { queues += [Queue](repeating: Queue(), count: count - queues.count) }
        var best = (work: Int.max, place: 0)
        for place in Self.hand(flow, of: min(max(1, shape.hand), count), from: count) {
            let work = queues[place].seatsWaiting + queues[place].seatsInUse
            if work < best.work { best = (work, place) }
        }
        return best.place
    }

    /// Chooses `size` different queues out of `count`, always the same ones for a flow.
    package static func hand(_ flow: UInt64, of size: Int, from count: Int) -> [Int] {
        var dealt: [Int] = []
        var rest = flow
        for turn in 0..<size {
            // One step of SplitMix64 for each choice.
            rest &+= 0x9E37_79B9_7F4A_7C15
            var mixed = rest
            mixed = (mixed ^ (mixed >> 30)) &* 0xBF58_476D_1CE4_E5B9
            mixed = (mixed ^ (mixed >> 27)) &* 0x94D0_49BB_1331_11EB
            mixed ^= mixed >> 31
            // Picks an index among the queues not yet chosen, then converts it to a queue number by skipping the chosen
            // queues.
            var card = Int(mixed % UInt64(count - turn))
            var place = 0
            while place < dealt.count, dealt[place] <= card {
                card += 1
                place += 1
            }
            dealt.insert(card, at: place)
        }
        return dealt
    }
}

/// One queue, as shown to operators.
package struct QueueReport: Sendable, Equatable {
    package var place: Int
    package var waiting: [SeatQueues.Ticket]
    var requestsInUse: Int
    package var seatsInUse: Int
    var seatsWaiting: Int
    package var next: Double
}

extension SeatQueues {
    package var reports: [QueueReport] {
        busy.sorted().map { place in
            let queue = queues[place]
            return QueueReport(
                place: place, waiting: queue.waiting[queue.first...].map(\.ticket),
                requestsInUse: queue.requestsInUse, seatsInUse: queue.seatsInUse, seatsWaiting: queue.seatsWaiting,
                next: queue.next - virtualTime)
        }
    }
}
