// The loads on an API server: clients that wait for each answer, one event to many watchers, and leases at a fixed
// rate. A round ends with the answer to its last request, so the servers' CPU time belongs to whole requests.
// Confined to the event loop while they run.
import NIOCore
import System

/// A time of load and its counts.
final class Round: @unchecked Sendable {
    private let seconds: Double
    private let requestsMin: Int
    private let began = Clock.seconds()
    private var lastAnswer = Clock.seconds()
    private(set) var sent = 0
    private(set) var answered = 0
    private(set) var fault: String?
    var bytes = 0
    var samples = Samples()

    /// Requests are sent until `seconds` have passed and `requests` were sent.
    init(seconds: Double = 0, requests: Int) {
        self.seconds = seconds
        requestsMin = requests
    }

    var wantsMore: Bool { fault == nil && (sent < requestsMin || Clock.seconds() < began + seconds) }
    var isOver: Bool { !wantsMore && sent == answered }
    var pending: Int { sent - answered }
    var silentSeconds: Double { sent == 0 ? 0 : Clock.seconds() - lastAnswer }
    var lastedSeconds: Double { max(seconds, lastAnswer - began) }

    func countRequest() { sent += 1 }

    func countAnswer() {
        answered += 1
        lastAnswer = Clock.seconds()
    }

    /// Checks and counts an answer.
    func count(_ exchange: Exchange, since began: UInt64) {
        samples.add(Clock.nanoseconds() - began)
        bytes += exchange.bytes
        fail(exchange.fault)
        countAnswer()
    }

    func fail(_ fault: String?) { self.fault = self.fault ?? fault }
}

protocol APILoad: AnyObject, Sendable {
    func start(_ round: Round)
}

/// Each client sends its next request after the answer to the last one.
final class ClosedLoad: APILoad, @unchecked Sendable {
    private let clients: [APIConnection]
    private let request: (_ client: Int, _ number: Int) -> APIRequest
    private let answered: (Int, Exchange) throws -> Void
    private var sent = 0

    init(
        _ clients: [APIConnection], request: @escaping (_ client: Int, _ number: Int) -> APIRequest,
        answered: @escaping (Int, Exchange) throws -> Void = { _, _ in }
    ) {
        self.clients = clients
        self.request = request
        self.answered = answered
    }

    func start(_ round: Round) { for client in clients.indices { next(client, round) } }

    private func next(_ client: Int, _ round: Round) {
        guard round.wantsMore else { return }
        round.countRequest()
        let (number, began) = (sent, Clock.nanoseconds())
        sent += 1
        clients[client].send(
            Exchange(request(client, number)) { [self] exchange in
                round.count(exchange, since: began)
                do { try answered(number, exchange) } catch { round.fail("\(error)") }
                next(client, round)
            })
    }
}

/// Open watches.
struct Watches: Sendable {
    let all: [Exchange]

    /// Returns when the server has accepted all of them.
    init(_ paths: [String], on connections: [APIConnection], _ client: APIClient) throws {
        let all = paths.map { Exchange(.list($0)) }
        self.all = all
        // In steps, since a server refuses watches that begin together above the seats of their priority level.
        for first in stride(from: 0, to: all.count, by: 100) {
            let step = first..<min(all.count, first + 100)
            client.loop.execute { for i in step { connections[i % connections.count].send(all[i]) } }
            try client.wait(for: "watches") { all[step].allSatisfy { $0.status == 200 || $0.hasEnded } }
        }
        try check(events: 0, client)
    }

    /// Every watch must be open and must have had exactly so many events.
    func check(events: Int, _ client: APIClient) throws {
        try client.loop.submit {
            guard let wrong = all.first(where: { $0.hasEnded || $0.marks.count != events }) else { return }
            let state = wrong.hasEnded ? "ended" : "had \(wrong.marks.count) events instead of \(events)"
            throw BenchError.failed(wrong.fault ?? "the watch \(wrong.request.path) \(state)")
        }.wait()
    }
}

/// One write at a time; the next follows when every watcher has the event. A sample is one watcher's delay.
final class FanOutLoad: APILoad, @unchecked Sendable {
    private let writer: APIConnection
    private let watches: Watches
    private let request: () -> APIRequest
    private(set) var events = 0
    /// The deliveries of the last event that are still to come, and the answer to its write.
    private var missing = 0
    private var began: UInt64 = 0

    init(_ writer: APIConnection, _ watches: Watches, request: @escaping () -> APIRequest) {
        self.writer = writer
        self.watches = watches
        self.request = request
    }

    func start(_ round: Round) {
        for watch in watches.all {
            var seen = watch.marks.count
            watch.onBytes = { [self] watch in
                guard watch.marks.count > seen else { return }
                seen = watch.marks.count
                if seen != events { round.fail("a watcher had \(seen) events after \(events) writes") }
                round.samples.add(Clock.nanoseconds() - began)
                arrive(round)
            }
        }
        next(round)
    }

    private func next(_ round: Round) {
        guard round.wantsMore else { return }
        round.countRequest()
        events += 1
        missing = watches.all.count + 1
        began = Clock.nanoseconds()
        writer.send(
            Exchange(request()) { [self] exchange in
                round.fail(exchange.fault)
                round.bytes += exchange.bytes
                arrive(round)
            })
    }

    private func arrive(_ round: Round) {
        missing -= 1
        guard missing == 0 else { return }
        round.countAnswer()
        next(round)
    }
}

/// Renews leases in turn at a fixed rate. A renewal is timed from when it was due; it waits while `pendingMax` others
/// are under way, so a server that is too slow shows a lower rate and growing delays.
final class LeaseLoad: APILoad, @unchecked Sendable {
    private let connections: [APIConnection]
    private let leases: [NodeLease]
    private let perSecond: Double
    private let loop: any EventLoop
    private let pendingMax: Int
    private var busy: Set<Int> = []
    private var turn = 0

    init(_ connections: [APIConnection], _ leases: [NodeLease], perSecond: Double, _ loop: any EventLoop) {
        self.connections = connections
        self.leases = leases
        self.perSecond = perSecond
        self.loop = loop
        pendingMax = connections.count
    }

    func start(_ round: Round) {
        let began = Clock.nanoseconds()
        loop.scheduleRepeatedTask(initialDelay: .zero, delay: .microseconds(500)) { [self] task in
            guard round.wantsMore else { return task.cancel() }
            while round.pending < pendingMax, !busy.contains(turn) {
                let due = began + UInt64(Double(round.sent) / perSecond * 1e9)
                guard due <= Clock.nanoseconds() else { return }
                renew(turn, due: due, round)
                turn = (turn + 1) % leases.count
            }
        }
    }

    private func renew(_ number: Int, due: UInt64, _ round: Round) {
        round.countRequest()
        busy.insert(number)
        connections[number % connections.count].send(
            Exchange(leases[number].renewal) { [self] exchange in
                busy.remove(number)
                round.count(exchange, since: due)
                do { try leases[number].take(exchange) } catch { round.fail("\(error)") }
            })
    }
}

/// No requests: what the servers use by themselves.
final class NoLoad: APILoad {
    func start(_ round: Round) {}
}
