// Concurrency limits of requests. Before a request runs, it needs a slot in its account's share and a seat in
// its priority level. It keeps the slot until the client has read the response, and the seat until the response is
// built. A watch keeps its seat until the initial objects are sent. Logs, exec and similar streams need neither.
import System
import API
import KVCore
import NIOCore
import NetHTTP
import Objects

extension APIServer {
    private static let streamSubresources: Set<String> = ["log", "exec", "attach", "portforward", "proxy"]

    /// Passes an authorized request on once it has a slot and a seat, or answers 429.
    func applyConcurrencyLimits(_ exchange: Exchange, then next: @escaping NextStage) {
        let path = exchange.path
        if Self.streamSubresources.contains(path.subresource) { return next(exchange) }
        if path.verb != "watch" {
            if let text = exchange.query("timeout"), !text.isEmpty, let problem = GoDuration.problem(text) {
                return exchange.fail(Status.badRequest("invalid timeout specified in the request URL - \(problem)"))
            }
            let isRead = ["get", "list", "head"].contains(path.verb)
            let slots = isRead ? accountLimits.reads : accountLimits.writes
            let user = exchange.attributes.user
            guard slots.acquire(1, by: user) else { return exchange.fail(AccountLimits.tooManyRequests) }
            exchange.response.onSent { slots.release(1, by: user.name) }
        }
        if let flowControl { takeSeat(exchange, flowControl, next) } else { next(exchange) }
    }

    private func takeSeat(_ exchange: Exchange, _ flowControl: FlowControl, _ next: @escaping NextStage) {
        let attributes = exchange.attributes
        // The matching FlowSchema with its priority level. `width` is the number of seats that the request needs.
        let route = flowControl.plan.route(for: attributes)
        exchange.flowHeaders = route.headers
        let width = route.isExempt ? 1 : estimateSeats(exchange, max: { route.level.widthMax })
        // The fast path. `requestSeat` calls its closure only for a queued request, with nil if that gets no seat.
        if let seat = route.level.takeFree(route, width: width) { return occupy(seat, exchange, next) }
        let began = ContinuousClock.now
        let result = route.level.requestSeat(route, width: width, attributes, on: exchange.response.eventLoop) {
            [self] seat in
            exchange.observer.waited(since: began)
            guard let seat else { return exchange.fail(AccountLimits.tooManyRequests) }
            occupy(seat, exchange, next)
        }
        switch result {
        case .seated(let seat): occupy(seat, exchange, next)
        case .refused: exchange.fail(AccountLimits.tooManyRequests)
        case .queued(let ticket):
            let level = route.level
            // `abandon` does nothing if the request has its seat by then.
            exchange.response.eventLoop.scheduleTask(in: FlowControl.waitMax) { level.abandon(ticket, .timeout) }
            exchange.response.onClose { level.abandon(ticket, .cancelled) }
        }
    }

    private func occupy(_ seat: FlowSeat, _ exchange: Exchange, _ next: NextStage) {
        exchange.seat = seat
        // The response to a watch over WebSocket ends with the handshake, before the existing objects are sent.
        let (response, isWatch) = (exchange.response, exchange.attributes.verb == "watch")
        response.onClose { if !isWatch || response.status != 101 { seat.end() } }
        next(exchange)
    }

    /// The number of objects that one seat covers.
    private static let objectsPerSeat = 100

    /// Estimates the number of seats that a request needs. A list, or a watch that begins with the existing objects,
    /// takes one seat per `objectsPerSeat` objects, up to `max`. Any other request takes one.
    private func estimateSeats(_ exchange: Exchange, max: () -> Int) -> Int {
        let path = exchange.path
        guard ["list", "watch"].contains(path.verb), path.isResource, path.name.isEmpty else { return 1 }
        let version = exchange.query("resourceVersion") ?? ""
        let sendsExistingObjects = ["", "0"].contains(version) || Parameter.bool(exchange.query("sendInitialEvents"))
        if path.verb == "watch" && !sendsExistingObjects { return 1 }
        let resource = GroupVersionResource(path.group, path.version, path.resource)
        let range = KeyRange.prefix(Key(StoreKey.prefix(resource, namespace: path.scope)))
        var count = objects.store.view().count(range)
        let hasSelector = exchange.query("labelSelector") != nil || exchange.query("fieldSelector") != nil
        if !hasSelector, let limit = exchange.query("limit").flatMap({ Int($0) }), limit > 0 {
            count = min(count, limit)
        }
        if count <= Self.objectsPerSeat { return 1 }
        return min((count + Self.objectsPerSeat - 1) / Self.objectsPerSeat, max())
    }
}
