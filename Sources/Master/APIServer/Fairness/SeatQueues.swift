// The seats of one priority level and the requests that wait for them. Pure: the time is an argument, and equal calls
// give equal results. A request gets a seat at once if seats are free and no request waits. Otherwise a few of the
// level's queues are chosen by the hash of its flow (shuffle sharding), and it waits in the one with the least work. A
// flow that floods the level fills only its own queues, and another flow very probably has a queue without it. A free
// seat goes to the queue that has received the least service, counted in seats times seconds (start-time fair
// queueing).

package struct SeatQueues: Sendable {
    /// The limits of a priority level.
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

    /// Identifies a waiting request.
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
        /// The number of seats that the request occupies (upstream's "width").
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

    private struct QueuedRequest {
        let ticket: Ticket
        let width: Int
    }

    private struct Queue {
        static let staleEntriesMax = 64

        var waiting: [QueuedRequest] = []
        /// The position of the oldest waiting request. Earlier entries have left, and are removed in bulk.
        var headPosition = 0
        package var seatsInUse = 0
        var requestsInUse = 0
        var seatsWaiting = 0
        /// The virtual time at which the queue's next request starts.
        var virtualStart = 0.0

        var length: Int { waiting.count - headPosition }
        var isIdle: Bool { length == 0 && seatsInUse == 0 }
        /// The number of seats that the next request takes.
        var headWidth: Int? { headPosition < waiting.count ? waiting[headPosition].width : nil }

        mutating func removeFirst() -> QueuedRequest {
            let request = waiting[headPosition]
            headPosition += 1
            if headPosition == waiting.count || headPosition > Self.staleEntriesMax {
                waiting.removeFirst(headPosition)
                headPosition = 0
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
    private var activeQueues: [Int] = []
    private var lastTicket: Ticket = 0
    /// The service, in seats times seconds, that one queue would have received if all active queues shared the seats
    /// equally. It is current as of `changedAt`.
    private var virtualTime = 0.0
    private var changedAt = 0.0

    package init(_ shape: Shape) { self.shape = shape }

    /// Applies new limits. Returns the requests that may begin under them.
    package mutating func reshape(_ shape: Shape, now: Double) -> [Start] {
        advanceVirtualTime(now)
        self.shape = shape
        return dispatchWaiting()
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
        advanceVirtualTime(now)
        let index = shortestQueue(flow)
        guard queues[index].length < shape.lengthMax else { return .refused(.queueFull) }
        if queues[index].isIdle { activeQueues.append(index) }
        // A queue gets no credit for the time in which none of its requests waited.
        if queues[index].length == 0 { queues[index].virtualStart = max(queues[index].virtualStart, virtualTime) }
        lastTicket += 1
        queues[index].waiting.append(QueuedRequest(ticket: lastTicket, width: width))
        queues[index].seatsWaiting += width
        seatsWaiting += width
        requestsWaiting += 1
        return .queued(lastTicket, length: queues[index].length)
    }

    /// Releases the seats of a request that ran for `seconds`. Returns the waiting requests that may begin now.
    package mutating func leave(_ holding: Holding, seconds: Double, now: Double) -> [Start] {
        if activeQueues.isEmpty {
            seatsInUse -= holding.width
            return []
        }
        advanceVirtualTime(now)
        seatsInUse -= holding.width
        if let index = holding.queue {
            queues[index].seatsInUse -= holding.width
            queues[index].requestsInUse -= 1
            queues[index].virtualStart += Double(holding.width) * (seconds - Self.expectedSeconds)
            deactivateIfIdle(index)
        }
        return dispatchWaiting()
    }

    /// Removes a waiting request. Others may begin then: a request for many seats at the head of its queue may have
    /// blocked them.
    package mutating func abandon(_ ticket: Ticket, now: Double) -> [Start] {
        advanceVirtualTime(now)
        for index in activeQueues {
            let queue = queues[index]
            guard let position = queue.waiting[queue.headPosition...].firstIndex(where: { $0.ticket == ticket }) else {
                continue
            }
            let request = queues[index].waiting.remove(at: position)
            queues[index].seatsWaiting -= request.width
            seatsWaiting -= request.width
            requestsWaiting -= 1
            deactivateIfIdle(index)
            return dispatchWaiting()
        }
        return []
    }

    private func fits(_ width: Int) -> Bool {
        guard let seats = shape.seats else { return true }
        // A request for more seats than the level has runs alone.
        return seatsInUse + width <= seats || (seatsInUse == 0 && seats > 0)
    }

    /// Advances the virtual time by the service that each active queue would have got from an equal split of the seats.
    private mutating func advanceVirtualTime(_ now: Double) {
        let elapsed = now - changedAt
        changedAt = max(now, changedAt)
        guard elapsed > 0, !activeQueues.isEmpty else { return }
        let served = min(seatsInUse + seatsWaiting, shape.seats ?? .max)
        virtualTime += elapsed * Double(served) / Double(activeQueues.count)
    }

    private mutating func dispatchWaiting() -> [Start] {
        var started: [Start] = []
        while requestsWaiting > 0, let index = nextQueue(), let headWidth = queues[index].headWidth, fits(headWidth) {
            let request = queues[index].removeFirst()
            queues[index].seatsInUse += request.width
            queues[index].requestsInUse += 1
            queues[index].virtualStart += Double(request.width) * Self.expectedSeconds
            seatsInUse += request.width
            seatsWaiting -= request.width
            requestsWaiting -= 1
            started.append(Start(ticket: request.ticket, holding: Holding(width: request.width, queue: index)))
        }
        return started
    }

    /// The queue whose next request would end first if all queues got the same service.
    private func nextQueue() -> Int? {
        var best: (virtualFinish: Double, index: Int)?
        for index in activeQueues {
            guard let width = queues[index].headWidth else { continue }
            let virtualFinish = queues[index].virtualStart + Double(width) * Self.expectedSeconds
            if let current = best, (current.virtualFinish, current.index) < (virtualFinish, index) { continue }
            best = (virtualFinish, index)
        }
        return best?.index
    }

    private mutating func deactivateIfIdle(_ index: Int) {
        guard queues[index].isIdle else { return }
        activeQueues.removeAll { $0 == index }
        guard activeQueues.isEmpty else { return }
        // The level has no active queue left, so the accounting starts again.
        queues = []
        virtualTime = 0
    }
}

// Shuffle sharding.
extension SeatQueues {
    /// The queue with the least work among those of the flow.
    private mutating func shortestQueue(_ flow: UInt64) -> Int {
        let count = min(shape.queues, Shape.queuesMax)
        if queues.count < count { queues += [Queue](repeating: Queue(), count: count - queues.count) }
        var best = (work: Int.max, index: 0)
        for index in Self.hand(flow, of: min(max(1, shape.hand), count), from: count) {
            let work = queues[index].seatsWaiting + queues[index].seatsInUse
            if work < best.work { best = (work, index) }
        }
        return best.index
    }

    /// Chooses `size` different queues out of `count`, always the same ones for a flow.
    package static func hand(_ flow: UInt64, of size: Int, from count: Int) -> [Int] {
        var chosen: [Int] = []
        var generatorState = flow
        for round in 0..<size {
            // One step of SplitMix64 for each choice.
            generatorState &+= 0x9E37_79B9_7F4A_7C15
            var mixed = generatorState
            mixed = (mixed ^ (mixed >> 30)) &* 0xBF58_476D_1CE4_E5B9
            mixed = (mixed ^ (mixed >> 27)) &* 0x94D0_49BB_1331_11EB
            mixed ^= mixed >> 31
            // Picks an index among the queues not yet chosen, then converts it to a queue number by skipping the chosen
            // queues.
            var queueNumber = Int(mixed % UInt64(count - round))
            var position = 0
            while position < chosen.count, chosen[position] <= queueNumber {
                queueNumber += 1
                position += 1
            }
            chosen.insert(queueNumber, at: position)
        }
        return chosen
    }
}

/// One queue, as shown to operators.
package struct QueueReport: Sendable, Equatable {
    package var index: Int
    package var waiting: [SeatQueues.Ticket]
    var requestsInUse: Int
    package var seatsInUse: Int
    var seatsWaiting: Int
    /// The virtual start time of the queue's next request, relative to the level's virtual time.
    package var virtualStartOffset: Double
}

extension SeatQueues {
    package var reports: [QueueReport] {
        activeQueues.sorted().map { index in
            let queue = queues[index]
            return QueueReport(
                index: index, waiting: queue.waiting[queue.headPosition...].map(\.ticket),
                requestsInUse: queue.requestsInUse, seatsInUse: queue.seatsInUse, seatsWaiting: queue.seatsWaiting,
                virtualStartOffset: queue.virtualStart - virtualTime)
        }
    }
}
