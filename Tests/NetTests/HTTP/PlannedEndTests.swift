// A server finishes its requests before it stops or gives up an address, and can ask clients to reconnect.
import NIOCore
import NIOPosix
import NetHTTP
import TestSupport
import Testing

@Suite(.timeLimit(.minutes(5))) struct PlannedEndTests {
    private let client = HTTPClient(configuration: HTTPClientConfiguration(), group: testGroup)
    private let held = Mutexed<HTTPResponseWriter?>(nil)

    /// Holds the request for `/slow`, and answers others with the client's address.
    private func server() async throws -> (HTTPServer, Int) {
        let service = HTTPClosureService { [held] request, response in
            guard request.path != "/slow" else { return held.value = response }
            response.send(status: 200, headers: [], body: ByteBuffer(string: request.remoteAddress))
        }
        let server = HTTPServer(
            configuration: HTTPServerConfiguration(host: "0.0.0.0", port: 0, tls: nil), service: service,
            group: testGroup)
        return (server, try await server.start())
    }

    private func post(
        _ target: String, _ port: Int, host: String = "127.0.0.1", by other: HTTPClient? = nil
    ) async throws -> String {
        let client = other ?? client
        let endpoint = HTTPEndpoint(host: host, port: port, isSecure: false)
        return String(
            buffer: try await client.send(HTTPClientRequest(method: "POST", endpoint: endpoint, target: target)).body)
    }

    @Test func `an accepted request outlasts the grace period of a stop`() async throws {
        let (server, port) = try await server()
        async let slow = post("/slow", port)
        try await eventually { held.value != nil }
        _ = try await post("/", port)
        async let stopped: Void = server.stop(grace: .zero, requestsEnd: .distantFuture)
        try await eventually("the idle connection is closed") { server.connectionCount == 1 }
        held.value?.send(status: 200, headers: [], body: ByteBuffer(string: "done"))
        #expect(try await slow == "done")
        await stopped
        await client.shutdown()
    }

    @Test func `a vacated address finishes its requests and ignores new clients, and others go on`() async throws {
        let (server, port) = try await server()
        async let slow = post("/slow", port, host: "127.0.0.2")
        try await eventually { held.value != nil }
        _ = try await post("/", port, host: "127.0.0.2")
        async let vacated: Void = server.vacate("127.0.0.2", grace: .zero, requestsEnd: .distantFuture)
        try await eventually("the idle connection is closed") { server.connectionCount == 1 }
        held.value?.send(status: 200, headers: [], body: ByteBuffer(string: "done"))
        #expect(try await slow == "done")
        await vacated
        let error = await #expect(throws: ChannelError.self) {
            try await ClientBootstrap(group: testGroup).connectTimeout(.milliseconds(200))
                .connect(to: SocketAddress(ipAddress: "127.0.0.2", port: port)).get()
        }
        #expect(error == .connectTimeout(.milliseconds(200)))
        #expect(try await post("/", port).hasPrefix("127."))
        await client.shutdown()
        await server.stop(grace: .zero)
    }

    @Test func `a client that is shed gets its answer, and reconnects once`() async throws {
        let (server, port) = try await server()
        // A client with more connections may open one while the last call still gives its own back.
        var configuration = HTTPClientConfiguration()
        configuration.connectionsPerHostMax = 1
        let single = HTTPClient(configuration: configuration, group: testGroup)
        let first = try await post("/", port, by: single)
        server.shed(share: 1)
        #expect(try await post("/", port, by: single) == first)
        let second = try await post("/", port, by: single)
        #expect(second != first)
        for _ in 0..<2 { #expect(try await post("/", port, by: single) == second) }
        await single.shutdown()
        await client.shutdown()
        await server.stop(grace: .zero)
    }
}
