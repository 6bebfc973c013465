// The requests of one simulated node or user, on one connection at a time. It counts their delays and repetitions.
// Confined to the event loop.
import NIOCore
import System

/// Repeats a request until a master answers it, and changes to the next master when its connection is lost.
final class Caller: @unchecked Sendable {
    typealias Then = @Sendable (Exchange) throws -> Void

    private struct Call: Sendable {
        let request: APIRequest
        let repeated: Int?
        var pauseMilliseconds: Int64?
        let then: Then
        let began: UInt64 = Clock.nanoseconds()
        var isFirst: Bool = true

        var next: Call {
            var next: Call = self
            next.isFirst = false
            next.pauseMilliseconds = pauseMilliseconds.map { min(2000, $0 * 2) }
            return next
        }
    }

    private let client: APIClient
    private let tally: ScaleTally
    private var server: Int
    private var current: APIConnection?
    private var openCalls: Int = 0
    private var lastFailure: (answer: Exchange, at: Double)?

    init(_ client: APIClient, server: Int, _ tally: ScaleTally) {
        self.client = client
        self.server = server
        self.tally = tally
    }

    var connection: APIConnection {
        if let current, current.loss == nil { return current }
        if current != nil { server += Int.random(in: 1...2) }
        let new = client.dial(server)
        current = new
        tally.reconnections.count(new)
        return new
    }

    /// The index of the master that it is connected to.
    var master: Int? { current?.isReady == true && current?.loss == nil ? server % client.endpoints.count : nil }

    /// Its state, for the report of a pod that does not start.
    var summary: String {
        let place: String = master.map { "connected to m\($0 + 1)" } ?? "not connected"
        let failure: String? = lastFailure.map {
            "last failure \(Int(Clock.seconds() - $0.at)) s ago: \($0.answer.fault ?? "status \($0.answer.status)")"
        }
        return "\(place), \(openCalls) open requests, \(failure ?? "no failure")"
    }

    func close() { current?.close() }

    /// The time counts from the first attempt. An attempt whose answer was lost may have had its effect: `repeated` is
    /// the status that a later attempt then gets. `backsOff`: the pause after a failure doubles from 0.2 s up to 2 s.
    func call(_ request: APIRequest, repeated: Int? = nil, backsOff: Bool = false, then: @escaping Then = { _ in }) {
        openCalls += 1
        attempt(Call(request: request, repeated: repeated, pauseMilliseconds: backsOff ? 200 : nil, then: then))
    }

    private func attempt(_ call: Call) {
        guard tally.isRunning else { return }
        let request: APIRequest = call.request
        connection.send(
            Exchange(request) { [self] answer in
                guard answer.loss == nil, answer.status != 429, answer.status < 500 else {
                    tally.retries += 1
                    lastFailure = (answer, Clock.seconds())
                    let pause: Int64 = call.pauseMilliseconds ?? (answer.loss == nil ? 1000 : .random(in: 20...100))
                    return after(milliseconds: pause) { [self] in attempt(call.next) }
                }
                openCalls -= 1
                if let fault = answer.fault, call.isFirst || answer.status != call.repeated { return tally.fail(fault) }
                let kind = request.method != "GET" ? \ScaleTally.writes : request.acceptsGzip ? \.gets : \.lists
                tally[keyPath: kind].add(Clock.nanoseconds() - call.began)
                do { try call.then(answer) } catch { tally.fail("\(request.path): \(error)") }
            })
    }

    func after(milliseconds: Int64, _ work: @escaping @Sendable () -> Void) {
        client.loop.scheduleTask(in: .milliseconds(milliseconds)) { [tally] in if tally.isRunning { work() } }
    }
}
