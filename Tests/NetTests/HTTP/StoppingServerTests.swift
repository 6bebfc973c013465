// Servers that stop in order while clients use them through a balancer, as masters do in an upgrade: every request gets
// its answer. `SEED=n` repeats one run.
import Foundation
import Logging
import NIOCore
import NetBalancer
import NetHTTP
import NetPKI
import Synchronization
import Testing

private struct Dice: RandomNumberGenerator {
    var state: UInt64

    mutating func next() -> UInt64 {
        state &+= 0x9e37_79b9_7f4a_7c15
        var mixed = (state ^ (state >> 30)) &* 0xbf58_476d_1ce4_e5b9
        mixed = (mixed ^ (mixed >> 27)) &* 0x94d0_49bb_1331_11eb
        return mixed ^ (mixed >> 31)
    }
}

/// Clients that send one request after the other until they are stopped.
private final class Load: Sendable {
    private let isEnding = Atomic<Bool>(false)
    private let record = Mutex((answered: 0, failures: [String]()))
    private let tasks: Mutex<[Task<Void, Never>]> = Mutex([])
    private let served = Mutex<Set<ObjectIdentifier>>([])
    private let port: Int
    private let isHTTP1: Bool

    init(port: Int, version: Int) { (self.port, isHTTP1) = (port, version == 1) }

    func start(clients: Int, seed: UInt64) throws {
        for number in 0..<clients {
            let client = HTTPClient(
                configuration: HTTPClientConfiguration(tls: try TestPKI.shared.clientTLS()), group: testGroup)
            let task = Task { await self.run(client, Dice(state: seed &* 1000 &+ UInt64(number))) }
            tasks.withLock { $0.append(task) }
        }
    }

    /// Returns when each client has ended a request. Before that, the balancer may still be trying servers for one.
    func passOneRound() async throws {
        served.withLock { $0 = [] }
        while served.withLock({ $0.count }) < tasks.withLock({ $0.count }) {
            try await Task.sleep(for: .milliseconds(2))
        }
    }

    /// The number of answers, and what went wrong.
    func stop() async -> (answered: Int, failures: [String]) {
        isEnding.store(true, ordering: .relaxed)
        for task in tasks.withLock({ $0 }) { await task.value }
        return record.withLock { $0 }
    }

    private func run(_ client: HTTPClient, _ start: Dice) async {
        var dice = start
        while !isEnding.load(ordering: .relaxed) {
            let size = [0, 500, 400_000].randomElement(using: &dice) ?? 0
            var request = HTTPClientRequest(
                method: "POST", endpoint: HTTPEndpoint(host: "127.0.0.1", port: port, isSecure: true),
                target: "/\(Int.random(in: 0...5, using: &dice))/\(size)", body: ByteBuffer(repeating: 1, count: 300),
                timeout: .seconds(8))
            request.http1Only = isHTTP1
            var failure: String?
            do throws(HTTPClientError) {
                let answer = try await client.send(request)
                if answer.body.readableBytes != size { failure = "\(answer.body.readableBytes) of \(size) bytes" }
            } catch { failure = "\(request.target): \(error)" }
            record.withLock { record in
                if let failure { record.failures.append(failure) } else { record.answered += 1 }
            }
            served.withLock { _ = $0.insert(ObjectIdentifier(client)) }
            let pause = Int64.random(in: 0...4, using: &dice)
            do { try await Task.sleep(for: .milliseconds(pause)) } catch { break }
        }
        await client.shutdown()
    }
}

@Suite(.serialized) struct StoppingServerTests {
    private static let clients = 6
    private static let rounds = 12
    private static let seeds: [UInt64] =
        ProcessInfo.processInfo.environment["SEED"].flatMap { UInt64($0) }.map { [$0] } ?? [1, 2, 3]

    /// Answers `/DELAY/SIZE` after so many milliseconds with so many bytes.
    private static let service = HTTPClosureService { request, response in
        let numbers = request.path.split(separator: "/").compactMap { Int64($0) }
        guard numbers.count == 2 else { return response.send(status: 400, headers: [], body: ByteBuffer()) }
        response.eventLoop.scheduleTask(in: .milliseconds(numbers[0])) {
            response.send(status: 200, headers: [], body: ByteBuffer(repeating: 7, count: Int(numbers[1])))
        }
    }

    private static func server(_ port: Int) async throws -> (HTTPServer, Int) {
        let configuration = HTTPServerConfiguration(
            host: "127.0.0.1", port: port, tls: try TestPKI.shared.serverTLS())
        let server = HTTPServer(configuration: configuration, service: service, group: testGroup)
        return (server, try await server.start())
    }

    @Test(arguments: [1, 2], seeds)
    func `servers restart in turn, and clients behind a balancer lose no request`(
        version: Int, seed: UInt64
    ) async throws {
        var servers = [try await Self.server(0), try await Self.server(0)]
        // The probes share their threads with the load, and a late one would cut the connections of a healthy server.
        var patient = BalancerConfiguration()
        (patient.probeTimeout, patient.probeTimeoutMax) = (.seconds(10), .seconds(10))
        (patient.connectTimeout, patient.connectTimeoutMax) = (.seconds(10), .seconds(10))
        let balancer = Balancer(
            backends: servers.map { Backend(host: "127.0.0.1", port: $0.1) }, configuration: patient,
            listenGroup: testGroup, logger: Logger(label: "balancer") { _ in SwiftLogNoOpLogHandler() })
        let load = Load(port: try await balancer.listen(host: "127.0.0.1", port: 0), version: version)
        try load.start(clients: Self.clients, seed: seed)
        var dice = Dice(state: seed)
        for round in 0..<Self.rounds {
            try await Task.sleep(for: .milliseconds(Int64.random(in: 10...60, using: &dice)))
            let (server, port) = servers[round % 2]
            await server.stop(grace: .seconds(10))
            servers[round % 2] = try await Self.server(port)
            try await load.passOneRound()
        }
        let (answered, failures) = await load.stop()
        #expect(answered > Self.rounds)
        #expect(failures.isEmpty, "\(failures.count), beside \(answered): \(failures.prefix(10)); SEED=\(seed)")
        await balancer.stop()
        for (server, _) in servers { await server.stop(grace: .zero) }
    }
}
