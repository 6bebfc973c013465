// Calls of a master through the proxy that `HTTPS_PROXY` names. The proxy runs beside the test.
import API
import APIServer
import Access
import Logging
import NIOCore
import NIOPosix
import NetHTTP
import Objects
import Synchronization
import TestSupport
import Testing

/// Leads every tunnel to the same port of the loopback address, if the client knows the password.
private final class LocalProxy: Sendable {
    private final class Targets: Sendable { let all = Mutex<[String]>([]) }
    private let seen: Targets
    private let client: HTTPClient
    private let server: HTTPServer
    let port: Int

    init() async throws {
        let group = MultiThreadedEventLoopGroup.singleton
        let (seen, client) = (Targets(), HTTPClient(configuration: HTTPClientConfiguration(), group: group))
        let service = HTTPClosureService { request, response in
            seen.all.withLock { $0.append(request.target) }
            guard request.header("proxy-authorization") == "Basic " + Base64.encode("jane:p@ss".utf8),
                let port = splitAuthority(request.target)?.port
            else { return response.send(status: 407, headers: [], body: ByteBuffer(string: "no login")) }
            Task {
                do {
                    let inner = HTTPEndpoint(host: "127.0.0.1", port: port, isSecure: false)
                    response.join(try await client.connectRaw(inner), status: 200)
                } catch { response.send(status: 502, headers: [], body: ByteBuffer(string: "\(error)")) }
            }
        }
        server = HTTPServer(
            configuration: HTTPServerConfiguration(host: "127.0.0.1", port: 0, tls: nil), service: service, group: group
        )
        self.seen = seen
        self.client = client
        port = try await server.start()
    }

    var targets: [String] { seen.all.withLock { $0 } }

    func settings(login: String) -> OutboundProxy {
        OutboundProxy { ["https_proxy": "http://\(login)@127.0.0.1:\(port)/"][$0] }
    }

    func stop() async {
        await server.stop(grace: .milliseconds(100))
        await client.shutdown()
    }
}

struct OutboundProxyTests {
    private func proxy(_ variables: [String: String], for url: String) throws -> String? {
        let endpoint = try #require(HTTPEndpoint.parse(url: url)).endpoint
        return OutboundProxy { variables[$0] }.route(endpoint).proxy
    }

    @Test(arguments: [
        ("a.test", true), ("x.A.test", true), ("xa.test", false), ("b.test", false), ("x.b.test", true),
        ("x.c.test", true), ("d.test:8443", true), ("d.test", false), ("10.1.2.3", true), ("11.1.2.3", false),
        ("[fd00::1]", true), ("[fd00::2]", false), ("localhost", true), ("127.0.0.2", true), ("[::1]", true)
    ])
    func `hosts that NO_PROXY names are called directly`(host: String, isDirect: Bool) throws {
        let exceptions = "a.test, .b.test,*.c.test,d.test:8443,10.0.0.0/8,fd00::1"
        let variables = ["HTTPS_PROXY": "proxy.test:3128", "NO_PROXY": exceptions]
        #expect(try proxy(variables, for: "https://\(host)/") == (isDirect ? nil : "proxy.test:3128"))
        #expect(try proxy(variables, for: "http://\(host)/") == nil)
        #expect(try proxy(["HTTPS_PROXY": "proxy.test", "no_proxy": "*"], for: "https://\(host)/") == nil)
    }

    @Test(arguments: ["socks5://jane:secret@proxy.test", "https://proxy.test", "http://proxy.test:x", "http://"])
    func `a proxy that cannot be used is reported without its password`(url: String) throws {
        let problem = try #require(OutboundProxy { ["HTTPS_PROXY": url][$0] }.problem)
        #expect(!problem.contains("secret"))
        #expect(try proxy(["HTTPS_PROXY": url], for: "https://a.test/") == nil)
    }

    @Test(arguments: [("jane:p%40ss", 201), ("jane:wrong", 500)])
    func `a webhook with a URL is called through the proxy`(login: String, status: Int) async throws {
        let proxy = try await LocalProxy()
        let server = try await TestServer(limits: { $0.outboundProxy = proxy.settings(login: login) })
        let hook = try await TestWebhook(server, name: "hook.test") { _, _ in ["allowed": true] }
        var outside = hook.hook("outside", ["configmaps"], path: "/x", byURL: true)
        outside["clientConfig", "url"] = .string("https://hook.test:\(hook.port)/x")
        try await server.configure("Validating", "outside", [outside])
        let answer = try server.json("POST", "/api/v1/namespaces/default/configmaps", body: ["metadata": ["name": "x"]])
        #expect(answer.status == status, "\(answer.body.text)")
        #expect(status == 201 || answer.body.text.contains("407: no login"), "\(answer.body.text)")
        #expect(proxy.targets.first == "hook.test:\(hook.port)")
        #expect(hook.requests("/x").count == (status == 201 ? 1 : 0))
        await server.stop()
        await proxy.stop()
        try await hook.stop()
    }

    @Test func `the keys of an issuer are requested through the proxy`() async throws {
        let proxy = try await LocalProxy()
        let mappings: JSON = ["username": ["claim": "sub", "prefix": "oidc:"]]
        let issuer: JSON = ["issuer": ["url": "https://issuer.test", "audiences": ["tern"]], "claimMappings": mappings]
        let file: JSON = [
            "apiVersion": "apiserver.config.k8s.io/v1", "kind": "AuthenticationConfiguration", "jwt": [issuer]
        ]
        let tokens = OpenIDTokens(
            try AuthenticationSettings(file: file, disallowed: []).issuers, proxy: proxy.settings(login: "jane:wrong"),
            group: MultiThreadedEventLoopGroup.singleton, logger: Logger(label: "test"))
        try await eventually("the proxy is asked") { proxy.targets.contains("issuer.test:443") }
        tokens.replace([])
        await proxy.stop()
    }
}
