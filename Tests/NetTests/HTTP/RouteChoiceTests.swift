// An endpoint with several routes: a request takes the first that gives a connection, and is never sent twice.
import NIOCore
import NIOPosix
import NetHTTP
import TestSupport
import Testing

struct RouteChoiceTests {
    private let client = HTTPClient(configuration: HTTPClientConfiguration(), group: testGroup)

    private func post(_ ports: [Int]) async throws(HTTPClientError) -> String {
        let routes = ports.map { HTTPRoute(host: "127.0.0.1", port: $0, relay: nil) }
        var endpoint = HTTPEndpoint(host: "service", port: 80, isSecure: false, via: routes[0])
        endpoint.fallbacks = Array(routes.dropFirst())
        return String(
            buffer: try await client.send(HTTPClientRequest(method: "POST", endpoint: endpoint, target: "/")).body)
    }

    @Test func `a route that refuses is passed over, and all that refuse fail the request`() async throws {
        let closed = try await ServerBootstrap(group: testGroup).bind(host: "127.0.0.1", port: 0).get()
        let dead = try #require(closed.localAddress?.port)
        try await withServer(service: { $1.send(status: 200, headers: [], body: ByteBuffer(string: "alive")) }) {
            port in
            try await closed.close()
            for _ in 0..<3 { #expect(try await post([dead, port]) == "alive") }
            let error = await #expect(throws: HTTPClientError.self) { try await post([dead, dead]) }
            #expect(error?.isSafeToRepeat == true)
        }
        await client.shutdown()
    }

    @Test func `a request that a server has read goes to no other`() async throws {
        let repeated = Counter()
        try await withServer(service: { $1.reset() }) { first in
            try await withServer(service: { _, response in
                repeated.increment()
                response.send(status: 200, headers: [], body: ByteBuffer())
            }) { second in
                // The repetitions keep the last route from winning if a connection is slow.
                await #expect(throws: HTTPClientError.self) { try await post([first, first, first, first, second]) }
            }
        }
        #expect(repeated.value == 0)
        await client.shutdown()
    }
}
