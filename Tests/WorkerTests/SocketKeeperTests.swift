// Sockets that outlive the program that listens on them: queries and connections that arrive in between are answered.
import DNSServer
import Glibc
import Logging
import NIOCore
import NIOPosix
import NetDNS
import NodeSetup
import System
import Testing

@Suite(.serialized) struct SocketKeeperTests {
    private let logger = Logger(label: "keeper")
    private let dns = DNSServiceTests()

    private func withFolder(_ body: (String) async throws -> Void) async throws {
        let folder = "/tmp/tern-keeper-\(getpid())"
        try Files.makeDirectory(folder)
        do { try await body(folder) } catch {
            try Files.removeTree(folder)
            throw error
        }
        try Files.removeTree(folder)
    }

    private func freePort() async throws -> Int {
        let (service, group) = try await dns.server(SharedZone(try ZoneTests.zone()), [])
        let port = try #require(service.port)
        await service.stop()
        try await group.shutdownGracefully()
        return port
    }

    /// Opens the sockets, and passes them to a new holder, as a worker does.
    private func hold(_ places: [ListenEndpoint], _ keeper: SocketKeeper) throws -> [ListenEndpoint: Int32] {
        let sockets = try keeper.open(places)
        keeper.release()
        _ = try keeper.startHolder(["sleep", "600"], sockets)
        return sockets
    }

    private func service(
        _ places: [ListenEndpoint], _ keeper: SocketKeeper, _ port: Int, _ group: MultiThreadedEventLoopGroup
    ) async throws -> DNSService {
        let service = DNSService(
            configuration: DNSConfiguration(host: "127.0.0.1", port: port, upstreams: []),
            zone: SharedZone(try ZoneTests.zone(), isComplete: true), group: group, logger: logger)
        let sockets = try hold(places, keeper)
        try await service.start([(try #require(sockets[places[0]]), try #require(sockets[places[1]]))])
        return service
    }

    @Test(arguments: [false, true])
    func `a query that arrives while no server runs is answered by the next one`(overTCP: Bool) async throws {
        let port = try await freePort()
        let places = try [.udp, .tcp].map { try ListenEndpoint($0, host: "127.0.0.1", port: port) }
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        try await withFolder { folder in
            let keeper = SocketKeeper(file: "\(folder)/sockets.pid", logger: logger)
            let first = try await service(places, keeper, port, group)
            let question = try ForwardedAnswerTests.query("web.prod.svc.cluster.local")
            #expect(try dns.exchange(question, port, overTCP: overTCP).suffix(4) == [10, 96, 3, 4])
            await first.stop()
            let early = Task.detached { try self.dns.exchange(question, port, overTCP: overTCP) }
            try await Task.sleep(for: .milliseconds(100))
            let second = try await service(
                places, SocketKeeper(file: "\(folder)/sockets.pid", logger: logger), port, group)
            #expect(try await early.value.suffix(4) == [10, 96, 3, 4])
            await second.stop()
            keeper.release()
            // Nothing listens any more.
            #expect(try dns.exchange(question, port).isEmpty)
        }
        try await group.shutdownGracefully()
    }

    @Test func `other addresses, and a file that names a foreign process, get new sockets`() async throws {
        let ports = [try await freePort(), try await freePort()]
        let places = try ports.map { try ListenEndpoint(.udp, host: "127.0.0.1", port: $0) }
        try await withFolder { folder in
            let keeper = SocketKeeper(file: "\(folder)/sockets.pid", logger: logger)
            for socket in try hold([places[0]], keeper).values { close(socket) }
            for socket in try hold([places[1]], keeper).values { close(socket) }
            // The first address is free again.
            let other = SocketKeeper(file: "\(folder)/other.pid", logger: logger)
            for socket in try other.open([places[0]]).values { close(socket) }
            other.release()
            keeper.release()
            try Files.write("1\n0\n", to: "\(folder)/sockets.pid")
            for socket in try keeper.open(places).values { close(socket) }
            keeper.release()
        }
    }
}
