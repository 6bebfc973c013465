// Chooses among the routes of an endpoint. The client sends a request on the first route that gives a connection, so a
// dead server costs a short delay and no error. It never sends a request on a second route once a server may have it.
import NIOCore
import Synchronization

/// The routes that have recently given no connection.
final class RouteFailures: Sendable {
    private static let memory: TimeAmount = .seconds(5)
    private static let countMax: Int = 1024

    private let times: Mutex<[HTTPEndpoint: NIODeadline]> = Mutex([:])

    func record(_ endpoint: HTTPEndpoint) {
        times.withLock { times in
            if times.count >= Self.countMax { times = [:] }
            times[endpoint] = .now()
        }
    }

    func contains(_ endpoint: HTTPEndpoint) -> Bool {
        times.withLock { $0[endpoint].map { .now() - $0 < Self.memory } ?? false }
    }
}

extension HTTPClient {
    /// The next route is tried too if a route has given no connection after this time.
    private static let headStart: Duration = .milliseconds(250)
    private static let doubtfulWait: TimeAmount = .seconds(1)

    private enum Event: Sendable {
        case ended(Int, HTTPClientError?)
        case late(Int)
    }

    /// Runs `attempt` with a request that has one route. Without `isPooled` the attempt dials by itself, and the routes
    /// are tried one after the other.
    func onSomeRoute<Answer>(
        _ request: HTTPClientRequest, isPooled: Bool,
        _ attempt: (HTTPClientRequest) async throws(HTTPClientError) -> Answer
    ) async throws(HTTPClientError) -> Answer {
        guard !request.endpoint.fallbacks.isEmpty || request.endpoint.isDoubtful else {
            return try await attempt(request)
        }
        let deadline = NIODeadline.now() + (request.timeout ?? configuration.responseTimeout)
        let connectBy = request.endpoint.isDoubtful ? min(deadline, .now() + Self.doubtfulWait) : deadline
        var (left, firstError): ([HTTPClientRequest], HTTPClientError?) = (candidates(for: request), nil)
        while !left.isEmpty {
            var chosen = left.remove(at: isPooled ? try await firstConnected(left, by: connectBy).get() : 0)
            chosen.timeout = deadline - .now()
            do { return try await attempt(chosen) } catch {
                guard error.isSafeToRepeat else { throw error }
                if !request.endpoint.isDoubtful { routeFailures.record(chosen.endpoint) }
                firstError = firstError ?? error
            }
        }
        throw firstError ?? .connect("\(request.endpoint.authority): its servers did not answer a moment ago")
    }

    /// One request for each route. Routes that have failed recently come last.
    private func candidates(for request: HTTPClientRequest) -> [HTTPClientRequest] {
        var (good, failed): ([HTTPClientRequest], [HTTPClientRequest]) = ([], [])
        for route in [request.endpoint.via] + request.endpoint.fallbacks {
            var single = request
            (single.endpoint.via, single.endpoint.fallbacks, single.endpoint.isDoubtful) = (route, [], false)
            let hasFailed = routeFailures.contains(single.endpoint) && !hasFreeConnection(for: single)
            if hasFailed { failed.append(single) } else { good.append(single) }
        }
        return request.endpoint.isDoubtful ? good : good + failed
    }

    /// Returns the index of the request that has a connection first, or else the error of the first request.
    private func firstConnected(
        _ requests: [HTTPClientRequest], by deadline: NIODeadline
    ) async -> Result<Int, HTTPClientError> {
        if hasFreeConnection(for: requests[0]) { return .success(0) }
        return await withTaskGroup(of: Event.self) { group in
            defer { group.cancelAll() }
            var (started, errors): (Int, [Int: HTTPClientError]) = (0, [:])
            var isNextDue = true
            while true {
                if isNextDue, started < requests.count {
                    group.addTask { [started] in
                        .ended(started, await self.connect(for: requests[started], by: deadline))
                    }
                    group.addTask { [started] in await Self.timeHeadStart(of: started) }
                    started += 1
                }
                guard let event = await group.next(), !Task.isCancelled else {
                    return .failure(.closed("cancelled by the caller"))
                }
                switch event {
                case .ended(let index, nil):
                    for loser in requests[..<index] { routeFailures.record(loser.endpoint) }
                    return .success(index)
                case .ended(let index, let error?):
                    // A refusal costs the next request no time, and its server may be back by then.
                    if .now() >= deadline { routeFailures.record(requests[index].endpoint) }
                    errors[index] = error
                    if errors.count == requests.count { return .failure(errors[0] ?? error) }
                    isNextDue = index == started - 1
                case .late(let index): isNextDue = index == started - 1
                }
            }
        }
    }

    private static func timeHeadStart(of index: Int) async -> Event {
        do { try await Task.sleep(for: headStart) } catch { return .ended(index, .closed("cancelled by the caller")) }
        return .late(index)
    }
}
