// One priority level of API Priority and Fairness: its queues, protected by a lock, and the callbacks of waiting
// requests. A request that finds a free seat takes the lock once and needs no timer. Callbacks run on their request's
// event loop, never under the lock.
import API
import NIOCore
import Objects
import Synchronization

/// The seats of one request. Releasing them more than once has no effect.
final class FlowSeat: Sendable {
    /// The FlowSchema that matched the request, with its priority level.
    private let route: FlowRoute
    /// The number of seats, and the queue in which the request waited, if any.
    private let holding: SeatQueues.Holding
    let startedAt: Double
    private let isReleased = Atomic<Bool>(false)

    init(_ route: FlowRoute, _ holding: SeatQueues.Holding, startedAt: Double) {
        self.route = route
        self.holding = holding
        self.startedAt = startedAt
    }

    func end() {
        guard !isReleased.exchange(true, ordering: .relaxed) else { return }
        route.level.release(route, holding, startedAt: startedAt)
    }
}

final class FlowLevel: Sendable {
    /// A request in a queue.
    struct Waiter: Sendable {
        let route: FlowRoute
        let attributes: RequestAttributes
        /// The number of seats that the request needs.
        let width: Int
        let arrivedAt: Double
        let eventLoop: any EventLoop
        /// Called with nil when the request is refused.
        let proceed: @Sendable (FlowSeat?) -> Void
    }

    enum SeatResult: Sendable {
        case seated(FlowSeat)
        /// The request is queued; its `proceed` callback is called later.
        case queued(SeatQueues.Ticket)
        case refused(SeatQueues.Refusal)
    }

    private struct State {
        var queues: SeatQueues
        var waiters: [SeatQueues.Ticket: Waiter] = [:]
        /// Measures the seats in use and waited for in the current period. `demand` has the results of the last period.
        var meter: DemandMeter
        var demand = SeatDemand()
        var settings: LevelSettings
        var limits = SeatLimits()
        var isRetired = false

        mutating func recordDemand(_ now: Double) { meter.set(queues.seatsInUse + queues.seatsWaiting, now: now) }
    }

    let name: String
    private let state: Mutex<State>

    init(_ settings: LevelSettings) {
        name = settings.name
        state = Mutex(
            State(
                queues: SeatQueues(SeatQueues.Shape()), meter: DemandMeter(now: MonotonicTime.seconds()),
                settings: settings))
    }

    /// Takes a free seat; nil if the request has to wait.
    func takeFree(_ route: FlowRoute, width: Int) -> FlowSeat? {
        let now = MonotonicTime.seconds()
        let isSeated = state.withLock { state -> Bool in
            guard state.queues.takeFree(width) else { return false }
            state.recordDemand(now)
            return true
        }
        guard isSeated else { return nil }
        route.counts.recordDispatch(width, after: 0)
        return FlowSeat(route, SeatQueues.Holding(width: width), startedAt: now)
    }

    /// Seats, queues or refuses a request that needs `width` seats. `proceed` is called only for a queued request.
    func requestSeat(
        _ route: FlowRoute, width: Int, _ attributes: RequestAttributes, on eventLoop: any EventLoop,
        _ proceed: @escaping @Sendable (FlowSeat?) -> Void
    ) -> SeatResult {
        let now = MonotonicTime.seconds()
        let flow = route.flowHash(of: attributes)
        let arrival = state.withLock { state -> SeatQueues.Arrival in
            let arrival = state.queues.arrive(flow: flow, width: width, now: now)
            state.recordDemand(now)
            if case .queued(let ticket, _) = arrival {
                state.waiters[ticket] = Waiter(
                    route: route, attributes: attributes, width: width, arrivedAt: now, eventLoop: eventLoop,
                    proceed: proceed)
            }
            return arrival
        }
        switch arrival {
        case .seated:
            route.counts.recordDispatch(width, after: 0)
            return .seated(FlowSeat(route, SeatQueues.Holding(width: width), startedAt: now))
        case .queued(let ticket, let length):
            route.counts.recordEnqueue(width, length: length)
            return .queued(ticket)
        case .refused(let refusal):
            route.counts.recordRefusal(refusal, after: 0)
            return .refused(refusal)
        }
    }

    fileprivate func release(_ route: FlowRoute, _ holding: SeatQueues.Holding, startedAt: Double) {
        let now = MonotonicTime.seconds()
        route.counts.recordCompletion(holding.width, after: now - startedAt)
        updateAndDispatch(at: now) { $0.queues.leave(holding, seconds: now - startedAt, now: now) }
    }

