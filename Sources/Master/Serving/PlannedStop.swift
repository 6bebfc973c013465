// Ends a master's API in order, so that every request that it has accepted gets its answer. Watches end, and their
// clients resume them elsewhere. Other streams cannot end by themselves, and are cut with an error.
import API
import APIServer
import MasterSetup
import NIOCore
import NetHTTP
import Synchronization

package final class PlannedStop: Sendable {
    /// Streams and idle connections get this long to close.
    private static let grace: TimeAmount = .seconds(2)
    /// A younger request is expected to finish while the shared address moves.
    private static let quickRequest: TimeAmount = .milliseconds(100)
    /// Like `grace`, for the shared address. It ends before new clients repeat their first packet.
    private static let addressGrace: TimeAmount = .milliseconds(550)
    /// The error of a command gets this long to pass a balancer.
    private static let lastWordsTime: Duration = .milliseconds(200)

    private let settings: StopSettings
    private let isRefusing: Atomic<Bool> = Atomic(false)

    package init(_ settings: StopSettings) { self.settings = settings }

    /// With `--shutdown-send-retry-after`, answers a request that arrives too late, and returns true.
    package func refuses(_ request: HTTPRequest, _ response: HTTPResponseWriter) -> Bool {
        guard isRefusing.load(ordering: .relaxed),
            !["livez", "healthz", "readyz"].contains(request.path.split(byte: "/").first)
        else { return false }
        let answer = APIServer.answer(to: HTTPServerError(status: 429, message: "this master is shutting down"))
        response.send(status: answer.status, headers: answer.headers + [("connection", "close")], body: answer.body)
        return true
    }

    /// `leave` takes the master out of the Service `kubernetes`. `handOver` gives up the shared address and the
    /// leadership.
    package func run(
        _ server: APIServer, _ http: HTTPServer, sharedAddress: IPAddress?, leave: () async -> Void,
        handOver: () async -> Void
    ) async {
        let delayEnd = ContinuousClock.now + .nanoseconds(settings.delay.nanoseconds)
        server.announceShutdown()
        await leave()
        do {
            try await Task.sleep(until: delayEnd)
            // The delay is for a balancer, which may cut every connection once the port closes.
            if settings.delay > .zero, server.failCommands() { try await Task.sleep(for: Self.lastWordsTime) }
        } catch { return await http.stop(grace: .zero) }
        let requestsEnd = NIODeadline.now() + StopSettings.requestWait
        isRefusing.store(settings.sendsRetryAfter, ordering: .relaxed)
        // Connections through the shared address break when it moves, so their requests must be answered before.
        if sharedAddress != nil || settings.sendsRetryAfter {
            await http.awaitRequests(olderThan: Self.quickRequest, until: requestsEnd)
        }
        if settings.watchGrace > .zero {
            if sharedAddress == nil { await http.stopListening() }
            http.dismissClients()
            await server.endWatches(within: settings.watchGrace)
        }
        server.drain()
        if let sharedAddress {
            await http.vacate("\(sharedAddress)", grace: Self.addressGrace, requestsEnd: .now() + Self.grace)
        }
        await handOver()
        await http.stop(grace: Self.grace, requestsEnd: requestsEnd)
    }
}
