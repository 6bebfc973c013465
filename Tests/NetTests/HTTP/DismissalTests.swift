// A server that can do nothing for its clients now, as a master without a leader: it asks them to go on with another
// connection. The clients repeat there what was certainly not carried out, and only that.
import Logging
import NIOCore
import NetBalancer
import NetHTTP
import Synchronization
import TestSupport
import Testing

/// The requests of two servers: the one that gets the first request holds it, the other one carries requests out.
private final class Desk: Sendable {
    private struct State {
        var useless: Int?
        var held: [HTTPResponseWriter] = []
        var served: [String] = []
    }
    private let state = Mutex(State())

    var useless: Int? { state.withLock { $0.useless } }
    var served: [String] { state.withLock { $0.served } }

    func take(_ request: HTTPRequest, _ response: HTTPResponseWriter, at server: Int) {
        let isHeld = state.withLock { state in
            state.useless = state.useless ?? server
            guard state.useless == server else {
                state.served.append("\(request.method) \(request.path) \(request.body.readableBytes)")
                return false
            }
            state.held.append(response)
            return true
        }
        if !isHeld { response.send(status: 201, headers: [], body: ByteBuffer()) }
    }

    func refuse(isUnexecuted: Bool) {
        var answer = HTTPServerResponse(status: 503, headers: [], body: ByteBuffer(string: "no leader\n"))
        answer.isUnexecuted = isUnexecuted
        for response in state.withLock({ $0.held }) { response.send(answer) }
    }
}

@Suite struct DismissalTests {
    /// The answer to a request that its first server refuses, and what the second one carried out.
    private func refused(
        version: Int, isDismissed: Bool, isUnexecuted: Bool, shedsRefusedFor time: TimeAmount? = nil
    ) async throws -> (answer: HTTPClientResponse, served: [String]) {
        let desk = Desk()
        let servers = try (0..<2).map { number in
            HTTPServer(
                configuration: HTTPServerConfiguration(
                    host: "127.0.0.1", port: 0, tls: try TestPKI.shared.serverTLS()),
                service: HTTPClosureService { desk.take($0, $1, at: number) }, group: testGroup)
        }
        var backends: [Backend] = []
        for server in servers { backends.append(Backend(host: "127.0.0.1", port: try await server.start())) }
        if let time { for server in servers { server.shedRefused(for: time) } }
        let balancer = Balancer(
            backends: backends, listenGroup: testGroup,
            logger: Logger(label: "balancer") { _ in SwiftLogNoOpLogHandler() })
        let port = try await balancer.listen(host: "127.0.0.1", port: 0)
        let client = HTTPClient(
            configuration: HTTPClientConfiguration(tls: try TestPKI.shared.clientTLS()), group: testGroup)
        var request = HTTPClientRequest(
            method: "POST", endpoint: HTTPEndpoint(host: "127.0.0.1", port: port, isSecure: true), target: "/a",
            body: ByteBuffer(repeating: 1, count: 300), timeout: .seconds(60))
        request.http1Only = version == 1
        async let answer = client.send(request)
        try await eventually { desk.useless != nil }
        if isDismissed, let useless = desk.useless { servers[useless].dismissClients() }
        desk.refuse(isUnexecuted: isUnexecuted)
        let result = try await answer
        await client.shutdown()
        await balancer.stop()
        for server in servers { await server.stop(grace: .zero) }
        return (result, desk.served)
    }

    @Test func `a request that was not carried out is repeated on another connection, and carried out once`()
        async throws
    {
        let (answer, served) = try await refused(version: 2, isDismissed: true, isUnexecuted: true)
        #expect(answer.status == 201)
        #expect(served == ["POST /a 300"])
    }

    @Test func `a client of HTTP 1 is told when to repeat its request, and that the connection ends`() async throws {
        let (answer, served) = try await refused(version: 1, isDismissed: true, isUnexecuted: true)
        #expect(answer.status == 503 && answer.header("retry-after") == "1" && answer.header("connection") == "close")
        #expect(served.isEmpty)
    }

    @Test(arguments: [1, 2])
    func `a request that may have been carried out is never repeated`(version: Int) async throws {
        let (answer, served) = try await refused(version: version, isDismissed: true, isUnexecuted: false)
        #expect(answer.status == 503 && answer.header("retry-after") == nil)
        #expect(served.isEmpty)
    }

    @Test(arguments: [1, 2])
    func `a client that was not asked to leave is told why its request is refused`(version: Int) async throws {
        let (answer, served) = try await refused(version: version, isDismissed: false, isUnexecuted: true)
        #expect(answer.status == 503 && answer.header("retry-after") == nil)
        #expect(String(buffer: answer.body) == "no leader\n" && served.isEmpty)
    }

    @Test func `while refusals end connections, a client that connected later repeats its request too`() async throws {
        let (answer, served) = try await refused(
            version: 2, isDismissed: false, isUnexecuted: true, shedsRefusedFor: .hours(1))
        #expect(answer.status == 201 && served == ["POST /a 300"])
        let (told, _) = try await refused(
            version: 1, isDismissed: false, isUnexecuted: true, shedsRefusedFor: .hours(1))
        #expect(told.header("retry-after") == "1" && told.header("connection") == "close")
    }

    @Test(arguments: [1, 2], [(false, TimeAmount.hours(1)), (true, .zero)])
    func `refusals end connections only for their time, and only if nothing was carried out`(
        version: Int, refusal: (isUnexecuted: Bool, time: TimeAmount)
    ) async throws {
        let (answer, served) = try await refused(
            version: version, isDismissed: false, isUnexecuted: refusal.isUnexecuted, shedsRefusedFor: refusal.time)
        #expect(answer.status == 503 && answer.header("retry-after") == nil && served.isEmpty)
    }

    @Test func `an answer that asks to close sends the next requests to another server`() async throws {
        let servers = try (0..<2).map { number in
            HTTPServer(
                configuration: HTTPServerConfiguration(host: "127.0.0.1", port: 0, tls: try TestPKI.shared.serverTLS()),
                service: HTTPClosureService { request, response in
                    let headers = request.path == "/close" ? [("connection", "close")] : []
                    response.send(status: 200 + number, headers: headers, body: ByteBuffer())
                }, group: testGroup)
        }
        var backends: [Backend] = []
        for server in servers { backends.append(Backend(host: "127.0.0.1", port: try await server.start())) }
        let balancer = Balancer(
            backends: backends, listenGroup: testGroup,
            logger: Logger(label: "balancer") { _ in SwiftLogNoOpLogHandler() })
        let port = try await balancer.listen(host: "127.0.0.1", port: 0)
        let client = HTTPClient(
            configuration: HTTPClientConfiguration(tls: try TestPKI.shared.clientTLS()), group: testGroup)
        func post(_ target: String) async throws -> Int {
            let endpoint = HTTPEndpoint(host: "127.0.0.1", port: port, isSecure: true)
            return try await client.send(HTTPClientRequest(method: "POST", endpoint: endpoint, target: target)).status
        }
        let first = try await post("/a")
        #expect(try await post("/a") == first)
        try await eventually("the other server answers") { try await post("/close") != first }
        await client.shutdown()
        await balancer.stop()
        for server in servers { await server.stop(grace: .milliseconds(100)) }
    }
}
