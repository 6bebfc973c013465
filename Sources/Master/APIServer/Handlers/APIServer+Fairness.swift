// Concurrency limits of requests. Before a request runs, it needs a slot ("place") in its account's share and a seat in
// its priority level. It keeps the slot until the client has read the response, and the seat until the response is
// built. A watch keeps its seat until the initial objects are sent. Logs, exec and similar streams need neither.
import API
import KVCore
import NIOCore
import NetHTTP
import Objects

extension APIServer {
    private static let streams: Set<String> = ["log", "exec", "attach", "portforward", "proxy"]

    func enter(_ exchange: Exchange) {
        let path = exchange.path
        if Self.streams.contains(path.subresource) { return carryOut(exchange) }
        if path.verb != "watch" {
            if let text = exchange.query("timeout"), !text.isEmpty, let problem = GoDuration.problem(text) {
                return exchange.fail(Status.badRequest("invalid timeout specified in the request URL - \(problem)"))
            }
            let isRead = ["get", "list", "head"].contains(path.verb)
            let places = isRead ? shares.reads : shares.writes
            let user = exchange.attributes.user
            guard places.acquire(1, by: user) else { return exchange.fail(Shares.refusal) }
            exchange.response.onSent { places.release(1, by: user.name) }
        }
        if let flows { takeSeat(exchange, flows) } else { carryOut(exchange) }
    }

    private func takeSeat(_ given: Exchange, _ flows: FlowControl) {
        let attributes = given.attributes
        let route = flows.plan.route(for: attributes)
        var exchange = given
        exchange.flowHeaders = route.headers
        let width = route.isExempt ? 1 : width(exchange, max: { route.level.widthMax })
        if let seat = route.level.takeFree(route, width: width) { return begin(&exchange, seat) }
        let began = ContinuousClock.now
        let turn = route.level.take(route, width: width, attributes, on: exchange.response.eventLoop) {
            [self, exchange] seat in
            exchange.observer.waited(since: began)
            guard let seat else { return exchange.fail(Shares.refusal) }
            var exchange = exchange
            begin(&exchange, seat)
        }
        switch turn {
        case .now(let seat): begin(&exchange, seat)
        case .refused: exchange.fail(Shares.refusal)
        case .later(let ticket):
            let level = route.level
            exchange.response.eventLoop.scheduleTask(in: FlowControl.waitMax) { level.abandon(ticket, .timeout) }
            exchange.response.onClose { level.abandon(ticket, .cancelled) }
        }
    }

    private func begin(_ exchange: inout Exchange, _ seat: FlowSeat) {
        exchange.seat = seat
        exchange.response.onClose { seat.end() }
        carryOut(exchange)
    }

    /// Runs the request. Its ID and audit trail are passed on to the write's tasks and log lines.
    private func carryOut(_ given: Exchange) {
        if ["get", "list", "watch", "head"].contains(given.path.verb) { return dispatch(given) }
        var exchange = given
        let times = WriteTimes(context: given.observer.span?.handedOn)
        exchange.times = times
        let request = exchange
        RequestScope.$auditID.withValue(request.auditID) {
            RequestScope.$times.withValue(times) {
                guard let audit = request.audit else { return dispatch(request) }
                let notes = RequestNotes { audit.annotate($0, $1) }
                RequestScope.$notes.withValue(notes) { dispatch(request) }
            }
        }
    }

    /// The number of objects that one seat covers.
    private static let objectsPerSeat = 100

    /// Estimates the number of seats that a request needs. A list, or a watch that begins with the existing objects,
    /// takes one seat per `objectsPerSeat` objects, up to `max`. Any other request takes one.
    private func width(_ exchange: Exchange, max: () -> Int) -> Int {
        let path = exchange.path
        guard ["list", "watch"].contains(path.verb), path.isResource, path.name.isEmpty else { return 1 }
        let version = exchange.query("resourceVersion") ?? ""
        let beginsWithAll = ["", "0"].contains(version) || Parameter.bool(exchange.query("sendInitialEvents"))
        if path.verb == "watch" && !beginsWithAll { return 1 }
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
