// A client's certificate that ends while its connection is open. The servers' clock is the test's own.
import NIOCore
import NetGRPC
import NetHTTP
import NetPKI
import Synchronization
import Testing

/// A clock that a test sets forward.
private final class TestClock: Sendable {
    private let ahead = Atomic<Int64>(0)
    var now: Int64 { wallClockSeconds() + ahead.load(ordering: .sequentiallyConsistent) }
    func set(ahead seconds: Int64) { ahead.store(seconds, ordering: .sequentiallyConsistent) }
}

private struct WhoService: GRPCService {
    func handle(_ call: GRPCServerCall) {
        call.onUnary { _ in call.reply(Array((call.clientCertificate?.commonName ?? "nobody").utf8)) }
    }
}

struct ExpiredCertificateTests {
    private static let year: Int64 = 366 * 86_400

    /// Answers with the client's port, its user, and why it has none.
    private static func who(_ request: HTTPRequest, _ response: HTTPResponseWriter) {
        let user = request.clientCertificate?.commonName ?? request.clientCertificateFailure ?? "nobody"
        response.send(status: 200, headers: [], body: ByteBuffer(string: "\(request.remoteAddress) \(user)"))
    }

    private static func call(
        _ client: HTTPClient, _ port: Int, http1: Bool
    ) async throws -> (place: String, user: String) {
        var request = HTTPClientRequest(
            method: "GET", endpoint: HTTPEndpoint(host: "127.0.0.1", port: port, isSecure: true), target: "/")
        request.http1Only = http1
        let words = String(buffer: try await client.send(request).body).split(separator: " ", maxSplits: 1)
        return (String(words[0]), String(words[1]))
    }

    @Test(arguments: [true, false])
    func `a certificate that ends on an open connection is no identity any more, and the client has to come again`(
        http1: Bool
    ) async throws {
        let clock = TestClock()
        let pki = TestPKI.shared
        try await withServer(tls: try pki.serverTLS(), adjust: { $0.clock = { clock.now } }, service: Self.who) {
            port in
            let settings = HTTPClientConfiguration(tls: try pki.clientTLS(identity: pki.client))
            let client = HTTPClient(configuration: settings, group: testGroup)
            let first = try await Self.call(client, port, http1: http1)
            #expect(first.user == "alice")
            clock.set(ahead: Self.year)
            let second = try await Self.call(client, port, http1: http1)
            #expect(second.place == first.place && second.user == "x509: certificate has expired or is not yet valid")
            // HTTP/2: the answer may overtake the GOAWAY frame.
            var third = second
            while third.place == second.place { third = try await Self.call(client, port, http1: http1) }
            #expect(third.user == "x509: certificate has expired or is not yet valid")
            await client.shutdown()
        }
    }

    @Test(arguments: [true, false])
    func `a connection does not keep the handshake's verdict that a certificate has expired`(http1: Bool) async throws {
        let pki = TestPKI.shared
        let old = try pki.ca.issue(
            CertificateSpec(commonName: "old", usages: [.client]), now: wallClockSeconds() - 2 * Self.year)
        try await withServer(tls: try pki.serverTLS(), service: Self.who) { port in
            let settings = HTTPClientConfiguration(tls: try pki.clientTLS(identity: old))
            let client = HTTPClient(configuration: settings, group: testGroup)
            var places: Set<String> = []
            for _ in 0..<50 where places.count < 2 {
                places.insert(try await Self.call(client, port, http1: http1).place)
            }
            #expect(places.count == 2)
            await client.shutdown()
        }
    }

    @Test func `an answer that began while the certificate was valid goes on`() async throws {
        let clock = TestClock()
        let pki = TestPKI.shared
        let watcher = Mutex<HTTPResponseWriter?>(nil)
        try await withServer(
            tls: try pki.serverTLS(), adjust: { $0.clock = { clock.now } },
            service: { request, response in
                guard request.path == "/watch" else { return Self.who(request, response) }
                response.sendHead(status: 200, headers: [])
                response.write(ByteBuffer(string: "one"))
                watcher.withLock { $0 = response }
            }
        ) { port in
            let settings = HTTPClientConfiguration(tls: try pki.clientTLS(identity: pki.client))
            let client = HTTPClient(configuration: settings, group: testGroup)
            let endpoint = HTTPEndpoint(host: "127.0.0.1", port: port, isSecure: true)
            let watch = try await client.stream(HTTPClientRequest(method: "GET", endpoint: endpoint, target: "/watch"))
            #expect(try await watch.body.next().map { String(buffer: $0) } == "one")
            clock.set(ahead: Self.year)
            #expect(try await Self.call(client, port, http1: false).user.hasPrefix("x509"))
            let response = watcher.withLock { $0 }
            response?.write(ByteBuffer(string: "two"))
            response?.end()
            #expect(try await watch.body.next().map { String(buffer: $0) } == "two")
            await client.shutdown()
        }
    }

    @Test func `a gRPC server refuses calls once the certificate has ended`() async throws {
        let clock = TestClock()
        let pki = TestPKI.shared
        var configuration = GRPCServerConfiguration(
            address: .tcp(host: "127.0.0.1", port: 0), tls: try pki.serverTLS(policy: .required))
        configuration.clock = { clock.now }
        let server = GRPCServer(configuration: configuration, service: WhoService(), group: testGroup)
        let port = try await server.start()
        let tls = try pki.clientTLS(identity: pki.client, alpn: ["h2"])
        let channel = GRPCChannel(target: .tcp(host: "127.0.0.1", port: port, tls: tls), group: testGroup)
        #expect(try await channel.unary("/t.T/Who", []) == Array("alice".utf8))
        clock.set(ahead: Self.year)
        await #expect(throws: GRPCStatus.self) { try await channel.unary("/t.T/Who", []) }
        // A new connection with a valid certificate.
        clock.set(ahead: 0)
        #expect(try await channel.unary("/t.T/Who", []) == Array("alice".utf8))
        await channel.close()
        await server.stop(grace: .milliseconds(10))
    }

    @Test(arguments: [true, false])
    func `a client with a new certificate shows it although an older connection is open`(http1: Bool) async throws {
        let pki = TestPKI.shared
        try await withServer(tls: try pki.serverTLS(), service: Self.who) { port in
            let tls = try pki.clientTLS(identity: pki.client)
            let client = HTTPClient(configuration: HTTPClientConfiguration(tls: tls), group: testGroup)
            #expect(try await Self.call(client, port, http1: http1).user == "alice")
            try tls.replace(identity: try TLSIdentity(try pki.ca.issue(CertificateSpec(commonName: "bob"))))
            #expect(try await Self.call(client, port, http1: http1).user == "bob")
            await client.shutdown()
        }
    }

    @Test func `a connection that begins during a rotation does not bring the old certificate back`() async throws {
        let pki = TestPKI.shared
        let (old, new) = (
            try TLSIdentity(pki.client), try TLSIdentity(pki.ca.issue(CertificateSpec(commonName: "bob")))
        )
        try await withServer(tls: try pki.serverTLS(), service: Self.who) { port in
            let tls = try pki.clientTLS(identity: pki.client)
            for _ in 0..<50 {
                try tls.replace(identity: old)
                async let rotation: Void = tls.replace(identity: new)
                _ = try tls.makeHandler(host: "127.0.0.1")
                try await rotation
                let client = HTTPClient(configuration: HTTPClientConfiguration(tls: tls), group: testGroup)
                #expect(try await Self.call(client, port, http1: false).user == "bob")
                await client.shutdown()
            }
        }
    }
}
