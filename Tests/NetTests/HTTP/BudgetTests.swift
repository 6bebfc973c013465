// Limits on the data that clients can make a server hold: bodies within a budget, no bodies of refused clients, unread
// answers for a limited time.
import Foundation
import NIOCore
import NIOPosix
import NetHTTP
import NetPKI
import TestSupport
import Testing

/// Admits only requests with a token.
private struct Guarded: HTTPService {
    func admit(
        _ head: HTTPRequest, on eventLoop: any EventLoop, _ decide: @escaping @Sendable (HTTPAdmission) -> Void
    ) {
        if head.header("authorization") != nil { return decide(.admitted(party: "known", context: "context")) }
        let refusal = HTTPServerResponse(status: 401, headers: [], body: ByteBuffer(string: "unknown"))
        // The decision may come later and from another event loop.
        eventLoop.next().scheduleTask(in: .milliseconds(5)) { decide(.refused(refusal)) }
    }

    func respond(to request: HTTPRequest, _ response: HTTPResponseWriter) {
        let context = request.context as? String ?? "none"
        response.send(
            status: 200, headers: [], body: ByteBuffer(string: "\(request.body.readableBytes) \(context)"))
    }
}

private func withGuarded(
    adjust: (inout HTTPServerConfiguration) -> Void = { _ in }, _ body: (Int) async throws -> Void
) async throws {
    var configuration = HTTPServerConfiguration(host: "127.0.0.1", port: 0, tls: try TestPKI.shared.serverTLS())
    adjust(&configuration)
    let server = HTTPServer(configuration: configuration, service: Guarded(), group: testGroup)
    let port = try await server.start()
    try await body(port)
    await server.stop(grace: .milliseconds(200))
}

private func post(_ port: Int, _ bytes: Int, token: String?, http1Only: Bool) async throws -> (Int, String) {
    let client = HTTPClient(
        configuration: HTTPClientConfiguration(tls: try TestPKI.shared.clientTLS()), group: testGroup)
    var request = HTTPClientRequest(
        method: "POST", endpoint: HTTPEndpoint(host: "127.0.0.1", port: port, isSecure: true), target: "/",
        headers: token.map { [("authorization", $0)] } ?? [], body: ByteBuffer(repeating: 120, count: bytes))
    request.http1Only = http1Only
    let answer = try await client.send(request)
    await client.shutdown()
    return (answer.status, String(buffer: answer.body))
}

struct BudgetTests {
    @Test func `a party takes at most as much as it leaves, and a new party always gets a share`() {
        let budget = FairBudget(limit: 100)
        var taken = [0, 0, 0]
        for party in taken.indices {
            while budget.acquire(1, by: "\(party)") { taken[party] += 1 }
        }
        #expect(taken == [50, 25, 13])
        #expect(budget.acquire(12, by: "root", isPrivileged: true))
        #expect(!budget.acquire(1, by: "root", isPrivileged: true))
        budget.release(50, by: "0")
        #expect(budget.total == 50 && budget.acquire(20, by: "2"))
        let generous = FairBudget(limit: 10, alwaysGrantsFirst: true)
        #expect(generous.acquire(50, by: "a") && !generous.acquire(1, by: "a") && generous.acquire(1, by: "b"))
    }

    @Test(arguments: [true, false])
    func `a request without credentials is refused from its head, an admitted one keeps its identity`(
        http1Only: Bool
    ) async throws {
        try await withGuarded { port in
            let unknown = try await post(port, 1 << 20, token: nil, http1Only: http1Only)
            #expect(unknown == (401, "unknown"))
            let known = try await post(port, 1 << 20, token: "x", http1Only: http1Only)
            #expect(known == (200, "1048576 context"))
        }
    }

    @Test func `a connection whose request was refused serves the next one`() async throws {
        var configuration = HTTPServerConfiguration(host: "127.0.0.1", port: 0)
        configuration.headerTimeout = .seconds(20)
        let server = HTTPServer(configuration: configuration, service: Guarded(), group: testGroup)
        let port = try await server.start()
        let text = try await exchange(
            port: port,
            [
                "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\nhello"
                    + "GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n"
            ])
        #expect(text.contains("401") && text.hasSuffix("0 none"), "\(text)")
        await server.stop(grace: .milliseconds(200))
    }

    @Test(arguments: [true, false])
    func `bodies beyond the budget are answered with 429, and completed ones free it`(http1Only: Bool) async throws {
        try await withGuarded(adjust: { $0.bodyBytesMax = 1 << 20 }) { port in
            for _ in 0..<3 {
                let large = try await post(port, 900_000, token: "x", http1Only: http1Only)
                let small = try await post(port, 400_000, token: "x", http1Only: http1Only)
                #expect(large.0 == 429 && small == (200, "400000 context"))
            }
        }
    }

    @Test func `a client that does not read its answer is disconnected, and only then the answer counts as sent`()
        async throws
    {
        let (closed, sent) = (Counter(), Counter())
        try await withServer(
            adjust: { $0.writeTimeout = .seconds(1) },
            service: { _, response in
                response.onClose { closed.increment() }
                response.onSent { sent.increment() }
                response.send(status: 200, headers: [], body: ByteBuffer(repeating: 120, count: 64 << 20))
            }
        ) { port in
            let client = try await ClientBootstrap(group: testGroup).channelOption(.autoRead, value: false)
                .connect(host: "127.0.0.1", port: port).get()
            try await client.writeAndFlush(ByteBuffer(string: "GET / HTTP/1.1\r\nHost: a\r\n\r\n"))
            try await eventually { closed.value == 1 }
            #expect(sent.value == 0)
            try await eventually { sent.value == 1 }
            try await client.close()
        }
    }

    @Test func `a stream of HTTP/2 whose client reads nothing is cut off, and the client is served all the same`()
        async throws
    {
        let sent = Counter()
        try await withServer(
            tls: try TestPKI.shared.serverTLS(), adjust: { $0.writeTimeout = .seconds(1) },
            service: { request, response in
                guard request.path == "/large" else {
                    return response.send(status: 200, headers: [], body: ByteBuffer(string: "small"))
                }
                response.onSent { sent.increment() }
                response.send(status: 200, headers: [], body: ByteBuffer(repeating: 120, count: 64 << 20))
            }
        ) { port in
            let client = HTTPClient(
                configuration: HTTPClientConfiguration(tls: try TestPKI.shared.clientTLS()), group: testGroup)
            let endpoint = HTTPEndpoint(host: "127.0.0.1", port: port, isSecure: true)
            let unread = try await client.stream(
                HTTPClientRequest(method: "GET", endpoint: endpoint, target: "/large"))
            #expect(unread.version == 2)
            try await eventually { sent.value == 1 }
            let small = try await client.send(HTTPClientRequest(method: "GET", endpoint: endpoint, target: "/small"))
            #expect(String(buffer: small.body) == "small")
            unread.body.cancel()
            await client.shutdown()
        }
    }
}
