// The main thread's access to the API servers of one system: single requests, connections for a load, and waiting for
// the event loop. Every wait has a deadline, and a wrong answer is an error.
import Glibc
import NIOCore
import Synchronization
import System

struct APIClient: Sendable {
    static let answerSecondsMax = 120.0
    let endpoints: [Endpoint]
    let credentials: Credentials
    let loop: any EventLoop

    /// A new connection; the servers take turns by `number`. On the event loop.
    func dial(_ number: Int) -> APIConnection {
        APIConnection(to: endpoints[number % endpoints.count], credentials, on: loop)
    }

    /// Runs `body` with new connections and closes them afterwards, which ends their open requests.
    func withConnections<Value>(_ count: Int, _ body: ([APIConnection]) throws -> Value) throws -> Value {
        let all = try loop.submit { (0..<count).map(dial) }.wait()
        defer { loop.execute { for connection in all { connection.close() } } }
        try wait(for: "connections") {
            if let loss = all.lazy.compactMap(\.loss).first { throw BenchError.failed("cannot connect: \(loss)") }
            return all.allSatisfy(\.isReady)
        }
        return try body(all)
    }

    /// One request on a connection of its own. A master may answer it and ask the client to reconnect.
    @discardableResult
    func ask(_ request: APIRequest, server: Int = 0, seconds: Double = answerSecondsMax) throws -> Exchange {
        let exchange = Exchange(request.with { $0.keepsBody = true })
        let connection = try loop.submit {
            let connection = dial(server)
            connection.leavesAtGoAway = false
            return connection
        }.wait()
        defer { loop.execute { connection.close() } }
        loop.execute { connection.send(exchange) }
        try wait(for: "\(request.method) \(request.path)", seconds: seconds) { exchange.hasEnded }
        if let fault = exchange.fault { throw BenchError.failed(fault) }
        return exchange
    }

    /// Repeats a request until its answer is right.
    @discardableResult
    func askUntilRight(_ request: APIRequest, server: Int = 0, seconds: Double = answerSecondsMax) throws -> Exchange {
        let deadline = Clock.seconds() + seconds
        while true {
            do {
                return try ask(request, server: server)
            } catch let error as BenchError {
                guard Clock.seconds() < deadline else { throw error }
                usleep(200_000)
            }
        }
    }

    /// Asks `isDone` on the event loop every 10 ms.
    func wait(
        for what: String, seconds: Double = answerSecondsMax, _ isDone: @escaping @Sendable () throws -> Bool
    )
        throws
    {
        let deadline = Clock.seconds() + seconds
        while try !loop.submit(isDone).wait() {
            if Leftovers.isInterrupted.exchange(false, ordering: .relaxed) { throw CancellationError() }
            guard Clock.seconds() < deadline else { throw BenchError.failed("\(what): no end after \(Int(seconds)) s") }
            usleep(10_000)
        }
    }

    /// Sends `count` requests, 48 at a time. `answered` runs on the event loop.
    func sendAll(
        _ count: Int, _ request: @escaping @Sendable (Int) -> APIRequest,
        answered: @escaping @Sendable (Int, Exchange) throws -> Void = { _, _ in }
    ) throws {
        try withConnections(6) { connections in
            let clients = (0..<8).flatMap { _ in connections }
            let load = ClosedLoad(clients, request: { _, number in request(number) }, answered: answered)
            try run(load, Round(requests: count))
        }
    }

    /// Starts a load and waits until its last request is answered.
    func run(_ load: any APILoad, _ round: Round) throws {
        loop.execute { load.start(round) }
        try wait(for: "the load", seconds: .infinity) {
            if let fault = round.fault { throw BenchError.failed(fault) }
            guard round.silentSeconds < Self.answerSecondsMax else { throw BenchError.failed("no more answers") }
            return round.isOver
        }
    }
}