    /// Removes a request whose time is over or whose client is gone. Does nothing if the request has its seat already.
    func abandon(_ ticket: SeatQueues.Ticket, _ refusal: SeatQueues.Refusal) {
        let now = MonotonicTime.seconds()
        var abandoned: Waiter?
        updateAndDispatch(at: now) { state in
            abandoned = state.waiters.removeValue(forKey: ticket)
            return abandoned == nil ? [] : state.queues.abandon(ticket, now: now)
        }
        guard let waiter = abandoned else { return }
        waiter.route.counts.recordDequeue(waiter.width)
        waiter.route.counts.recordRefusal(refusal, after: now - waiter.arrivedAt)
        waiter.eventLoop.execute { waiter.proceed(nil) }
    }

    /// Changes the queues and starts the requests that then have seats.
    private func updateAndDispatch(at now: Double, _ change: (inout State) -> [SeatQueues.Start]) {
        let dispatched = state.withLock { state -> [(Waiter, SeatQueues.Holding)] in
            let started = change(&state)
            state.recordDemand(now)
            return started.compactMap { start in
                state.waiters.removeValue(forKey: start.ticket).map { ($0, start.holding) }
            }
        }
        for (waiter, holding) in dispatched {
            waiter.route.counts.recordDequeue(holding.width)
            waiter.route.counts.recordDispatch(holding.width, after: now - waiter.arrivedAt)
            let seat = FlowSeat(waiter.route, holding, startedAt: now)
            waiter.eventLoop.execute { waiter.proceed(seat) }
        }
    }
}

// Limits of the level.
extension FlowLevel {
    /// Applies the settings of the PriorityLevelConfiguration. A new level begins with its nominal seats minus half of
    /// its lendable seats.
    func configure(_ settings: LevelSettings, _ limits: SeatLimits, isNew: Bool) {
        let now = MonotonicTime.seconds()
        updateAndDispatch(at: now) { state in
            state.settings = settings
            state.limits = limits
            state.isRetired = false
            var shape = state.queues.shape
            shape.queues = settings.queues
            shape.hand = settings.hand
            shape.lengthMax = settings.lengthMax
            // `limits.lower` is the nominal seats minus the lendable ones.
            if isNew { shape.seats = limits.nominal - (limits.nominal - limits.lower) / 2 }
            if settings.isExempt { shape.seats = nil }
            return state.queues.reshape(shape, now: now)
        }
    }

    /// Marks the level as deleted. It still serves the requests that it has, but gets no new ones.
    func retire() { state.withLock { $0.isRetired = true } }

    /// Ends a measuring period, and returns the level's demand for seat lending.
    func endDemandPeriod() -> SeatLending.Level {
        let now = MonotonicTime.seconds()
        return state.withLock { state in
            state.meter.endPeriod(into: &state.demand, now: now)
            return SeatLending.Level(limits: state.limits, demand: state.demand, isExempt: state.settings.isExempt)
        }
    }

    /// Sets the level's seats after a lending period. A level with a nominal share keeps at least one seat, because its
    /// requests would otherwise wait until the next period.
    func setSeats(_ allotted: Int) {
        let now = MonotonicTime.seconds()
        updateAndDispatch(at: now) { state in
            let seats = state.limits.nominal > 0 ? max(1, allotted) : allotted
            var shape = state.queues.shape
            guard let old = shape.seats, old != seats else { return [] }
            shape.seats = seats
            return state.queues.reshape(shape, now: now)
        }
    }

    /// The maximum number of seats for one request, so that a list leaves room for others: 15% of the nominal seats,
    /// but no more than those divided by the hand size, and at most 10.
    var widthMax: Int {
        state.withLock { state in
            let nominal = state.limits.nominal
            let absoluteMax = 10
            let fractionOfNominal = Int((Double(nominal) * 0.15).rounded(.up))
            return max(1, min(fractionOfNominal, nominal / max(1, state.settings.hand), absoluteMax))
        }
    }
}

// Reports for operators.
extension FlowLevel {
    struct Report: Sendable {
        var settings: LevelSettings
        var limits: SeatLimits
        var demand: SeatDemand
        /// The number of seats; nil for no limit.
        var seats: Int?
        var seatsInUse: Int
        var requestsWaiting: Int
        var isRetired: Bool
        var queues: [QueueReport]
        var waiters: [SeatQueues.Ticket: Waiter]
        var isIdle: Bool { seatsInUse == 0 && requestsWaiting == 0 }
    }

    var report: Report {
        state.withLock { state in
            Report(
                settings: state.settings, limits: state.limits, demand: state.demand, seats: state.queues.shape.seats,
                seatsInUse: state.queues.seatsInUse, requestsWaiting: state.queues.requestsWaiting,
                isRetired: state.isRetired, queues: state.queues.reports, waiters: state.waiters)
        }
    }
}
