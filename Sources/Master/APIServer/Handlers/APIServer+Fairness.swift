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

    /// Runs an authorized request once it has a slot and a seat, or answers 429.
    func applyConcurrencyLimits(_ exchange: Exchange) {
        let path = exchange.path
        if Self.streamSubresources.contains(path.subresource) { return execute(exchange) }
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
        if let flowControl { takeSeat(exchange, flowControl) } else { execute(exchange) }
    }

    private func takeSeat(_ original: Exchange, _ flowControl: FlowControl) {
        let attributes = original.attributes
        // The matching FlowSchema with its priority level. `width` is the number of seats that the request needs.
        let route = flowControl.plan.route(for: attributes)
        var exchange = original
        exchange.flowHeaders = route.headers
        let width = route.isExempt ? 1 : estimateSeats(exchange, max: { route.level.widthMax })
        // The fast path. `requestSeat` calls its closure only for a queued request, with nil if that gets no seat.
        if let seat = route.level.takeFree(route, width: width) { return executeInSeat(&exchange, seat) }
        let began = ContinuousClock.now
        let result = route.level.requestSeat(route, width: width, attributes, on: exchange.response.eventLoop) {
            [self, exchange] seat in
            exchange.observer.waited(since: began)
            guard let seat else { return exchange.fail(AccountLimits.tooManyRequests) }
            var exchange = exchange
            executeInSeat(&exchange, seat)
        }
        switch result {
        case .seated(let seat): executeInSeat(&exchange, seat)
        case .refused: exchange.fail(AccountLimits.tooManyRequests)
        case .queued(let ticket):
            let level = route.level
            // `abandon` does nothing if the request has its seat by then.
            exchange.response.eventLoop.scheduleTask(in: FlowControl.waitMax) { level.abandon(ticket, .timeout) }
            exchange.response.onClose { level.abandon(ticket, .cancelled) }
        }
    }

    private func executeInSeat(_ exchange: inout Exchange, _ seat: FlowSeat) {
        exchange.seat = seat
        exchange.response.onClose { seat.end() }
        execute(exchange)
    }

    /// Runs the request.
    private func execute(_ original: Exchange) {
        if ["get", "list", "watch", "head"].contains(original.path.verb) { return dispatch(original) }
        var exchange = original
        exchange.times = WriteTimes(context: original.observer.span?.propagatedContext)
        guard exchange.isNodeLeaseRenewal else { return dispatchWrite(exchange) }
        // Renewals of node Leases wait briefly for each other, so that they share a Raft round.
        renewalBatcher.join(timerOn: exchange.response.eventLoop) { [self, exchange] finished in
            exchange.response.onClose(finished)
            dispatchWrite(exchange)
        }
    }

    /// Passes the request's ID and audit trail on to the write's tasks and log lines.
    private func dispatchWrite(_ exchange: Exchange) {
        RequestScope.$auditID.withValue(exchange.auditID) {
            RequestScope.$times.withValue(exchange.times) {
                guard let audit = exchange.audit else { return dispatch(exchange) }
                let notes = AuditAnnotator { audit.annotate($0, $1) }
                RequestScope.$notes.withValue(notes) { dispatch(exchange) }
            }
        }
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
